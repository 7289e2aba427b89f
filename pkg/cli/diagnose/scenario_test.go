package diagnose

import (
	"errors"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// scenario is a cluster that a test modifies: Kubernetes objects, and each announcer's full plan.
type scenario struct {
	model.Cluster
	t           *testing.T
	pages       []debugapi.Plan   // of n1, n2 and n3; the first that can be read is the plan
	unreachable map[string]string // the error of querying a node, by node
}

// readError is the error text of a failed read.
const readError = "no right"

// healthy returns a cluster of three nodes in which nothing is wrong.
func healthy(t *testing.T) *scenario {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	s := &scenario{t: t, unreachable: map[string]string{}, Cluster: model.Cluster{Now: now, Plugin: "v1", Namespace: "lb", Heartbeats: map[string]time.Time{}}}
	s.Deployment.Value = &appsv1.Deployment{}
	s.DaemonSet.Value = &appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3, NumberReady: 3}}
	s.Lease.Value = &coordination.Lease{Spec: coordination.LeaseSpec{HolderIdentity: new("ccm-1"), LeaseDurationSeconds: new(int32(15)), RenewTime: &metav1.MicroTime{Time: now}}}
	s.KubeProxy.Value.Mode = "nftables"
	s.APIClock.Value.Time = now
	for i, name := range []string{"n1", "n2", "n3"} {
		n := v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{}, Annotations: map[string]string{}}}
		n.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
		s.Nodes.Value = append(s.Nodes.Value, n)
		s.Heartbeats[name] = now.Add(-4 * time.Second)

		p := samples.Plan(t)
		p.World.Node = name
		p.World.Services = p.World.Services[1:2]
		p.World.Links = slices.Clone(p.World.Members[i].Links)
		p.Host = []debugapi.HostLink{{Name: "eth0", Kind: "device", MTU: 1500}}
		samples.Redecide(t, &p)
		s.pages = append(s.pages, p)
	}
	s.configure("")
	return s
}

// document returns a ConfigMap with the sample configuration, followed by the YAML in more.
func (s *scenario) document(more string) model.Configuration {
	c, err := config.Load([]byte(samples.Document + more))
	if err != nil {
		s.t.Fatal(err)
	}
	return model.Configuration{ConfigMap: &v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: samples.Document + more}}, Config: c}
}

// configure activates the sample configuration, followed by the YAML in more, on all nodes.
func (s *scenario) configure(more string) {
	s.Written.Value = s.document(more)
	s.Accepted.Value = s.document(more)
	s.everywhere(func(p *debugapi.Plan) {
		p.Document = samples.Document + more
		for i := range p.World.Members {
			p.World.Members[i].Config = s.Accepted.Value.Config.Hash
		}
	})
}

func (s *scenario) everywhere(change func(*debugapi.Plan)) {
	for i := range s.pages {
		change(&s.pages[i])
	}
}

func (s *scenario) nobodyAnswers() { s.pages = nil }

func withFlags(args ...string) v1.PodTemplateSpec {
	return v1.PodTemplateSpec{Spec: v1.PodSpec{Containers: []v1.Container{{Args: args}}}}
}

// dryRun runs the controller and the announcers with --observe-only, without an accepted
// configuration.
func (s *scenario) dryRun() {
	s.Lease.Value = nil
	s.Deployment.Value.Spec.Template = withFlags("--observe-only")
	s.DaemonSet.Value.Spec.Template = withFlags("--observe-only")
	s.Accepted.Value = model.Configuration{}
}

// sideLink makes n1 announce an IP on eth1, an interface without a default route.
func (s *scenario) sideLink(link plan.Link, host ...debugapi.HostLink) {
	p := &s.pages[0]
	link.Name, link.Index, link.Up = "eth1", 3, true
	p.World.Links = append(p.World.Links, link)
	p.Answering = []plan.Announcement{{Address: p.Verdicts[0].Address, Links: []plan.Link{link}}}
	for _, h := range host {
		h.Name = link.Name
		p.Host = append(p.Host, h)
	}
}

// strictLoopback gives every node an nftables table, and n1 and n3 a strict rp_filter on lo.
func (s *scenario) strictLoopback() {
	s.everywhere(func(p *debugapi.Plan) {
		strict := p.World.Node != "n2"
		p.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true, RetriesSYNs: !strict, StrictLoopback: strict}
	})
}

// enableNFTables gives every node an nftables table.
func (s *scenario) enableNFTables() {
	s.everywhere(func(p *debugapi.Plan) { p.Datapath = &debugapi.Datapath{AvoidsDeadNodes: true} })
}

// kill makes node unreachable since ago.
func (s *scenario) kill(node string, ago time.Duration) {
	s.unreachable[node] = "no answer"
	s.Heartbeats[node] = s.Now.Add(-ago)
	s.everywhere(func(p *debugapi.Plan) {
		p.World.Members = slices.DeleteFunc(p.World.Members, func(m plan.Member) bool { return m.Name == node })
		p.Outages = append(p.Outages, debugapi.Outage{Node: node, Cause: plan.CauseMachineSilent, Since: s.Now.Add(-ago)})
	})
}

// pod adds a pod of program, the controller or the announcer, on node.
func (s *scenario) pod(program, node string, status v1.PodStatus) {
	p := v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "lb", Name: program + "-" + node, Labels: map[string]string{config.LabelName: program}}, Status: status}
	p.Spec.NodeName = node
	s.OwnPods.Value = append(s.OwnPods.Value, p)
}

// service adds the Service shop/s1 that the plans refer to. announced is the message of its
// Announced condition.
func (s *scenario) service(announced string) *v1.Service {
	svc := v1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "s1", UID: "u"}, Spec: v1.ServiceSpec{Type: v1.ServiceTypeLoadBalancer}}
	svc.Status.LoadBalancer.Ingress = []v1.LoadBalancerIngress{{IP: "192.0.2.101"}}
	svc.Status.Conditions = []metav1.Condition{
		{Type: config.ConditionAllocated, Status: metav1.ConditionTrue, Reason: "Allocated", Message: `192.0.2.101 from pool "lan"`},
		{Type: config.ConditionAnnounced, Status: metav1.ConditionTrue, Reason: "Layer2", Message: announced},
	}
	s.Services.Value = []v1.Service{svc}
	return &s.Services.Value[0]
}

// read returns the model, as package gather would read it.
func (s *scenario) read() *model.Cluster {
	m := s.Cluster
	pages := slices.DeleteFunc(slices.Clone(s.pages), func(p debugapi.Plan) bool { return s.unreachable[p.World.Node] != "" })
	if len(pages) == 0 {
		m.Reports = reports.Set{Err: errors.New("connection refused")}
		return &m
	}
	m.Reports = reports.FromPlan(pages[0])
	m.Reports.Unread = s.unreachable
	for _, p := range pages {
		m.Reports.Summaries[p.World.Node] = p.Summary()
	}
	return &m
}

// serviceFindings returns the findings with the given name about the first Service.
func (s *scenario) serviceFindings(name string) []finding.Finding {
	services, _ := servicecheck.Services(s.read())
	return slices.DeleteFunc(services[0].Findings, func(c finding.Finding) bool { return c.Name != name })
}

// find returns the finding with the given name, or the zero Finding if there is none.
func find(checks []finding.Finding, name string) finding.Finding {
	return Report{Checks: checks}.Check(name)
}
