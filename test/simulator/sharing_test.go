package simulator

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Two Services with the policy Local share an address, and the older gets a selector whose
// pod is on another node.
func TestEditOfAServiceLeavesTheSharedAddressToTheOther(t *testing.T) {
	for name, c := range map[string]struct {
		layout layout
		noted  bool // the controller notes that the edited Service no longer matches
	}{
		"with homes":           {layout{workers: 3}, true},
		"without homes":        {layout{workers: 3, hash: true}, true},
		"without a controller": {layout{workers: 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, c.layout, func(s *scenario) {
				edited := s.services[len(s.services)-1]
				untouched := &service{name: "younger", address: edited.address, local: true, endpoints: edited.endpoints}
				s.change(func() {
					s.services = append(s.services, untouched)
					s.putService(untouched)
					s.putEndpoints(untouched)
				})
				time.Sleep(agreeTimeout)
				s.movesOnce(func() {
					if c.noted {
						s.change(func() { s.noteParting(edited) })
						time.Sleep(10 * ms)
					}
					s.change(func() { edited.endpoints = s.nodes[2:]; s.putEndpoints(edited) })
					s.staysAnswered(10 * sec)
				})
				s.announcedSays(untouched, metav1.ConditionTrue, "announcing")
				s.announcedSays(edited, metav1.ConditionFalse, "announces it for shop/younger")
			})
		})
	}
}

// noteParting adds the note that the controller writes when s no longer matches the other Services
// on its address.
func (c *cluster) noteParting(s *service) {
	o, allocated := c.api.services[s.name], c.condition(s, config.ConditionAllocated)
	allocated.Message = condition.WithNote(allocated.Message, condition.SharingEnds(time.Now().Add(30*time.Second), "another selector"))
	meta.SetStatusCondition(&o.Status.Conditions, allocated)
	c.api.put("services", o)
}
