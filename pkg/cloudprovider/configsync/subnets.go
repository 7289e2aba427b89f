package configsync

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// surveyInterval is how often the announcers are polled for their nodes' subnets. They are polled
// only if a pool has host parts.
const surveyInterval = 2 * time.Second

// Reasons of events on the user's ConfigMap. Changing one is an API change.
const (
	reasonSubnetChanged = "SubnetChanged" // a pool with host parts has a new subnet
	reasonSubnetWaiting = "SubnetWaiting" // a pool with host parts has no subnet, or the choice of subnet is ambiguous
)

// A Surveyor queries the announcers for their nodes' subnets.
type Surveyor interface {
	Survey(ctx context.Context) (subnet.Survey, error)
}

// completeSurvey queries the announcers for their subnets, in order to check a new configuration.
// It retries while only some announcers respond and the others may still be starting.
func (f *follower) completeSurvey(ctx context.Context) (subnet.Survey, error) {
	for {
		survey, err := f.Subnets.Survey(ctx)
		if err != nil || survey.Complete || survey.Problem != "" {
			return survey, err
		}
		select {
		case <-ctx.Done():
			return subnet.Survey{}, ctx.Err()
		case <-time.After(surveyInterval):
		}
	}
}

// surveyDue returns a channel that fires when the nodes' subnets should be polled again, or nil if
// no pool depends on them.
func (f *follower) surveyDue() <-chan time.Time {
	if len(f.reconciler.active().States) == 0 {
		return nil
	}
	return time.After(surveyInterval)
}

// followSubnets polls the nodes' subnets once, and updates the pools that follow a subnet. A new
// subnet is stored before any Service is renumbered, so a new leader never moves a Service back.
// The mass-change guard does not apply.
func (f *follower) followSubnets(ctx context.Context) error {
	survey, err := f.Subnets.Survey(ctx)
	if err != nil {
		return err
	}
	before := f.reconciler.active()
	next := before.Follow(survey)
	f.warnOfWaiting(next.States)
	if next.Stored() == before.Stored() {
		return nil
	}
	if f.accepted, err = f.getAccepted(ctx); err != nil {
		return err
	}
	if err := f.store(ctx, next); err != nil {
		return err
	}
	f.reconciler.update(next)
	for i, s := range next.States {
		f.logChange(before.States[i], s)
	}
	return nil
}

// warnOfWaiting emits a Warning event for each pool that cannot determine its subnet, unless the
// message is unchanged. It does not warn about missing announcer reports if the pool already has a
// subnet, because every announcer restart causes that.
func (f *follower) warnOfWaiting(states []subnet.State) {
	user := f.userConfigMap()
	if user == nil {
		return
	}
	warned := map[string]bool{}
	for _, s := range states {
		lacksOnlyReports := s.Verdict == subnet.NoReports && s.Subnet.IsValid()
		if s.Verdict == subnet.InUse || lacksOnlyReports {
			continue
		}
		message := fmt.Sprintf("pool %s (%s): %s", sanitize.Quote(s.Pool), s.Family, s.Message)
		if !f.subnetWarnings[message] {
			f.Events.Event(user, v1.EventTypeWarning, reasonSubnetWaiting, sanitize.Event(message))
		}
		warned[message] = true
	}
	f.subnetWarnings = warned
}

// logChange logs the change of a pool's subnet state from before to s. It also emits an event if
// the subnet itself has changed.
func (f *follower) logChange(before, s subnet.State) {
	log := f.reconciler.log.With("pool", s.Pool, "family", s.Family)
	switch {
	case s.Subnet != before.Subnet:
		log.Info("pool has a new subnet", "subnet", s.Subnet, "was", before.Subnet)
		if user := f.userConfigMap(); user != nil {
			f.Events.Eventf(user, v1.EventTypeNormal, reasonSubnetChanged, "pool %s now uses subnet %s", sanitize.Quote(s.Pool), s.Subnet)
		}
	case s.Message != before.Message:
		log.Info("subnet state of a pool has changed", "verdict", s.Verdict, "seen", s.Message)
	}
}
