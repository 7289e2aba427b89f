package diagnose

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// kubeProxy reports kube-proxy's mode. It fails for IPVS mode without strictARP, in which every
// node responds to ARP for every Service IP.
func kubeProxy(obs observed.State) finding.Finding {
	const name = "kube-proxy"
	p := obs.KubeProxy.Value
	mode := p.Mode
	if mode == "" {
		mode = "iptables (the default)"
	}
	switch {
	case obs.ServiceProxy.ReplacesKubeProxy() && !slices.Contains(obs.Reports.Plan.Interfaces(), "kube-ipvs0"): // that interface shows that kube-proxy runs too
		return finding.Pass(name, "replaced by "+string(obs.ServiceProxy))
	case obs.KubeProxy.Why != "":
		return finding.Inconclusive(name, obs.KubeProxy.Why, "in IPVS mode it needs strictARP: true; other modes and replacements need nothing")
	case p.Mode == "ipvs" && !p.IPVS.StrictARP:
		return finding.Failure(name, "mode ipvs without strictARP: the kernel of every node answers ARP for every address",
			"set ipvs.strictARP: true in the ConfigMap kube-system/kube-proxy, and restart its pods")
	case p.Mode == "ipvs":
		return finding.Pass(name, "mode ipvs with strictARP")
	}
	return finding.Pass(name, "mode "+mode)
}

const proxyRunningCheck = "kube-proxy-running"

// exitedProxies warns about nodes on which kube-proxy has exited: its health port used to respond,
// and now refuses connections.
func exitedProxies(obs observed.State) []finding.Finding {
	nodes := map[plan.ProxyState][]string{}
	for _, m := range obs.Reports.Plan.World.Members {
		nodes[m.Proxy] = append(nodes[m.Proxy], m.Name)
	}
	ended, runsElsewhere := nodes[plan.ProxyEnded], len(nodes[plan.ProxyAnswers]) > 0
	wasReplaced := !runsElsewhere && obs.ServiceProxy.ReplacesKubeProxy()
	if len(ended) == 0 || wasReplaced {
		return nil
	}
	c := finding.Finding{
		Name: proxyRunningCheck, Verdict: finding.Warn,
		Seen: "kube-proxy has exited on " + output.ShortList(ended) + ": port 10256 refuses connections. Requests fail there once a Service's pods change",
		Do:   "kubectl -n kube-system get pods -l k8s-app=kube-proxy -o wide; if you have replaced kube-proxy, set dataPathCheck: off",
	}
	if runsElsewhere {
		c.Seen += ". After 2 minutes, other nodes are preferred"
	}
	return []finding.Finding{c}
}

// podRange warns about Nodes whose InternalIP lies in kube-proxy's clusterCIDR, because kube-proxy
// then mistakes clients on their LAN for pods. It needs no announcer, so it works before the
// installation.
func podRange(obs observed.State) []finding.Finding {
	nodes := finding.NodesByText{}
	for i := range obs.Nodes.Value {
		n := &obs.Nodes.Value[i]
		for _, address := range kubenode.Addresses(n, v1.NodeInternalIP) {
			if pods, inside := obs.PodRangeWith(address); inside {
				nodes.Add(pods.String(), n.Name)
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning("pod-range", finding.Lines(nodes.Sentences("the LAN of %s overlaps kube-proxy's clusterCIDR %s, "+
		"so requests from there may fail with externalTrafficPolicy: Local")), advice.PodRange)}
}
