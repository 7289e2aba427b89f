package servicecheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// withoutPods explains why a Service has no ready endpoint. It returns nil if the workload is
// scaled to zero, or a pod has just become ready. The finding is Unknown if the objects that would
// show whether the Service is idle or broken could not be read.
func withoutPods(obs observed.State, svc *v1.Service) []finding.Finding {
	if !model.LacksEndpoints(svc) {
		return nil
	}
	var unread string
	if model.LacksPods(svc) {
		if found := missingPods(obs, svc); found != nil {
			return found
		}
		if !isExplained(obs, svc) {
			lists := obs.UnreadBackends[svc.Namespace]
			unread = cmp.Or(lists.Workloads, lists.Pods)
		}
	}
	unread = cmp.Or(unread, obs.EndpointSlices.Why)
	if unread == "" || len(obs.ServiceEndpoints[model.Key(svc)]) > 0 { // unready endpoints prove a failure
		return nil
	}
	return []finding.Finding{finding.Inconclusive(PodsFinding, "it has no ready pod, and whether that is intended could not be checked: "+unread,
		"get the permission to list EndpointSlices, pods and workloads; after a timeout, raise --request-timeout")}
}

// isExplained reports whether enough of a Service's namespace was read to trust missingPods.
func isExplained(obs observed.State, svc *v1.Service) bool {
	_, podsRead := obs.Pods[svc.Namespace]
	workloads, workloadsRead := obs.Workloads[svc.Namespace]
	return podsRead && workloadsRead || model.ScaleOf(svc, workloads).Zero
}

// missingPods returns a failure if the pods or workloads that were read prove that a Service should
// have a ready pod, and has none.
func missingPods(obs observed.State, svc *v1.Service) []finding.Finding {
	all, podsRead := obs.Pods[svc.Namespace]
	workloads, workloadsRead := obs.Workloads[svc.Namespace]
	kubectl, selector := shell.Command("kubectl -n %s", svc.Namespace), labels.FormatLabels(svc.Spec.Selector)
	pods := obs.SelectedPods(svc)
	scale := model.ScaleOf(svc, workloads)
	switch {
	case slices.ContainsFunc(pods, observed.IsReady):
		return nil
	case len(pods) > 0:
		return []finding.Finding{finding.Failure(PodsFinding, fmt.Sprintf("0 of %d pods with %s are ready", len(pods), selector), kubectl+" describe pods -l "+shell.Quote(selector)+" shows why")}
	case scale.Wanted > 0:
		has := "has none"
		if !podsRead {
			has = "none is ready"
		}
		seen := fmt.Sprintf("%s wants %s, and %s", scale.Workload, output.Count(scale.Wanted, "pod", "pods"), has)
		return []finding.Finding{finding.Failure(PodsFinding, seen, kubectl+" describe "+shell.Quote(scale.Workload)+" shows why")}
	case scale.Workload == "" && podsRead && workloadsRead:
		do := "correct the Service's selector, or start its pods: " + kubectl + " get pods --show-labels"
		for i := range all {
			if meant := suggestSelector(svc.Spec.Selector, all[i].Labels); meant != "" && observed.IsAlive(&all[i]) {
				do = "did you mean " + meant + "? Correct the Service's selector"
				break
			}
		}
		return []finding.Finding{finding.Failure(PodsFinding, "no pod matches "+selector, do)}
	}
	return nil
}

// suggestSelector corrects a likely typo in selector so that it matches podLabels. It
// returns the corrected selector, or "" if the labels are not similar.
func suggestSelector(selector, podLabels map[string]string) string {
	meant := map[string]string{}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(podLabels)) {
		pairs = append(pairs, key+"="+podLabels[key])
	}
	for key, value := range selector {
		pair := key + "=" + value
		if !slices.Contains(pairs, pair) {
			pair = config.Suggest(pair, pairs)
		}
		key, value, alike := strings.Cut(pair, "=")
		if !alike {
			return ""
		}
		meant[key] = value
	}
	return labels.FormatLabels(meant)
}

// podsOnUnreachableNodes reports that a Service still has ready endpoints on unreachable nodes, and
// whether some or all requests fail as a result. With externalTrafficPolicy Local such endpoints
// get no requests, as long as a live node has an endpoint too.
func podsOnUnreachableNodes(obs observed.State, svc *v1.Service) []finding.Finding {
	var nodes []string // once for each such endpoint
	var pod string
	ready := 0
	for _, e := range obs.ServiceEndpoints[model.Key(svc)] {
		if e.Conditions.Ready != nil && !*e.Conditions.Ready {
			continue
		}
		ready++
		if e.NodeName != nil && slices.Contains(obs.Problems.Unreachable, *e.NodeName) {
			nodes = append(nodes, *e.NodeName)
			if e.TargetRef != nil {
				pod = e.TargetRef.Name
			}
		}
	}
	where := output.ShortList(finding.Distinct(nodes))
	switch {
	case len(nodes) == 0 || len(balancer.IngressIPs(svc)) == 0:
		return nil
	case len(nodes) == ready:
		requests := "all requests"
		if serviceproxy.IsCiliumGateway(svc.Labels, svc.Spec.Selector) {
			requests += " to its TCPRoutes and UDPRoutes"
		}
		return []finding.Finding{finding.Failure(PodsFinding, requests+" fail: its only pods are on "+where+", whose host is unreachable",
			"bring the node back; run pods on several nodes to survive the loss of one")}
	case svc.Spec.ExternalTrafficPolicy == v1.ServiceExternalTrafficPolicyLocal:
		return nil
	}
	where += fmt.Sprintf(", whose host is unreachable and has %d of the %d pods", len(nodes), ready)
	seen := "some requests fail: they still go to " + where
	do := "Kubernetes takes those pods out of the Service when the Node is NotReady, after about 50 s; " + whyUnmarked(obs, svc, pod)
	switch whyNot, avoids := obs.AvoidsNodes(model.Key(svc), nodes); {
	case avoids && obs.RetriesSYNs():
		return []finding.Finding{finding.Warning(AvoidedFinding, "new connections are retried on other pods: the nftables table keeps them away from "+where+obs.ProxyModeCaveat(), do)}
	case avoids:
		return []finding.Finding{finding.Warning(AvoidedFinding, "some new connections take a second or more: the nftables table keeps them away from "+where+obs.ProxyModeCaveat(), do)}
	case whyNot != "":
		seen += "; the nftables table does not avoid them, because " + whyNot
	}
	return []finding.Finding{finding.Failure(PodsFinding, seen, do)}
}

// whyUnmarked explains why the controller has not yet marked the named pod of svc not ready,
// although the pod's node is unreachable.
func whyUnmarked(obs observed.State, svc *v1.Service, pod string) string {
	const annotation = config.AnnotationMarkDeadPods
	choice, chosen := svc.Annotations[annotation]
	unowned := slices.ContainsFunc(obs.Pods[svc.Namespace], func(p v1.Pod) bool {
		if p.Name != pod {
			return false
		}
		owner := metav1.GetControllerOf(&p)
		return owner == nil || owner.Kind != "ReplicaSet" && owner.Kind != "DaemonSet"
	})
	silent, all := len(obs.Problems.Unreachable), len(obs.Reports.Plan.World.Nodes)
	switch {
	case obs.MarkingOff() != "":
		return "ccm-baremetal would do it sooner, but " + obs.MarkingOff() + " turns that off"
	case len(obs.DeniedMarking.Value) > 0:
		return "ccm-baremetal would do it sooner, but " + obs.DeniedMarking.Value[0].String()
	case chosen && choice != "true":
		return "ccm-baremetal would do it sooner, but the Service's annotation " + annotation + " forbids that"
	case !chosen && unowned:
		return "they belong to no Deployment or DaemonSet, so ccm-baremetal does it sooner only if you annotate the Service with " + annotation + "=true"
	case 2*silent >= all:
		return fmt.Sprintf("ccm-baremetal does it after about 15 s, because %d of %d Nodes are dead", silent, all)
	}
	return "ccm-baremetal should do it within seconds; if it does not, the controller's log shows why"
}

// markedPods returns the pods of a Service that the controller has marked not ready because their
// node died, each as "POD on NODE".
func markedPods(obs observed.State, svc *v1.Service) (found []string) {
	for _, p := range obs.SelectedPods(svc) {
		if _, marked := observed.MarkedAt(p); marked {
			found = append(found, p.Name+" on "+p.Spec.NodeName)
		}
	}
	return found
}

// UnnamedPort warns if a targetPort is a name that none of pods declares. The pods still count as
// ready endpoints, so the IP is announced.
func UnnamedPort(port v1.ServicePort, pods []*v1.Pod) []finding.Finding {
	if len(pods) == 0 || port.TargetPort.Type != intstr.String || observed.TargetPort(port, pods) != 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(PortsFinding,
		fmt.Sprintf("no pod has a port named %s, the targetPort of %s port %d", port.TargetPort.StrVal, port.Protocol, port.Port),
		"set targetPort to the pods' port number, or give their port that name; "+observed.DescribePorts(observed.DeclaredPorts(pods, port.Protocol)))}
}

// unnamedPorts warns about each port of a Service whose named targetPort no pod declares. The
// findings are failures if all ports are affected.
func unnamedPorts(obs observed.State, svc *v1.Service) (found []finding.Finding) {
	if !model.NamesTargetPort(svc) {
		return nil
	}
	pods := obs.SelectedPods(svc)
	for _, port := range svc.Spec.Ports {
		found = append(found, UnnamedPort(port, pods)...)
	}
	if len(found) == len(svc.Spec.Ports) {
		for i := range found {
			found[i].Verdict = finding.Fail
		}
	}
	return found
}
