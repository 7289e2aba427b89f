package diagnose

import (
	"fmt"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// describeNamespace describes svc for a caller who may read only its namespace. s is its evaluation.
// Nothing confirms the conditions, so the text never claims that the Service works.
func describeNamespace(obs observed.State, svc *v1.Service, s servicecheck.Service) string {
	var b strings.Builder
	line := func(title, text string) { fmt.Fprintf(&b, "  %-14s  %s\n", title, sanitize.Line(text)) }
	lines := func(title string, found []finding.Finding) {
		for _, f := range found {
			line(title, f.Seen)
			for i, text := range strings.Split(f.Do, "\n") {
				line("", fmt.Sprintf("%2s %s", output.If(i == 0, "->"), text))
			}
		}
	}

	fmt.Fprintf(&b, "The namespace %s shows this about the Service %s:\n", svc.Namespace, svc.Name)
	if s.Allocated.Status == "" {
		line("conditions", "none of ours: the Service may belong to another load balancer, or no controller has processed it")
	} else {
		line("Allocated", describeCondition(s.Allocated))
		line("Announced", describeCondition(s.Announced))
		line("ready pods", describeReadyPods(obs, svc))
		lines("problem", servicecheck.WithoutAnnouncers(obs, svc, s))
		lines("possible cause", probecheck.BlockingPolicies(obs, svc))
		unread := obs.UnreadBackends[svc.Namespace]
		for _, why := range []string{unread.Pods, unread.Workloads, unread.NetworkPolicies} {
			if why != "" {
				line("not read", why)
			}
		}
	}
	b.WriteString("No probe was sent, and the conditions may be out of date.\nOnly an administrator can check the announcers, nodes and pools.")
	return b.String()
}

func describeCondition(c servicecheck.Condition) string {
	if c.Status == "" {
		return "not reported yet"
	}
	return fmt.Sprintf("%s (%s): %s", c.Status, c.Reason, condition.ForDisplay(c.Message))
}

// describeReadyPods returns how many ready pods svc has, and on which nodes.
func describeReadyPods(obs observed.State, svc *v1.Service) string {
	var nodes []string
	for _, p := range obs.ReadyPods(svc) {
		nodes = append(nodes, p.Spec.NodeName)
	}
	_, podsRead := obs.Pods[svc.Namespace]
	scale := model.ScaleOf(svc, obs.Workloads[svc.Namespace])
	switch {
	case len(svc.Spec.Selector) == 0:
		return "not checked: the Service has no selector"
	case !podsRead:
		return "not checked"
	case len(nodes) == 0:
		return "none" + output.If(scale.Zero, "; "+scale.Workload+" is scaled to zero")
	}
	isLocal := svc.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal
	return fmt.Sprintf("%d, on %s", len(nodes), finding.List(finding.Distinct(nodes))) +
		output.If(isLocal, "; with externalTrafficPolicy Local, no other node can announce the IP")
}
