package daemon

import (
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/probe"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/source"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/standing"
)

// sources is the loop's Source. It collects what the parts have read, and judges nothing.
type sources struct {
	cluster  *source.Source
	prober   *probe.Prober
	sessions *sessionWatch
	kubelets *kubelets
	forwards *forwarding
	observes bool
}

// Facts implements announcer.Source.
func (s sources) Facts() (standing.Facts, error) {
	f, err := s.cluster.Facts()
	if err != nil {
		return f, err
	}
	if s.observes {
		f = rehearsed(f)
	}
	f.Kubelets, f.NoSession = s.kubelets.exchange(f.World.Links), s.sessions.noSession.Load()
	f.Forwards = s.forwards.works.Load()
	f.World = s.prober.Annotate(f.World)
	return f, nil
}
