package gather

import (
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// serviceVersions records the UID and the last change of each Service. The task that reads the
// Services sets it, and the task that probes waits for it.
type serviceVersions struct {
	read   chan struct{} // closed by set
	byName map[string]versionOfServices
}

// versionOfServices describes one Service, or all Services that share an IP.
type versionOfServices struct {
	identity string // their names and UIDs, so a Service that is created again has another identity
	changed  time.Time
}

func newServiceVersions() *serviceVersions { return &serviceVersions{read: make(chan struct{})} }

func (s *serviceVersions) set(services []v1.Service) {
	s.byName = map[string]versionOfServices{}
	for i := range services {
		s.byName[model.Key(&services[i])] = versionOfServices{string(services[i].UID), model.LastChange(&services[i])}
	}
	close(s.read)
}

// wait returns once set has been called.
func (s *serviceVersions) wait() { <-s.read }

// of waits for set, and returns the version of the Services that use the IP of v.
func (s *serviceVersions) of(v plan.Verdict) (all versionOfServices) {
	s.wait()
	for _, name := range v.Services {
		all.identity += name + "=" + s.byName[name].identity + " "
	}
	all.changed = s.lastChange(v)
	return all
}

func (s *serviceVersions) lastChange(v plan.Verdict) (last time.Time) {
	for _, name := range v.Services {
		if at := s.byName[name].changed; at.After(last) {
			last = at
		}
	}
	return last
}

// sortNewestFirst waits for set, and sorts verdicts by the last change of their Services. The
// addresses of one Service stay together.
func (s *serviceVersions) sortNewestFirst(verdicts []plan.Verdict) {
	s.wait()
	slices.SortStableFunc(verdicts, func(a, b plan.Verdict) int {
		if order := s.lastChange(b).Compare(s.lastChange(a)); order != 0 {
			return order
		}
		return slices.Compare(a.Services, b.Services)
	})
}
