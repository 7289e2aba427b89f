package migrate

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// firstMinorWithOneFamily is the minor version of MetalLB that changed what a session carries.
// Before 0.15, MetalLB with an FRR sends both address families on every session, unless the peer
// has disableMP. Since then a session carries its own family, unless the peer has
// dualStackAddressFamily. Our sessions behave like the newer ones.
const firstMinorWithOneFamily = 15

// metallbFamilies sets p's address families to match MetalLB's behaviour for the BGPPeer spec. The
// pools, the BGP mode and MetalLB's version must have been read first.
func (im *importer) metallbFamilies(spec *object, p *peer) {
	disableMP := spec.boolean("disableMP", false)
	explicitlyOneFamily := disableMP || spec.has("dualStackAddressFamily")
	switch {
	case spec.boolean("dualStackAddressFamily", false):
		p.Families = []string{"IPv4", "IPv6"}
	case explicitlyOneFamily, im.metallbMinor >= firstMinorWithOneFamily:
	case p.Interface != "": // an unnumbered session has both by default
	case im.metallbMinor == 0:
		p.mayCarryBoth = im.mode != modeNative
	default:
		im.familiesBefore015(spec, p)
	}
}

// familiesBefore015 sets p's address families for MetalLB before 0.15, whose FRR modes send both
// families on every session. It enables both if a pool needs that, and sets p.mayCarryBoth if the
// mode is unknown.
func (im *importer) familiesBefore015(spec *object, p *peer) {
	switch {
	case im.mode == modeNative:
	case im.mode == "":
		p.mayCarryBoth = true
	case im.hasOtherFamily(p.Address):
		p.Families = []string{"IPv4", "IPv6"}
		spec.note("", "MetalLB before 0.15 with FRR sends IPv4 and IPv6 on every session, so the peer has families: [IPv4, IPv6]")
	}
}

// hasOtherFamily reports whether any MetalLB pool has addresses of a different family than the IP
// address router.
func (im *importer) hasOtherFamily(router string) bool {
	address, err := netip.ParseAddr(router)
	if err != nil {
		return false
	}
	other := config.IPv4
	if address.Is4() {
		other = config.IPv6
	}
	return slices.ContainsFunc(im.pools, func(p pool) bool { return p.product == config.MetalLB && p.hasFamily(other) })
}

func (p pool) hasFamily(family config.Family) bool {
	return slices.ContainsFunc(p.Addresses, func(item string) bool { return strings.Contains(item, ":") == (family == config.IPv6) })
}

// warn records the validation warnings about the generated configuration c as notes, using made to
// locate them in the sources. An address family that no BGP session carries is reported as a loss
// instead, if MetalLB may have advertised it.
func (im *importer) warn(c config.Config, made sourceMap) {
	lost := map[config.Error]bool{}
	if slices.ContainsFunc(im.peers, func(p peer) bool { return p.mayCarryBoth }) {
		for _, u := range config.UnroutedFamilies(c) {
			lost[u.Warning] = true
			im.lose(made.trace(u.Warning.Path, u.Warning.Message+". MetalLB before 0.15 with FRR does advertise them, "+
				"and the input does not show the release or the mode (the image and METALLB_BGP_TYPE of its speakers)"))
		}
	}
	for _, w := range config.Warnings(c) {
		if !lost[w] {
			im.note(made.trace(w.Path, w.Message))
		}
	}
}

var (
	speakerImage = regexp.MustCompile(`speaker:v?0\.(\d+)\.`)
	chartVersion = regexp.MustCompile(`^v?0\.(\d+)\.[^ |]*$`) // excludes ranges that span minor versions
)

// metallbRelease sets im.metallbMinor to MetalLB's minor version, taken from the speaker image or
// else the chart version. It stays 0 if the sources disagree.
func (im *importer) metallbRelease() {
	var images, charts []int
	for _, o := range im.objects {
		if containers := under(o.podSpec(), "containers"); containers != nil {
			for _, c := range containers.Content {
				images = appendMinor(images, speakerImage, scalarUnder(merged(resolved(c)), "image"))
			}
		}
		charts = appendMinor(charts, chartVersion, metallbChartVersion(o))
	}
	minors := images
	if len(minors) == 0 {
		minors = charts
	}
	if len(minors) > 0 && slices.Min(minors) == slices.Max(minors) {
		im.metallbMinor = minors[0]
	}
}

func appendMinor(minors []int, pattern *regexp.Regexp, text string) []int {
	match := pattern.FindStringSubmatch(text)
	if match == nil {
		return minors
	}
	minor, err := strconv.Atoi(match[1])
	if err != nil {
		return minors
	}
	return append(minors, minor)
}

// metallbChartVersion returns the version of MetalLB's chart that an object installs, or "".
func metallbChartVersion(o *object) string {
	spec := under(o.node, "spec")
	var chart *yaml.Node
	version := "version"
	switch o.kind {
	case "HelmRelease": // Flux
		chart = under(under(spec, "chart"), "spec")
	case "HelmChart": // k3s and RKE2
		chart = spec
	case "Application": // Argo CD
		chart, version = under(spec, "source"), "targetRevision"
	}
	if scalarUnder(chart, "chart") != "metallb" {
		return ""
	}
	return scalarUnder(chart, version)
}
