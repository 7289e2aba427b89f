package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const proxyRunningCheck = "kube-proxy-running"

// exitedProxies warns about nodes on which kube-proxy has exited: its health port used to respond,
// and now refuses connections.
func exitedProxies(f facts) []Check {
	members := f.Reports.Plan.World.Members
	var ended []string
	for i := range members {
		if members[i].Proxy == plan.ProxyEnded {
			ended = append(ended, members[i].Name)
		}
	}
	runsElsewhere := slices.ContainsFunc(members, func(m plan.Member) bool { return m.Proxy == plan.ProxyAnswers })
	wasReplaced := !runsElsewhere && f.serviceProxy.ReplacesKubeProxy()
	if len(ended) == 0 || wasReplaced {
		return nil
	}
	c := Check{
		Name: proxyRunningCheck, Verdict: Warn,
		Seen: "kube-proxy has ended on " + output.ShortList(ended) + ": port 10256 refuses connections. Requests fail there once a Service's pods change",
		Do:   "kubectl -n kube-system get pods -l k8s-app=kube-proxy -o wide; if you have replaced kube-proxy, set dataPathCheck: off",
	}
	if runsElsewhere {
		c.Seen += ". After 2 minutes, other nodes are preferred"
	}
	return []Check{c}
}
