package migrate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// podSpec returns the pod spec of a Pod, DaemonSet, Deployment or StatefulSet, or nil for any other
// kind.
func (o *object) podSpec() *yaml.Node {
	spec := under(o.node, "spec")
	switch o.kind {
	case "Pod":
		return spec
	case "DaemonSet", "Deployment", "StatefulSet":
		return under(under(spec, "template"), "spec")
	}
	return nil
}

// settings returns the environment variables and flags of the first container in workload o that
// has a variable with one of the given prefixes, or nil. schema selects the result's key table. A
// variable with valueFrom has a mapping as its value.
func (o *object) settings(schema string, namePrefixes ...string) *object {
	if n := o.containerWith(namePrefixes...); n != nil {
		return o.im.object(o.source, o.path+o.separator+"env", schema, n)
	}
	return nil
}

// containerWith returns the environment of the first container in workload o that has a variable or
// flag with one of the given prefixes, or nil.
func (o *object) containerWith(namePrefixes ...string) *yaml.Node {
	containers := under(o.podSpec(), "containers")
	if containers == nil {
		return nil
	}
	for _, c := range containers.Content {
		if n := environment(merged(resolved(c))); hasPrefixed(n, namePrefixes...) {
			return n
		}
	}
	return nil
}

// environment returns a YAML mapping from the names of a container's environment variables and
// command-line flags to their values.
func environment(container *yaml.Node) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode, Line: container.Line}
	if env := under(container, "env"); env != nil {
		for _, e := range env.Content {
			e = merged(resolved(e))
			value := under(e, "value")
			if value == nil {
				value = under(e, "valueFrom")
			}
			if value == nil {
				value = stringNode("", e.Line)
			}
			out.Content = append(out.Content, stringNode(scalarUnder(e, "name"), e.Line), value)
		}
	}
	for _, key := range []string{"command", "args"} {
		if args := under(container, key); args != nil {
			out.Content = append(out.Content, flags(args.Content)...)
		}
	}
	out.Content = withLastValues(out.Content)
	return out
}

// withLastValues returns pairs, which are alternating name and value nodes, with only the last pair
// of each name. That is the value of a repeated environment variable or flag.
func withLastValues(pairs []*yaml.Node) []*yaml.Node {
	last := map[string]int{}
	for i := 0; i < len(pairs); i += 2 {
		last[pairs[i].Value] = i
	}
	var out []*yaml.Node
	for i := 0; i < len(pairs); i += 2 {
		if last[pairs[i].Value] == i {
			out = append(out, pairs[i], pairs[i+1])
		}
	}
	return out
}

// flags parses "--name=value", "--name value" and "--name" (meaning "true") in args, and returns
// alternating name and value nodes.
func flags(args []*yaml.Node) []*yaml.Node {
	var out []*yaml.Node
	for i, a := range args {
		name, value, joined := strings.Cut(a.Value, "=")
		switch {
		case !strings.HasPrefix(name, "--"):
			continue
		case joined:
		case i+1 < len(args) && !strings.HasPrefix(args[i+1].Value, "-"):
			value = args[i+1].Value
		default:
			value = "true"
		}
		out = append(out, stringNode(name, a.Line), stringNode(value, a.Line))
	}
	return out
}

// flag reports whether the string under name, such as an environment variable, is true.
func (o *object) flag(name string) bool { return isTrue(o.text(name)) }

// isTrue reports whether text is "1", "t" or "true", ignoring case.
func isTrue(text string) bool {
	return slices.Contains([]string{"1", "t", "true"}, strings.ToLower(text))
}

// speaker imports --lb-class and --ignore-exclude-lb from the settings of o, MetalLB's speaker
// workload, and reports a restriction to some nodes as a loss.
func (im *importer) speaker(o, settings *object) {
	im.hasSpeakers = true
	im.useClass(config.MetalLB, settings, "--lb-class", settings.text("--lb-class"))
	im.metallbIgnoresLabel = im.metallbIgnoresLabel || settings.flag("--ignore-exclude-lb")
	im.speakerNodes(o, o.podSpec())
}

// operatorClass imports the loadBalancerClass that MetalLB's operator gives to its speakers.
func (im *importer) operatorClass() {
	for _, o := range im.objectsOf("metallb.io", "MetalLB") {
		spec := o.part("spec")
		im.useClass(config.MetalLB, spec, "loadBalancerClass", spec.text("loadBalancerClass"))
	}
}

// speakerNodes reports a loss for each setting that keeps MetalLB's speakers off some nodes. spec is
// the pod spec of o, or the speakers' Helm values. It skips kubernetes.io/os, which every
// installation sets.
func (im *importer) speakerNodes(o *object, spec *yaml.Node) {
	lose := func(key string, n *yaml.Node) {
		im.lose(Remark{Source: o.source, Line: n.Line, Path: o.path + o.separator + key, Message: selectNodes})
	}
	selector := under(spec, "nodeSelector")
	for i := 0; selector != nil && i+1 < len(selector.Content); i += 2 {
		if name := selector.Content[i]; name.Value != "kubernetes.io/os" {
			lose("nodeSelector."+name.Value, name)
		}
	}
	if o.kind == "Pod" {
		return // a DaemonSet replaces the affinity of each pod with its node's name
	}
	affinity := under(under(spec, "affinity"), "nodeAffinity")
	terms := itemsUnder(under(affinity, "requiredDuringSchedulingIgnoredDuringExecution"), "nodeSelectorTerms")
	if len(terms) > 0 && !slices.ContainsFunc(terms, selectsOnlyPlatform) {
		lose("affinity.nodeAffinity", affinity)
	}
	if preset := under(spec, "nodeAffinityPreset"); scalarUnder(preset, "type") == "hard" { // Bitnami's chart
		lose("nodeAffinityPreset", preset)
	}
}

// selectsOnlyPlatform reports whether a node selector term only lists the platforms that an image
// supports, as the defaults of charts do.
func selectsOnlyPlatform(term *yaml.Node) bool {
	expressions := itemsUnder(term, "matchExpressions")
	for _, e := range expressions {
		allows := func(value string) bool {
			listed := slices.ContainsFunc(itemsUnder(e, "values"), func(n *yaml.Node) bool { return n.Value == value })
			return listed == (scalarUnder(e, "operator") == "In")
		}
		label := strings.TrimPrefix(scalarUnder(e, "key"), "beta.")
		anyCommonCPU := label == "kubernetes.io/arch" && allows("amd64") && allows("arm64")
		if label != "kubernetes.io/os" && !anyCommonCPU {
			return false
		}
	}
	return len(expressions) > 0 && len(itemsUnder(term, "matchFields")) == 0
}
