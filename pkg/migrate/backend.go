package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// groupFRRK8s is the API group of frr-k8s.
const groupFRRK8s = "frrk8s.metallb.io"

// mode is MetalLB's BGP implementation, as named in METALLB_BGP_TYPE. It is empty if unknown.
type mode string

const (
	modeNative mode = "native"
	modeFRR    mode = "frr"
	modeFRRK8s mode = "frr-k8s"
)

// metallbMode detects MetalLB's BGP implementation and sets im.mode. It prefers the speakers'
// environment, then the FRRConfigurations that MetalLB generated, then Helm values. It also imports
// the speakers' flags.
//
// It sets im.frrK8s if anything in the cluster uses frr-k8s. That affects the choice of backend
// even if MetalLB does not use it, because a node can run only one FRR.
func (im *importer) metallbMode() {
	var written, valued, running mode
	for _, o := range im.objectsOf(groupFRRK8s, "FRRConfiguration", "FRRK8sConfiguration") {
		im.frrK8s = true
		switch {
		case o.isGeneratedByMetalLB():
			written = modeFRRK8s
			im.note(Remark{Source: o.source, Path: "FRRConfiguration " + o.namespace + "/metallb-*",
				Message: "MetalLB leaves these behind: delete them after its speakers have stopped, or frr-k8s keeps their sessions and routes"})
		case strings.HasPrefix(o.name, metallbPrefix):
			o.note("", "despite its name, MetalLB did not generate it, so do not delete it. It stays active in frr-k8s, and is not imported")
		default:
			o.note("", "belongs to frr-k8s and stays active there; it is not imported")
		}
	}
	for _, o := range im.bare {
		if o.schema == "values" {
			valued = cmp.Or(valued, helmMode(o))
		}
	}
	for _, o := range im.objects {
		if settings := o.settings("speaker", "METALLB_NODE_NAME"); settings != nil {
			o.containsConfig = true
			running = cmp.Or(running, settings.bgpType())
			im.speaker(o, settings)
		}
	}
	im.mode = cmp.Or(running, written, valued)
	switch {
	case im.mode == modeFRRK8s:
		im.frrK8s = true
	case running == modeFRR:
		im.frrK8s = false // it cannot run next to MetalLB's FRR, so its objects are leftovers
	}
}

// bgpType returns the BGP mode from o, a MetalLB speaker's environment. It returns modeNative if
// METALLB_BGP_TYPE is unset, and "" for an unknown value.
func (o *object) bgpType() mode {
	is := modeNative
	if n := o.get("METALLB_BGP_TYPE"); n != nil {
		is = mode(n.Value)
	}
	if !slices.Contains([]mode{modeNative, modeFRR, modeFRRK8s}, is) {
		return ""
	}
	return is
}

// helmMode returns the BGP mode that MetalLB's Helm values select. It returns "" if they rely on
// defaults, which depend on the chart's version.
func helmMode(values *object) mode {
	k8s, own := values.object("frrk8s"), values.object("speaker").object("frr")
	switch {
	case k8s.boolean("enabled", false), k8s.boolean("external", false):
		return modeFRRK8s
	case own.boolean("enabled", false):
		return modeFRR
	case k8s.has("enabled") && own.has("enabled"):
		return modeNative
	}
	return ""
}

// featuresNeedingFRR describes the features that the imported peers use and the embedded BGP
// backend does not support.
func (im *importer) featuresNeedingFRR() []string {
	neighbors := im.frrNeighbors()
	var out []string
	for _, n := range []struct {
		what   string
		usedBy func(peer) bool
	}{
		{"BFD while frr-k8s uses the BFD port", func(p peer) bool { return p.BFDProfile != "" && im.frrK8s }},
		{"a session shared with another FRRConfiguration", func(p peer) bool { return im.sharesSession(p, neighbors) }},
		{"multihop BFD", func(p peer) bool { return p.BFDProfile != "" && p.Multihop > 1 }},
		{"BFD echo", func(p peer) bool {
			return slices.ContainsFunc(im.profiles, func(b bfdProfile) bool { return b.Name == p.BFDProfile && b.EchoMode })
		}},
		{"sessions in VRFs", func(p peer) bool { return p.VRF != "" }},
		{"unnumbered sessions", func(p peer) bool { return p.Interface != "" }},
	} {
		if slices.ContainsFunc(im.peers, n.usedBy) {
			out = append(out, n.what)
		}
	}
	return out
}

// chooseBackend selects the BGP backend and records notes about the choice. It keeps the embedded
// backend if that supports all imported features. Otherwise it selects frr-k8s if the cluster runs
// it, and else frr, which depends on nothing in the cluster. It then adapts timers, AS-path
// prepending and the password advice to the backend.
func (im *importer) chooseBackend() {
	needs := im.featuresNeedingFRR()
	switch {
	case len(needs) > 0 && im.frrK8s:
		im.backend = config.FRRK8s
		im.fitSharedSessions()
	case len(needs) > 0:
		im.backend = config.FRR
	}
	if message := im.whyBackend(strings.Join(needs, ", ")); message != "" {
		im.note(Remark{Path: "the new configuration: bgp.backend", Message: message})
	}
	if len(needs) == 0 && slices.ContainsFunc(im.peers, func(p peer) bool { return p.BFDProfile != "" }) {
		im.note(Remark{Path: "the new configuration: bgp.bfdProfiles", Message: embeddedBFD})
	}
	im.fitPrepending()
	im.reportPasswords()
}

const embeddedBFD = "the announcer runs BFD itself, but only with directly connected routers: set bgp.backend: frr for others. " +
	"BFD stays down on a node until the old speaker has freed UDP port 3784"

// whyBackend returns a note that explains the chosen BGP backend and how to install it, or "" if no
// note is needed. needs lists the features that ruled out the embedded backend.
func (im *importer) whyBackend(needs string) string {
	const install = " Set the Helm values bgp.backend=frr and bgp.frr.image (or use manifests/bgp-frr)"
	const own = install + ". Stop MetalLB's speaker on a node first: a node can run only one FRR"
	switch {
	case im.backend == config.FRRK8s:
		return "frr-k8s, for " + needs + ": the embedded backend does not support that, and the cluster runs frr-k8s. Set the Helm values bgp.frrK8s.enabled=true and bgp.frrK8s.namespace (or use manifests/bgp-frr-k8s); " +
			"frr-k8s must stay, so do not uninstall a MetalLB that includes it (docs/migrate.md#with-frr-k8s)"
	case im.backend == config.FRR && im.mode == modeNative:
		return "frr, for " + needs + ": neither the embedded backend nor MetalLB's native mode supports that. Remove it from the configuration to keep today's behavior." + own
	case im.backend == config.FRR && im.mode == modeFRR:
		return "frr, for " + needs + ": the embedded backend does not support that, and MetalLB also runs FRR alongside its speakers." + own
	case im.backend == config.FRR && !slices.ContainsFunc(im.peers, peer.isFromMetalLB):
		return "frr, for " + needs + ": the embedded backend does not support that. If the cluster already runs frr-k8s, set frr-k8s instead." + install
	case im.backend == config.FRR:
		return "frr, for " + needs + ": the embedded backend does not support that. The input does not show MetalLB's BGP mode (METALLB_BGP_TYPE of its speakers): " +
			"if MetalLB or another component uses frr-k8s, set frr-k8s instead." + own
	case im.frrK8s && len(im.peers) > 0:
		return "the default, embedded, is enough. A router accepts one session per node, so if frr-k8s already peers with the same router, use the backend frr-k8s"
	case im.mode == modeFRR && len(im.peers) > 0:
		return "the default, embedded, is enough: FRR is no longer needed"
	}
	return ""
}

func (p peer) isFromMetalLB() bool {
	return strings.HasPrefix(p.from.schema, "BGPPeer") || strings.HasPrefix(p.from.schema, "config")
}

// reportPasswords records, for each peer with a password, where the user must put its Secret, which
// depends on the backend. An inline password is reported as a loss, and an existing Secret as a
// note.
func (im *importer) reportPasswords() {
	by, form := "the announcer", ", and list it in the Helm value bgp.passwordSecrets (or in manifests/bgp)"
	if im.backend == config.FRRK8s {
		by, form = "frr-k8s", ", with the type kubernetes.io/basic-auth, and list it in the Helm value bgp.frrK8s.passwordSecrets (or in manifests/bgp-frr-k8s)"
	}
	for _, p := range im.peers {
		switch r := p.password; {
		case p.plainPassword:
			r.Message = "the configuration cannot contain a password: put it into the Secret " + p.PasswordSecret + " in the namespace of " + by + ", under the key password" + form
			im.lose(r)
		case p.PasswordSecret != "":
			r.Message = "the Secret " + p.PasswordSecret + " must be in the namespace of " + by + ": copy it there" + form
			im.note(r)
		}
	}
}

// fitPrepending lowers each advertisement's asPathPrepend to the chosen backend's limit (0 for
// frr-k8s, otherwise 10), and reports each change as a loss.
func (im *importer) fitPrepending() {
	const most = 10
	for _, a := range im.adverts {
		switch {
		case a.BGP == nil || a.BGP.ASPathPrepend == 0:
		case im.backend == config.FRRK8s:
			a.from.lose("asPathPrepend", "the backend frr-k8s does not pass this key on to frr-k8s: let routers choose by a community")
			a.BGP.ASPathPrepend = 0
		case a.BGP.ASPathPrepend > most:
			a.from.lose("asPathPrepend", "is lowered to the limit of %d: check that routers still prefer the other routes", most)
			a.BGP.ASPathPrepend = most
		}
	}
}
