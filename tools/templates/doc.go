// Package templates generates manifests/capi from the source directory during make update. Its
// tests check the result against the types and programs that consume it. It is a separate module,
// to keep Cluster API out of the product's dependencies.
package templates
