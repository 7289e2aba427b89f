package migrate

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Helm values can be a string: k3s's valuesContent, Argo CD's helm.values, or an entry of the ConfigMap
// in Flux's valuesFrom. A repository has such strings for many programs, and keys like speaker or
// existingConfigMap are not only MetalLB's. So values in a string count only if their place names a
// supported product, or if it names no chart and the values are distinctive.

// A chartOwner is the program that the values at some place belong to.
type chartOwner int

const (
	unknownOwner chartOwner = iota
	supportedProduct
	otherProgram
)

// kubeVIPOwnVariables is like kubeVIPVariables, without the names that other BGP speakers may have.
var kubeVIPOwnVariables = []string{"vip_", "bgp_enable", "svc_enable", "svc_election", "cp_enable"}

var (
	productName = regexp.MustCompile(`(?i)metal-?lb|kube-?vip|purelb`)

	// valuesPattern matches text that may have a key by which detectSchema recognizes Helm values.
	valuesPattern = regexp.MustCompile(`(?:^|[\s{,])["']?(?:existingConfigMap|frrk8s|speaker|serviceGroup|lbnodeagent|(?:` +
		strings.Join(slices.Concat(kubeVIPVariables, kubeVIPPoolPrefixes), "|") + `)[\w-]*)["']?:`)

	// kubeVIPPattern matches text with kube-vip's environment, in a pod or in Helm values, even if it is
	// not valid YAML. A variable counts as a key or as the value of name, and not in another tool's template.
	kubeVIPPattern = regexp.MustCompile(strings.ReplaceAll(`(?s)\benv["']?:.*(?:[\s{,"']VARIABLE[\w-]*["']?:|\bname["']?:\s*["']?VARIABLE)`,
		"VARIABLE", "(?:"+strings.Join(kubeVIPOwnVariables, "|")+")"))
)

// ownerIn returns the owner of the values below the mapping n, which is at p. A chart's name counts for
// more than an object's name or namespace.
func (p place) ownerIn(n *yaml.Node) chartOwner {
	chart := scalarUnder(n, "chart")
	switch {
	case p.inValuesText || chart == "":
		return p.owner
	case productName.MatchString(chart):
		return supportedProduct
	}
	return otherProgram
}

// ownerNamed returns the owner of the values in an object with the given name, or below such a key, as
// for a subchart. outer is the owner of the enclosing values.
func ownerNamed(name string, outer chartOwner) chartOwner {
	if productName.MatchString(name) {
		return supportedProduct
	}
	return outer
}

// mayBeOtherValues reports whether p is in a string that may have the values of another program.
func (p place) mayBeOtherValues() bool { return p.inValuesText && p.owner != supportedProduct }

// hasValues reports whether the mapping n, which is at p, is a supported product's configuration.
func (p place) hasValues(n *yaml.Node) bool {
	if detectSchema(n) == "" {
		return false
	}
	return !p.mayBeOtherValues() || p.owner == unknownOwner && hasDistinctiveKeys(n)
}

// hasDistinctiveKeys reports whether the values n have settings that only a supported product is likely
// to have.
func hasDistinctiveKeys(n *yaml.Node) bool {
	speaker := under(n, "speaker")
	isMetalLB := under(n, "frrk8s") != nil || speaker != nil && under(n, "loadBalancerClass") != nil ||
		hasPrefixed(speaker, "ignoreExcludeLB", "frr", "memberlist", "nodeSelector", "affinity", "nodeAffinityPreset")
	isPureLB := under(n, "lbnodeagent") != nil || under(under(n, "serviceGroup"), "spec") != nil
	isKubeVIPChart := isKubeVIP(under(n, "cm")) || hasPrefixed(under(n, "env"), kubeVIPOwnVariables...)
	return isMetalLB || isPureLB || isKubeVIPChart
}

// ignoresInvalidValues reports whether the import goes on without the string n, which is at p and is not
// valid YAML. As for a file, it does unless the string has pools or kube-vip's settings.
func (p place) ignoresInvalidValues(n *yaml.Node) bool {
	return p.inValuesText && (p.owner == otherProgram || !kubeVIPPattern.MatchString(n.Value))
}
