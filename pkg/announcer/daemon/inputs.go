package daemon

import (
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
)

// sources implements announcer.Source by combining the observations of several components, without
// evaluating them.
type sources struct {
	cluster     *kube.Source
	probes      *probes
	sessions    *sessionWatch
	observeOnly bool
}

// Inputs returns the observed cluster state, combined with the probe results and the BGP session
// state. It implements announcer.Source.
func (s sources) Inputs() (selfstate.Inputs, error) {
	f, err := s.cluster.Inputs()
	if err != nil {
		return f, err
	}
	if s.observeOnly {
		f = dryRunInputs(f)
	}
	if s.cluster.CiliumHasNodePorts(f.Cluster) {
		f.Proxy.Port = selfstate.OtherAnswered // whatever kube-proxy answers or has answered
	}
	f.NoSession = s.sessions.noSession.Load()
	f.LostSessions = s.sessions.lostSessions()
	f.Kubelets = s.probes.kubelets.exchange(f.Cluster.Links)
	f.Forwards = s.probes.forwards.Load()
	f.Cluster = s.probes.Annotate(f.Cluster)
	return f, nil
}
