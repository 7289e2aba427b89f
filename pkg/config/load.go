package config

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Smallest is the smallest useful configuration: one pool, which is named "default" and announced
// by layer 2 from all eligible nodes.
const Smallest = `apiVersion: ` + APIVersion + `
kind: ` + Kind + `
pools:
- addresses: [192.0.2.100-192.0.2.150]
`

// Load parses and validates a YAML configuration, and fills in defaults. Unknown keys are errors.
// The error is an Errors that lists all problems in file order.
func Load(document []byte) (Config, error) {
	return (&decoder{root: &documentShape.spec}).load(document)
}

// LoadAccepted is like Load, but for a configuration that a controller has already accepted,
// including the output of Resolve. An unknown key there is not a typo: it comes from a newer
// release, as after a rollback. Such keys are skipped, and their paths are returned in ignored. So
// are tuning keys, such as detection, with an unknown value.
func LoadAccepted(document []byte) (c Config, ignored []string, err error) {
	d := &decoder{root: &documentShape.spec, lenient: true}
	c, err = d.load(document)
	return c, d.ignored, err
}

func (d *decoder) load(document []byte) (Config, error) {
	root, ok := d.parse(document)
	if !ok || d.rejectForeignFormat(root) {
		return Config{}, d.sorted()
	}
	read := d.read
	if origin := root.under(resolvedFromKey); d.lenient && len(origin) > 0 {
		read, root = d.loadResolved, origin[0]
	}
	c, err := read(root)
	if err != nil {
		return Config{}, err
	}
	if c.Origin == nil { // otherwise the decoder has read the text inside resolvedFrom
		document = d.unquoteNumbers(document)
	}
	if errs := d.sorted(); errs != nil {
		return Config{}, errs
	}
	c.Hash = hashOf(document)
	return c, nil
}

// read decodes and validates the YAML tree at root. It leaves Config.Hash unset.
func (d *decoder) read(root node) (Config, error) {
	doc, _ := documentShape.from(d, root)
	c := d.assemble(doc)
	if errs := d.sorted(); errs != nil {
		return Config{}, errs
	}
	return c, nil
}

func hashOf(document []byte) string {
	sum := sha256.Sum256(document)
	return hex.EncodeToString(sum[:])[:12]
}

// rejectForeignFormat reports whether root is in another format, such as MetalLB's or a different
// apiVersion, and records an error if so. The caller should then stop, because further errors would
// only bury that one.
func (d *decoder) rejectForeignFormat(root node) bool {
	if scalarUnder(root.Node, "apiVersion") == APIVersion {
		return false
	}
	for i, child := range root.entries() {
		key := place{path: child.path, line: root.Content[2*i].Line}
		text := child.Kind == yaml.ScalarNode && child.ShortTag() == "!!str"
		switch {
		case child.name == "address-pools":
			d.fail(key, "is a key of MetalLB's old ConfigMap%s", toImport)
		case child.name == "apiVersion" && text:
			d.fail(key, "%s is not a ccm-baremetal configuration: this release reads %s%s", quote(child.Value), APIVersion, importHint(root, child.Value))
		default:
			continue
		}
		return true
	}
	return false
}

// toImport is the error suffix for another product's configuration.
const toImport = "; ccm-baremetal import FILE converts it"

// productGroups matches the suffixes of the API groups that the import command supports.
const productGroups = `(metallb\.io|cilium\.io|purelb\.io)/`

var (
	products = regexp.MustCompile(`(^|\.)` + productGroups)

	// productObject matches an apiVersion in one of these groups anywhere in a file.
	productObject = regexp.MustCompile(`apiVersion"?: *["']?(\w+\.)?` + productGroups)
)

// importHint returns an error suffix with advice for a Kubernetes object that was given in place of
// the configuration: another load balancer's resource, or a ConfigMap. It returns "" for anything
// else.
func importHint(root node, apiVersion string) string {
	switch {
	case products.MatchString(apiVersion), listsProducts(root):
		return toImport
	case scalarUnder(root.Node, "kind") == "ConfigMap":
		return "; this is a ConfigMap: the configuration is the text under its key " + ConfigMapKey
	}
	return ""
}

// listsProducts reports whether root is a List, as printed by kubectl, that contains a MetalLB,
// Cilium or PureLB object.
func listsProducts(root node) bool {
	items := root.under("items")
	return len(items) > 0 && slices.ContainsFunc(items[0].Content, func(item *yaml.Node) bool {
		return products.MatchString(scalarUnder(item, "apiVersion"))
	})
}
