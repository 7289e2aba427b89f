// Package templates generates manifests/capi from the files in source, and checks
// the result against the types and programs that will read it. It is a module of its
// own, because nobody else needs those.
//
//	make update
package templates
