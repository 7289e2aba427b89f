// Package frrk8s validates the announcer's FRRConfigurations against frr-k8s's Go types and CRD
// schema. It is a separate module, to keep frr-k8s out of the product's dependencies. Its go.mod
// also pins the frr-k8s programs that the lab runs.
package frrk8s
