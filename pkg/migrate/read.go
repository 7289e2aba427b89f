package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/internal/yamlsize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxDepth limits the nesting of Lists, and the length of alias chains.
const maxDepth = 8

// read parses sources and collects their objects in im. It returns an error only if the input is
// too large; other problems are recorded in im.
func (im *importer) read(sources []Source) error {
	for _, s := range sources {
		im.sourceValues = 0
		im.readSource(s)
		if im.sourceIsTooLarge() {
			return Faults{{Source: s.Name, Message: fmt.Sprintf(
				"too large: it has more than %d lines and values. Import only the load balancer's objects and the Services", yamlsize.MaxValues)}}
		}
	}
	return im.checkSettings()
}

func (im *importer) readSource(s Source) {
	t := file(s)
	roots, invalidYAML := im.documents(t)
	if im.sourceIsTooLarge() {
		return
	}
	switch hint := config.KeepalivedHint(s.Text); {
	case hint != "":
		im.noConfiguration(Remark{Source: s.Name, Message: hint})
		return
	case invalidYAML != nil && (configPattern.MatchString(t.yaml) || kubeVIPPattern.MatchString(t.yaml)):
		im.addError(*invalidYAML)
	case invalidYAML != nil:
		im.noConfiguration(*invalidYAML)
	case len(roots) == 0:
		im.noConfiguration(Remark{Source: s.Name, Message: "it is empty"})
	}
	for _, n := range roots {
		im.add(s.Name, n, 0)
	}
}

// configPattern matches text that appears to contain load balancer configuration. It is used for
// invalid YAML and for embedded strings. An indented kind counts only after an apiVersion, as in a
// List, because patches and CustomResourceDefinitions mention kinds too.
var configPattern = regexp.MustCompile(`(?m)(?:^(?:\s*- )?|[{,] ?|apiVersion"?: [^\n]*\n\s+)"?kind"?: ?["']?(?:` + strings.Join(slices.Concat(kinds["metallb.io"], kinds["cilium.io"], kinds["purelb.io"], unambiguousKinds()), "|") + `)\b` +
	`|allowedUses"?:[\s\["'-]*LoadBalancer` +
	`|(?:^|[\s{,])"?(?:address-pools|peer-address|configInline|arpAddresses|cidr-global|range-global)"?:`)

// noConfiguration records why an input yielded no configuration. r becomes an error if the whole
// import finds no pool, and a note otherwise.
func (im *importer) noConfiguration(r Remark) { im.empty = append(im.empty, r) }

// add classifies and collects the YAML document n, or each of its items if it is a List. source is
// the file name, and depth is the current nesting level.
func (im *importer) add(source string, n *yaml.Node, depth int) {
	if n = merged(resolved(n)); n.Kind != yaml.MappingNode || isPlaceholder(n) {
		if !im.search(place{source: source, depth: depth}, n) {
			im.noConfiguration(Remark{Source: source, Line: n.Line, Message: "expected an object, got " + describe(n)})
		}
		return
	}
	o := im.object(source, "", "", n)
	o.kind = o.text("kind")
	o.group, _, _ = strings.Cut(o.text("apiVersion"), "/")
	o.schema = o.kind
	o.lenient = o.group == "v1" && o.kind == "Service"
	if items := o.get("items"); strings.HasSuffix(o.kind, "List") && items != nil && items.Kind == yaml.SequenceNode && depth < maxDepth {
		for _, item := range items.Content {
			im.add(source, item, depth+1)
		}
		return
	}
	if meta := o.get("metadata"); meta != nil && meta.Kind == yaml.MappingNode && o.kind != "" {
		o.readMetadata(meta)
	}
	if o.kind != "" {
		o.separator = ": "
		o.path = strings.TrimSpace(o.kind + " " + strings.TrimPrefix(o.namespace+"/"+o.name, "/"))
	}
	im.classify(o, depth)
}

// readMetadata sets the name, namespace and labels of o from meta. It validates them only if they
// can affect the result, so an unrelated object may have a ${VARIABLE} there.
func (o *object) readMetadata(meta *yaml.Node) {
	meta = merged(meta)
	o.name, o.namespace, o.labels = scalarUnder(meta, "name"), scalarUnder(meta, "namespace"), labelsUnder(meta, "labels")
	isLoadBalancer := o.lenient && scalarUnder(under(o.node, "spec"), "type") == "LoadBalancer"
	if o.isConfiguration() || isLoadBalancer {
		m := o.object("metadata")
		o.name, o.namespace, o.labels = m.text("name"), m.text("namespace"), m.stringMap("labels")
	}
}

const importedAsApplied = "it contains load balancer configuration, which is imported as if it were applied"

// classify determines whether o is load balancer configuration, embeds some, or is unrelated, and
// collects or reports it accordingly. depth is the current nesting level.
func (im *importer) classify(o *object, depth int) {
	at := place{source: o.source, path: o.path, separator: o.separator, depth: depth, owner: ownerNamed(o.path, unknownOwner)}
	if slices.Contains(gitOpsGroups, o.group) {
		im.collectPatches(at.below("spec", 0), under(o.node, "spec"), false)
	}
	switch {
	case isEncrypted(o.node):
		im.encrypted(o)
	case isKustomization(o):
		im.kustomization(o, at)
	case o.isConfiguration() || o.group == "v1" && o.kind == "Service":
		if o.name == "" && !o.lenient {
			o.errorf("", "the object has no name: metadata.name is missing")
		}
		im.objects = append(im.objects, o)
	case o.kind == "" && o.group != "v1" && kinds[o.group] != nil:
		o.lose("", "an object of %s without a kind: it is invalid, and is left out", o.group)
	case o.group == "" && configPattern.MatchString("kind: "+o.kind):
		o.lose("", "an object without an apiVersion: it is invalid, and is left out")
	case o.kind == "" && detectSchema(o.node) != "":
		im.addValues(at, o.node)
	case o.kind == "Secret" || o.kind == "CustomResourceDefinition":
		im.objects = append(im.objects, o)
	case o.isLegacyConfigMap():
		im.addLegacyConfigMap(o, at)
	default:
		o.containsConfig = im.searchMapping(at, o.node)
		if o.kind != "" {
			im.objects = append(im.objects, o)
			if o.containsConfig && (o.kind != "ConfigMap" || o.name != "config") {
				o.note("", importedAsApplied)
			}
		} else if !o.containsConfig {
			o.im.noConfiguration(o.remark("", "this is not an object, configuration or Helm values of a known product. Installer variables are not read: import from the installed cluster"))
		}
	}
}

// isConfiguration reports whether o is a supported load balancer resource or kube-vip's ConfigMap.
func (o *object) isConfiguration() bool {
	return slices.Contains(kinds[o.group], o.kind) && o.group != "v1" || o.kind == "ConfigMap" && (isKubeVIP(o.node) || o.name == "kubevip")
}

// isEncrypted reports whether n contains SOPS-encrypted values, other than passwords and SOPS's own
// metadata.
func isEncrypted(n *yaml.Node) bool {
	if n.Kind == yaml.ScalarNode {
		return strings.HasPrefix(n.Value, "ENC[AES256_GCM,")
	}
	for i, c := range n.Content {
		secret := n.Kind == yaml.MappingNode && i%2 == 1 && slices.Contains([]string{"password", "sops"}, n.Content[i-1].Value)
		if !secret && isEncrypted(c) {
			return true
		}
	}
	return false
}

// encrypted handles the SOPS-encrypted object o. It records an error if o is load balancer
// configuration, and a loss if it might be. Secrets need no decryption, because their content is
// never read.
func (im *importer) encrypted(o *object) {
	r := Remark{Source: o.source, Message: "encrypted by SOPS: decrypt it first, sops -d " + o.source + " | ccm-baremetal import -"}
	if o.source == "-" {
		r.Message = "encrypted by SOPS: decrypt it first, sops -d FILE | ccm-baremetal import -"
	}
	switch {
	case o.kind == "Secret":
		im.objects = append(im.objects, o)
	case o.isConfiguration() || detectSchema(o.node) != "" || o.kind == "ConfigMap" && o.name == "config":
		im.addError(r)
	default: // it may or may not contain configuration
		r.Path = o.path
		im.lose(r)
		im.noConfiguration(r)
	}
}
