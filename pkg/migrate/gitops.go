package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// gitOpsGroups are the API groups of the Flux and Argo CD objects that can patch what they apply.
var gitOpsGroups = []string{"kustomize.toolkit.fluxcd.io", "helm.toolkit.fluxcd.io", "argoproj.io"}

// patchLists are the keys of kustomize's lists of patches.
var patchLists = []string{"patches", "patchesStrategicMerge", "patchesJson6902"}

// A patch is an item of one of the patchLists.
type patch struct {
	at   Remark
	text string // its keys and values, one per line

	// These regular expressions select the patched objects. An empty one matches every object.
	group, kind, namespace, name string

	labelSelector, annotationSelector string
}

// collectPatches adds the patches at any depth below n, which may be nil, to im.patches.
func (im *importer) collectPatches(at place, n *yaml.Node, isPatchList bool) {
	if n == nil {
		return
	}
	n = merged(resolved(n))
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			item := at
			item.path, item.line = fmt.Sprintf("%s[%d]", at.path, i), child.Line
			if isPatchList {
				im.addPatch(item, merged(resolved(child)))
				continue
			}
			im.collectPatches(item, child, false)
		case i%2 == 1:
			key := n.Content[i-1]
			im.collectPatches(at.below(key.Value, key.Line), child, slices.Contains(patchLists, key.Value))
		}
	}
}

// addPatch adds the patch n to im.patches. A patch without a target consists of partial copies of
// the patched objects, and is added once for each.
func (im *importer) addPatch(at place, n *yaml.Node) {
	p := patch{at: Remark{Source: at.source, Line: at.line, Path: at.path}}
	if target := under(n, "target"); target != nil {
		p.group, p.kind = scalarUnder(target, "group"), scalarUnder(target, "kind")
		p.namespace, p.name = scalarUnder(target, "namespace"), scalarUnder(target, "name")
		p.labelSelector, p.annotationSelector = scalarUnder(target, "labelSelector"), scalarUnder(target, "annotationSelector")
		p.text = strings.Join(appendScalars(nil, n), "\n")
		im.patches = append(im.patches, p)
		return
	}
	copies := []*yaml.Node{n}
	if inline := scalarUnder(n, "patch"); inline != "" {
		copies, _ = im.documents(text{source: at.source, yaml: inline}) // invalid YAML patches nothing
	}
	for _, c := range copies {
		p.group, _, _ = strings.Cut(scalarUnder(c, "apiVersion"), "/")
		p.kind, p.name = scalarUnder(c, "kind"), scalarUnder(under(c, "metadata"), "name")
		p.text = strings.Join(appendScalars(nil, c), "\n")
		if p.kind != "" {
			im.patches = append(im.patches, p)
		}
	}
}

// appendScalars appends all keys and values in n to list.
func appendScalars(list []string, n *yaml.Node) []string {
	n = resolved(n)
	if n.Kind == yaml.ScalarNode {
		return append(list, n.Value)
	}
	for _, child := range n.Content {
		list = appendScalars(list, child)
	}
	return list
}

// losePatches reports the patches by Flux and Argo CD that may change what is imported. Rendering
// the files does not help, because kubectl kustomize ignores these patches too.
func (im *importer) losePatches() {
	configuration := slices.DeleteFunc(slices.Clone(im.objects), func(o *object) bool { return !o.isConfiguration() })
	for _, p := range im.patches {
		if p.targetsSupportedKind() || p.changesSettings() || p.selectsAny(configuration) {
			p.at.Message = "modifies load balancer objects, but the import does not apply patches: use import --cluster instead of these files"
			im.lose(p.at)
		}
	}
}

// targetsSupportedKind reports whether p names the kind or API group of a load balancer's resource.
// That resource need not be in the input, because a chart may create it.
func (p patch) targetsSupportedKind() bool {
	if p.group == "" && p.kind == "" {
		return false
	}
	isGroup, isKind := wholeMatch(p.group), wholeMatch(p.kind)
	for group, names := range kinds {
		if group != groupFRRK8s && isGroup(group) && slices.ContainsFunc(names, isKind) {
			return true
		}
	}
	return false
}

var (
	embeddedSettings = regexp.MustCompile(`\b(?:address-pools|peer-address|configInline|cidr-global|range-global)\b`)
	speakerSettings  = regexp.MustCompile(`nodeSelector|lb-class|ignore-exclude-lb|ignoreExcludeLB|METALLB_BGP_TYPE`)
)

// changesSettings reports whether p changes an imported setting in a ConfigMap, in Helm values, or
// in the DaemonSet of MetalLB's speakers.
func (p patch) changesSettings() bool {
	changesSpeakers := strings.Contains(p.text, "speaker") && speakerSettings.MatchString(p.text)
	return changesSpeakers || embeddedSettings.MatchString(p.text)
}

// selectsAny reports whether p applies to one of objects. An object without a namespace may be
// applied to any namespace.
func (p patch) selectsAny(objects []*object) bool {
	isGroup, isKind := wholeMatch(p.group), wholeMatch(p.kind)
	isNamespace, isName := wholeMatch(p.namespace), wholeMatch(p.name)
	return slices.ContainsFunc(objects, func(o *object) bool {
		if !isKind(o.kind) || !isGroup(o.group) {
			return false
		}
		inNamespace := o.namespace == "" || isNamespace(o.namespace)
		var annotations map[string]string
		if p.annotationSelector != "" {
			annotations = labelsUnder(under(o.node, "metadata"), "annotations")
		}
		matches := o.im.selectors.matches
		selected := matches([]string{p.labelSelector}, o.labels) && matches([]string{p.annotationSelector}, annotations)
		return inNamespace && isName(o.name) && selected
	})
}

// wholeMatch returns a function that reports whether a whole string matches the regular expression.
// As in kustomize, an empty expression matches every string.
func wholeMatch(expression string) func(string) bool {
	pattern, err := regexp.Compile("^(?:" + expression + ")$")
	return func(s string) bool { return expression == "" || err == nil && pattern.MatchString(s) }
}
