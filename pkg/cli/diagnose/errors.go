package diagnose

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// Unconfigured returns an error that explains why the cluster has no usable configuration, or nil
// if it has one.
func Unconfigured(c *model.Cluster) error {
	obs := observed.New(c)
	switch {
	case obs.EffectiveConfig.Hash != "":
		return nil
	case obs.Absent():
		return finding.AsError(installation(obs))
	}
	return finding.AsError(activeConfiguration(obs))
}

// WhyNoAnnouncer returns an error that explains why no announcer could be queried, or nil if one
// could. It prefers a root cause, such as pods that cannot start, to the request's error.
func WhyNoAnnouncer(c *model.Cluster) error {
	if pods := ownPods(observed.New(c)); c.Reports.Err != nil && finding.Worst(pods) == finding.Fail {
		return podsError(pods[0])
	}
	return c.Reports.Err
}

// podsError turns the finding about our own pods into an error, with the runtime's message shortened.
func podsError(pods finding.Finding) error {
	pods.Seen = finding.Shorten(pods.Seen)
	return finding.AsError(pods)
}

// WhyNoElection returns an error that explains why the announcers have no information about the
// Service NAMESPACE/NAME: it does not exist, is not ours or has no IP, or our pods do not run. It
// returns nil if none of these applies, or the Service could not be read. If the caller may not query
// the announcers, it then returns that refusal instead, with what the Service's namespace shows.
func WhyNoElection(c *model.Cluster, key string) error {
	obs := observed.New(c)
	svc := obs.Service(key)
	switch {
	case slices.Contains(obs.NoSuchService, key):
		namespace, name, _ := strings.Cut(key, "/")
		return fmt.Errorf("there is no Service %s in namespace %s; kubectl baremetal services lists the Services of all namespaces", name, namespace)
	case svc == nil && obs.Reports.Forbidden:
		return fmt.Errorf("%w\n%s", obs.Reports.Err, sanitize.Line(obs.Services.Why))
	case svc == nil:
		return nil
	case svc.Spec.Type != v1.ServiceTypeLoadBalancer:
		return fmt.Errorf("the Service %s is of type %s: only type LoadBalancer gets an address", key, svc.Spec.Type)
	}
	_, others := servicecheck.EvaluateAll(obs)
	if i := slices.IndexFunc(others, func(o servicecheck.Other) bool { return o.Service == key }); i >= 0 {
		return fmt.Errorf("the Service %s is not ours: %s", key, others[i].Why)
	}
	s := servicecheck.Evaluate(obs, svc, plan.Outcome{})
	noAddress := "the Service " + key + " has no address: "
	_, explained := s.Cause()
	switch pods := ownPods(obs); {
	case len(s.Addresses) == 0 && explained:
		return finding.AsError(finding.Finding{Seen: noAddress + sanitize.Line(s.Why()), Do: s.Remedy()})
	case len(s.Addresses) == 0 && s.Allocated.Status != "":
		return finding.AsError(finding.Finding{Seen: noAddress + s.Allocated.Reason + ": " + sanitize.Line(s.Why()), Do: s.Remedy()})
	case finding.Worst(pods) == finding.Fail:
		return podsError(pods[0])
	case obs.Reports.Forbidden:
		return fmt.Errorf("%w\n\n%s", obs.Reports.Err, describeNamespace(obs, svc, s))
	case len(s.Addresses) == 0:
		return errors.New(noAddress + s.Why() + "; see kubectl baremetal status")
	}
	return nil
}
