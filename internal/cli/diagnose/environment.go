package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// kubeProxy reports kube-proxy's mode. It fails for IPVS mode without strictARP, in which every
// node responds to ARP for every Service IP.
func kubeProxy(f facts) Check {
	const name = "kube-proxy"
	p := f.KubeProxy.Value
	mode := p.Mode
	if mode == "" {
		mode = "iptables (the default)"
	}
	switch {
	case f.serviceProxy.ReplacesKubeProxy() && !slices.Contains(f.Reports.Plan.Interfaces(), "kube-ipvs0"): // that interface shows that kube-proxy runs too
		return Check{name, OK, "replaced by " + string(f.serviceProxy), ""}
	case f.KubeProxy.Why != "":
		return unknown(name, f.KubeProxy.Why, "in IPVS mode it needs strictARP: true; other modes and replacements need nothing")
	case p.Mode == "ipvs" && !p.IPVS.StrictARP:
		return Check{name, Fail, "mode ipvs without strictARP: the kernel of every node answers ARP for every address",
			"set ipvs.strictARP: true in the ConfigMap kube-system/kube-proxy, and restart its pods"}
	case p.Mode == "ipvs":
		return Check{name, OK, "mode ipvs with strictARP", ""}
	}
	return Check{name, OK, "mode " + mode, ""}
}

// ourPorts are the host ports of the announcer and the controller, with their purpose.
var ourPorts = map[int]string{7956: "gossip", 7957: "health and metrics", 7958: "debug pages", 7959: "the controller"}

// ports looks for other pods that use one of our ports on a host.
func ports(f facts) Check {
	const name = "ports"
	if f.AllPods.Why != "" {
		return unknown(name, f.AllPods.Why, "")
	}
	var clashes []string
	for _, p := range f.AllPods.Value {
		ours := p.Namespace == f.Namespace && (p.Program == config.AnnouncerName || p.Program == config.ControllerName)
		for _, port := range p.HostPorts {
			if what := ourPorts[port]; what != "" && !ours {
				clashes = append(clashes, fmt.Sprintf("%s on %s has %d (%s)", p.Key(), p.Node, port, what))
			}
		}
	}
	slices.Sort(clashes)
	if len(clashes) > 0 {
		return Check{name, Fail, list(clashes), "change that Pod's port, or ours: membership.port, --metrics-port, --debug-address, ccm.port of the chart"}
	}
	return Check{name, OK, "no Pod on the host's network names 7956, 7957, 7958 or 7959; programs outside of Pods cannot be seen", ""}
}

// rbac checks that our service accounts have the permissions that they need.
func rbac(f facts) Check {
	const name = "rights"
	if f.Denied.Why != "" {
		return unknown(name, f.Denied.Why, "")
	}
	var missing, manifests []string
	secrets := ""
	for _, r := range f.Denied.Value {
		if r.Account == config.AnnouncerName && !f.announcersWanted() {
			continue
		}
		missing = append(missing, r.String())
		if !slices.Contains(manifests, r.Manifests) {
			manifests = append(manifests, r.Manifests)
		}
		if r.Resource == "secrets" && r.Verb == "get" {
			secrets = "; the Role there that allows getting Secrets must name them"
		}
	}
	if len(missing) > 0 {
		return Check{name, Fail, "missing: " + strings.Join(missing, "; "), "given by " + strings.Join(manifests, ", ") + ", or the chart" + secrets}
	}
	return Check{name, OK, "both service accounts have all the permissions they need", ""}
}

const (
	maxClockSkew    = 5 * time.Second
	maxHeartbeatAge = 40 * time.Second // a kubelet renews every 10 s
)

// clocks warns about clock skew, by comparing the kubelets' Lease renewal times and the local clock
// with the API server's clock. Failover does not depend on synchronized clocks, but certificates,
// tokens, log timestamps and the ages of conditions do.
func clocks(f facts) Check {
	const name = "clocks"
	if f.Nodes.Why != "" {
		return unknown(name, f.Nodes.Why, "")
	}
	var wrong, unknownNodes []string
	clock := f.APIClock
	for i := range f.Nodes.Value {
		n := kubenode.Convert(&f.Nodes.Value[i])
		heartbeat, known := f.Heartbeats[n.Name]
		switch age := clock.Value.Time.Sub(heartbeat); {
		case slices.Contains(f.problems.gone, n.Name): // an outage explains its old heartbeat
		case !known || clock.Why != "":
			unknownNodes = append(unknownNodes, n.Name)
		case age < -maxClockSkew:
			wrong = append(wrong, fmt.Sprintf("%s is %s ahead of the API server", n.Name, (-age).Round(time.Second)))
		case age > maxHeartbeatAge && n.Ready:
			wrong = append(wrong, fmt.Sprintf("%s is Ready, and its last heartbeat is %s old: its clock is behind, or its kubelet is slow", n.Name, age.Round(time.Second)))
		}
	}
	if ahead := clock.Value.Ahead; ahead.Abs() > maxClockSkew {
		wrong = append(wrong, fmt.Sprintf("the API server's clock differs from the one here by %s", ahead.Round(time.Second)))
	}
	switch {
	case len(wrong) > 0:
		return Check{name, Warn, list(wrong), "does NTP run there?"}
	case len(unknownNodes) > 0 || clock.Why != "":
		return unknown(name, strings.TrimSpace("heartbeats are unknown: "+orNone(unknownNodes)+" "+clock.Why), "")
	}
	return Check{name, OK, fmt.Sprintf("no Node's clock is more than %s ahead; one that is behind by less than %s cannot be detected", maxClockSkew, maxHeartbeatAge), ""}
}
