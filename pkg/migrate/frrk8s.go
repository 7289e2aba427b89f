package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// An frrNeighbor is a BGP session in one of the user's own FRRConfigurations. It stays after the
// migration, and frr-k8s merges it with our session to the same router.
type frrNeighbor struct {
	from  *object // the FRRConfiguration
	node  *yaml.Node
	vrf   string
	nodes labels.Set // the matchLabels of the node selector
}

// metallbPrefix is followed by a Node's name in the names of MetalLB's FRRConfigurations.
const metallbPrefix = "metallb-"

// isGeneratedByMetalLB reports whether the FRRConfiguration o is named after the Node that it
// selects, as a speaker writes it. Users may give their own objects the same prefix.
func (o *object) isGeneratedByMetalLB() bool {
	node := labelsUnder(under(under(o.node, "spec"), "nodeSelector"), "matchLabels").Get("kubernetes.io/hostname")
	return o.name == metallbPrefix+node
}

// frrNeighbors returns the sessions of the FRRConfigurations that neither MetalLB nor an announcer
// has generated.
func (im *importer) frrNeighbors() []frrNeighbor {
	var out []frrNeighbor
	for _, o := range im.objectsOf(groupFRRK8s, "FRRConfiguration") {
		if o.isGeneratedByMetalLB() || strings.HasPrefix(o.name, "ccm-baremetal-") {
			continue
		}
		spec := under(o.node, "spec")
		nodes := labelsUnder(under(spec, "nodeSelector"), "matchLabels")
		for _, router := range itemsUnder(under(spec, "bgp"), "routers") {
			for _, n := range itemsUnder(router, "neighbors") {
				out = append(out, frrNeighbor{from: o, node: n, vrf: config.NormalizeVRF(scalarUnder(router, "vrf")), nodes: nodes})
			}
		}
	}
	return out
}

// overlaps reports whether n and p have the same router, and may select the same Node.
func (n frrNeighbor) overlaps(p peer) bool {
	router := cmp.Or(scalarUnder(n.node, "interface"), scalarUnder(n.node, "address"))
	if router != cmp.Or(p.Interface, p.Address) || n.vrf != p.VRF {
		return false
	}
	contradicts := func(r labels.Requirement) bool { return n.nodes.Has(r.Key()) && !r.Matches(n.nodes) }
	return len(p.NodeSelector) == 0 || slices.ContainsFunc(p.NodeSelector, func(selector string) bool {
		requirements, _ := n.from.im.selectors.requirements(selector) // an invalid selector fails the import later
		return !slices.ContainsFunc(requirements, contradicts)
	})
}

// sharesSession reports whether frr-k8s merges p's session with one of neighbors today. Other
// products, and MetalLB in other modes, have sessions of their own.
func (im *importer) sharesSession(p peer, neighbors []frrNeighbor) bool {
	mayUseFRRK8s := im.mode == modeFRRK8s || im.mode == ""
	return mayUseFRRK8s && p.isFromMetalLB() && slices.ContainsFunc(neighbors, func(n frrNeighbor) bool {
		return n.overlaps(p) && scalarUnder(n.node, "sourceaddress") == p.SourceAddress
	})
}

// fitSharedSessions adapts the peers to the user's FRRConfigurations for the same routers.
func (im *importer) fitSharedSessions() {
	for _, n := range im.frrNeighbors() {
		for i := range im.peers {
			if p := &im.peers[i]; n.overlaps(*p) {
				n.copyTimers(p)
				n.checkBFD(*p)
			}
		}
	}
}

// copyTimers gives p the timers of n, or reports a loss if they conflict. frr-k8s merges two
// sessions only if their timers are equal, and its defaults differ from the announcer's.
func (n frrNeighbor) copyTimers(p *peer) {
	hold, keepalive, connect := n.seconds("holdTime", 180), n.seconds("keepaliveTime", 60), n.seconds("connectTime", 60)
	if keepalive < 1 || 3*keepalive > hold {
		p.from.lose("", "frr-k8s needs the timers of %s for this router, but our keepaliveTime must be from 1s to a third of holdTime: change them in both", n.from.path)
		return
	}
	text := func(seconds int) string { return fmt.Sprintf("%ds", seconds) }
	theirs := [3]string{text(hold), text(keepalive), text(connect)}
	ours := [3]string{cmp.Or(p.HoldTime, theirs[0]), cmp.Or(p.KeepaliveTime, theirs[1]), cmp.Or(p.ConnectTime, theirs[2])}
	if ours != theirs {
		p.from.lose("", "frr-k8s needs the timers of %s for this router: if both select the same Node, set holdTime: %ds, keepaliveTime: %ds and connectTime: %ds",
			n.from.path, hold, keepalive, connect)
		return
	}
	p.HoldTime, p.KeepaliveTime, p.ConnectTime = ours[0], ours[1], ours[2]
	p.from.note("", "the peer has the timers of %s, because frr-k8s rejects different timers for one router", n.from.path)
}

// seconds returns the duration under key in seconds, or fallback if there is none.
func (n frrNeighbor) seconds(key string, fallback int) int {
	d, err := time.ParseDuration(scalarUnder(n.node, key))
	if err != nil {
		return fallback
	}
	return int(d.Seconds())
}

// checkBFD reports a loss if both n and p have a BFD profile. frr-k8s compares the profiles' names,
// and the announcer generates its own.
func (n frrNeighbor) checkBFD(p peer) {
	if p.BFDProfile != "" && scalarUnder(n.node, "bfdProfile") != "" {
		p.from.lose("", "%s has a BFD profile for this router too, and frr-k8s rejects a second one: remove bfdProfile from the peer. "+
			"Older releases of frr-k8s, such as 0.0.21, need it removed from both", n.from.path)
	}
}
