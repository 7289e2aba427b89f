package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// groupFRRK8s is the API group of frr-k8s.
const groupFRRK8s = "frrk8s.metallb.io"

// mode is what speaks BGP for MetalLB, in MetalLB's words. Empty: it does not show.
type mode string

const (
	modeNative mode = "native"
	modeFRR    mode = "frr"
	modeFRRK8s mode = "frr-k8s"
)

// metallbMode finds out what speaks BGP for MetalLB: the environment of its
// speakers says so. Without these it is told from what MetalLB has written for
// frr-k8s, and from values of its chart. That somebody else uses frr-k8s says
// nothing of MetalLB, but it counts when a backend is chosen: a node has room
// for one FRR.
func (im *importer) metallbMode() {
	var written, valued, running mode
	for _, o := range im.of(groupFRRK8s, "FRRConfiguration", "FRRK8sConfiguration") {
		im.frrK8s = true
		if strings.HasPrefix(o.name, "metallb-") {
			written = modeFRRK8s
			im.note(Remark{Source: o.source, Path: "FRRConfiguration " + o.namespace + "/metallb-*",
				Message: "MetalLB leaves these behind: delete them after its speakers have stopped, or frr-k8s keeps their sessions and routes"})
			continue
		}
		o.note("", "belongs to frr-k8s and stays active there; it is not imported")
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
		im.frrK8s = false // there is no room for it: what it would obey is left from other times
	}
}

// bgpType reads what speaks BGP from the environment of speakers. These speak
// for themselves if they are told nothing.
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

// helmMode reads from values of MetalLB's chart what speaks BGP for it. What
// they leave out is a matter of the chart's version.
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

// needs says what the sessions have that the announcer's own BGP cannot do.
func (im *importer) needs() []string {
	var out []string
	for _, n := range []struct {
		what  string
		asked func(peer) bool
	}{
		{"BFD while frr-k8s holds its port", func(p peer) bool { return p.BFDProfile != "" && im.frrK8s }},
		{"multihop BFD", func(p peer) bool { return p.BFDProfile != "" && p.Multihop > 1 }},
		{"BFD echo", func(p peer) bool {
			return slices.ContainsFunc(im.profiles, func(b bfdProfile) bool { return b.Name == p.BFDProfile && b.EchoMode })
		}},
		{"sessions in VRFs", func(p peer) bool { return p.VRF != "" }},
		{"unnumbered sessions", func(p peer) bool { return p.Interface != "" }},
	} {
		if slices.ContainsFunc(im.peers, n.asked) {
			out = append(out, n.what)
		}
	}
	return out
}

// chooseBackend decides what is to speak BGP: the announcer itself if that can
// do what is asked for, else the kind of FRR that the source has. Its own FRR is
// what is taken if nobody knows, because it depends on nothing in the cluster.
func (im *importer) chooseBackend() {
	needs := im.needs()
	switch {
	case len(needs) > 0 && im.frrK8s:
		im.backend = config.FRRK8s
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
	im.passwords()
}

const embeddedBFD = "the announcer runs BFD itself, with routers on the node's link only: set bgp.backend: frr for others. " +
	"BFD stays down on a node until the old speaker has freed UDP port 3784"

// whyBackend says why a backend was chosen and what it takes; empty: there was
// nothing to choose.
func (im *importer) whyBackend(needs string) string {
	const own = " Apply manifests/bgp-frr instead of manifests/base (chart: bgp.backend), with an image that you name. Stop MetalLB's speaker on a node first: a node can run only one FRR"
	switch {
	case im.backend == config.FRRK8s:
		return "frr-k8s, for " + needs + ": the embedded backend does not support that, and the cluster runs frr-k8s. Apply manifests/bgp-frr-k8s instead of manifests/base (chart: bgp.frrK8s.enabled); " +
			"frr-k8s must stay, so install it separately if it came with MetalLB's chart"
	case im.backend == config.FRR && im.mode == modeNative:
		return "frr, for " + needs + ": neither the embedded backend nor MetalLB's native mode supports that. Remove it from the configuration to keep today's behavior." + own
	case im.backend == config.FRR && im.mode == modeFRR:
		return "frr, for " + needs + ": the embedded backend does not support that, and MetalLB runs an FRR beside its speakers too." + own
	case im.backend == config.FRR && !im.metallbSpeaks():
		return "frr, for " + needs + ": the embedded backend does not support that. If the cluster runs frr-k8s for somebody else, write frr-k8s. Apply manifests/bgp-frr instead of manifests/base (chart: bgp.backend), with an image that you name"
	case im.backend == config.FRR:
		return "frr, for " + needs + ": the embedded backend does not support that. The sources do not show which FRR MetalLB uses (METALLB_BGP_TYPE of its speakers): " +
			"if it is frr-k8s, or the cluster runs that for somebody else, write frr-k8s." + own
	case im.frrK8s && len(im.peers) > 0:
		return "the default, embedded, is enough. A router accepts one session per node: write frr-k8s if it already has a session with the same router"
	case im.mode == modeFRR && len(im.peers) > 0:
		return "the default, embedded, is enough: FRR is no longer needed"
	}
	return ""
}

// metallbSpeaks tells whether any of the sessions are MetalLB's.
func (im *importer) metallbSpeaks() bool {
	return slices.ContainsFunc(im.peers, func(p peer) bool {
		return strings.HasPrefix(p.from.schema, "BGPPeer") || strings.HasPrefix(p.from.schema, "config")
	})
}

// passwords says where the Secrets with the passwords of sessions have to be,
// which depends on the backend.
func (im *importer) passwords() {
	by, form := "the announcer", ""
	if im.backend == config.FRRK8s {
		by, form = "frr-k8s", ", with the type kubernetes.io/basic-auth, and name it in manifests/bgp-frr-k8s/rbac.yaml"
	}
	for _, p := range im.peers {
		switch r := p.password; {
		case p.plainPassword:
			r.Message = "a password is not written into a configuration: put it into the Secret " + p.PasswordSecret + " beside " + by + ", under the key password" + form
			im.lose(r)
		case p.PasswordSecret != "":
			r.Message = "the Secret " + p.PasswordSecret + " is read in the namespace of " + by + ": copy it there" + form
			im.note(r)
		}
	}
}

// fitPrepending cuts asPathPrepend down to what a configuration with the chosen backend may have.
func (im *importer) fitPrepending() {
	const most = 10
	for _, a := range im.adverts {
		switch {
		case a.BGP == nil || a.BGP.ASPathPrepend == 0:
		case im.backend == config.FRRK8s:
			a.from.lose("asPathPrepend", "the backend frr-k8s cannot prepend to the AS path: let routers choose by a community")
			a.BGP.ASPathPrepend = 0
		case a.BGP.ASPathPrepend > most:
			a.from.lose("asPathPrepend", "is lowered to the limit of %d: check that routers still prefer the other routes", most)
			a.BGP.ASPathPrepend = most
		}
	}
}
