package migrate

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// firstMinorWithExcludeLabel is the first minor version of MetalLB that honours
// config.LabelExclude.
const firstMinorWithExcludeLabel = 14

// A labelRule describes how a product treats config.LabelExclude. kubeadm and Talos set that label
// on control-plane nodes, which in a small cluster means every node.
type labelRule int

const (
	ignoresLabel labelRule = iota
	honoursLabel
	dependsOnVersion // and the sources do not show the version
)

// labelRuleOf returns whether product honours the exclude-from-external-load-balancers label, and
// the product's name for use in a note.
func (im *importer) labelRuleOf(product config.Dialect) (labelRule, string) {
	switch {
	case product == config.KubeVIP:
		return ignoresLabel, "kube-vip"
	case product == config.Cilium:
		return ignoresLabel, "Cilium"
	case product == config.PureLB:
		return ignoresLabel, "PureLB"
	case im.metallbIgnoresLabel:
		return ignoresLabel, "MetalLB with --ignore-exclude-lb"
	case im.metallbMinor >= firstMinorWithExcludeLabel:
		return honoursLabel, "MetalLB"
	case im.metallbMinor > 0, im.metallbOldFormat:
		return ignoresLabel, "MetalLB before 0.14"
	}
	return dependsOnVersion, "MetalLB"
}

// excludeLabel returns the excludeLabel setting that keeps the same Nodes announcing as before the
// migration, or "" for the default. The setting is global. If only some products honour the exclude
// label, it returns "ignore" and narrows the node selectors of those products' adverts in place.
func (im *importer) excludeLabel(adverts []advertisement) (value config.ExcludeLabel) {
	if im.metallbIgnoresLabel { // also applies to advertisements that the user adds later
		value = config.IgnoreLabel
	}
	var honouring []*advertisement
	versionIsUnknown := false
	for i, a := range adverts {
		if a.product == "" { // the advertisement that selects no Node
			continue
		}
		switch rule, product := im.labelRuleOf(a.product); rule {
		case ignoresLabel:
			value = config.IgnoreLabel
			im.note(Remark{Message: product + " also announces from Nodes with the label " + config.LabelExclude + ", so the configuration has excludeLabel: ignore"})
		case honoursLabel:
			honouring = append(honouring, &adverts[i])
		case dependsOnVersion:
			versionIsUnknown = true
		}
	}
	if versionIsUnknown {
		im.noteUnknownMetalLB(value)
	}
	if value == config.IgnoreLabel {
		for _, a := range honouring {
			a.NodeSelector = withoutExcludedNodes(a.NodeSelector)
		}
	}
	return value
}

// noteUnknownMetalLB records a note that MetalLB's version is unknown, so the chosen excludeLabel
// value may not match its behaviour.
func (im *importer) noteUnknownMetalLB(value config.ExcludeLabel) {
	const unknown = "the input does not show MetalLB's version. Since 0.14 it does not announce from Nodes with the label " + config.LabelExclude +
		", which kubeadm and Talos give to control-plane nodes"
	if value == config.IgnoreLabel {
		im.note(Remark{Message: unknown + ". The new configuration does announce from them: import the speakers' DaemonSet too"})
		return
	}
	im.note(Remark{Message: unknown + ", and neither does the configuration. For an older MetalLB add excludeLabel: ignore, or import the speakers' DaemonSet too"})
}

// withoutExcludedNodes returns the ORed node selectors, each narrowed to Nodes without
// config.LabelExclude. An empty input means all Nodes.
func withoutExcludedNodes(selectors []string) []string {
	const unlabelled = "!" + config.LabelExclude
	if len(selectors) == 0 {
		return []string{unlabelled}
	}
	out := slices.Clone(selectors)
	for i := range out {
		out[i] += "," + unlabelled
	}
	return out
}
