package balancer

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file also replaces the tests of the previous release, so it uses no other test file, and only what
// both releases have.

// A replayCluster is a cluster whose controller is about to start.
type replayCluster struct {
	Config      string
	Certificate []netip.Addr
	Listed      []string        // the external IPs of a ClusterIP Service
	Services    []replayService // oldest first
}

// A replayService contains the parts of a Service that affect its IPs.
type replayService struct {
	Namespace, Name     string
	Annotations, Labels map[string]string
	Families            []v1.IPFamily
	Policy              v1.IPFamilyPolicy
	Port                int32
	Local               bool
	ExternalIPs         []string

	IPs             []netip.Addr
	Reason, Message string
}

func (s replayService) key() ipam.Key { return ipam.Key(s.Namespace + "/" + s.Name) }

// A replayStep is one change to a cluster. Only one field is set.
type replayStep struct {
	Delete ipam.Key
	Create *replayService // replaces a Service of that name, whose deletion the controller has missed
	Edit   *replayService // sets the annotations
	Config string
	Missed ipam.Key // is deleted while the controller restarts
	Pause  time.Duration
}

// A replayJob runs each of the scripts on its own copy of the cluster.
type replayJob struct {
	Cluster replayCluster
	Scripts [][]replayStep
}

// TestReplayForAnotherRelease answers the jobs of TestAllocationDiffersFromThePreviousReleaseOnlyByItsRules.
func TestReplayForAnotherRelease(t *testing.T) {
	if os.Getenv("CCM_REPLAY") == "" {
		t.Skip("runs only as a child process")
	}
	jobs, results := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.NewFile(3, "results"))
	for {
		var job replayJob
		err := jobs.Decode(&job)
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil {
			err = results.Encode(job.run(t))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// run returns the Services as they are 5 s after each script.
func (j replayJob) run(t *testing.T) [][]replayService {
	c := loaded(t, j.Cluster.Config)
	var out [][]replayService
	for _, script := range j.Scripts {
		r := &replay{t: t, config: c, certificate: j.Cluster.Certificate, listed: j.Cluster.Listed, now: time.Unix(1e9, 0)}
		for _, s := range j.Cluster.Services {
			r.add(s)
		}
		r.restart()
		for _, step := range script {
			r.apply(step)
		}
		r.apply(replayStep{Pause: 5 * time.Second})
		out = append(out, r.result())
	}
	return out
}

func loaded(t *testing.T, document string) config.Config {
	t.Helper()
	c, err := config.Load([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A replay drives a Balancer as the service controller does.
type replay struct {
	t           *testing.T
	config      config.Config
	certificate []netip.Addr
	listed      []string
	now         time.Time
	balancer    *Balancer
	specs       []replayService
	services    []*v1.Service // in the order of specs
}

func (r *replay) apply(step replayStep) {
	switch {
	case step.Delete != "":
		r.remove(step.Delete)
		r.balancer.Forget(step.Delete, r.now)
	case step.Create != nil:
		r.remove(step.Create.key())
		svc := r.add(*step.Create)
		r.balancer.Expect(svc)
		r.reconcile(svc)
	case step.Edit != nil:
		i := r.index(step.Edit.key())
		r.specs[i].Annotations, r.services[i].Annotations = step.Edit.Annotations, step.Edit.Annotations
		r.reconcile(r.services[i])
	case step.Config != "":
		r.config = loaded(r.t, step.Config)
		r.configure()
		r.resync()
	case step.Missed != "":
		r.remove(step.Missed)
		r.restart()
	case step.Pause > 0:
		r.now = r.now.Add(step.Pause)
		r.reconcileAll()
	}
	r.wake()
}

func (r *replay) index(key ipam.Key) int {
	return slices.IndexFunc(r.specs, func(s replayService) bool { return s.key() == key })
}

func (r *replay) remove(key ipam.Key) {
	if i := r.index(key); i >= 0 {
		r.specs, r.services = slices.Delete(r.specs, i, i+1), slices.Delete(r.services, i, i+1)
	}
}

func (r *replay) add(s replayService) *v1.Service {
	r.now = r.now.Add(time.Millisecond)
	svc := &v1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Name, Annotations: s.Annotations, Labels: s.Labels,
			UID: types.UID(fmt.Sprint(r.now.UnixMilli())), CreationTimestamp: metav1.NewTime(r.now)},
		Spec: v1.ServiceSpec{Type: v1.ServiceTypeLoadBalancer, IPFamilies: s.Families, IPFamilyPolicy: &s.Policy,
			Ports: []v1.ServicePort{{Port: s.Port}}, Selector: map[string]string{"app": "web"}, ExternalIPs: s.ExternalIPs},
	}
	if s.Local {
		svc.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
	}
	if s.Reason != "" {
		writeStatus(svc, ipam.Decision{Addresses: s.IPs, Reason: ipam.Reason(s.Reason), Message: s.Message})
	}
	r.specs, r.services = append(r.specs, s), append(r.services, svc)
	return svc
}

func writeStatus(svc *v1.Service, d ipam.Decision) {
	c := metav1.Condition{Type: config.ConditionAllocated, Status: metav1.ConditionFalse, Reason: string(d.Reason), Message: d.Message, LastTransitionTime: svc.CreationTimestamp}
	if d.Reason.OK() {
		c.Status = metav1.ConditionTrue
	}
	svc.Status = v1.ServiceStatus{Conditions: []metav1.Condition{c}}
	for _, a := range d.Addresses {
		svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress, v1.LoadBalancerIngress{IP: a.String()})
	}
}

func (r *replay) restart() {
	r.balancer = New(func(string) map[string]string { return nil })
	r.configure()
	r.balancer.Restore(r.services)
	r.resync()
}

func (r *replay) configure() {
	lists := &v1.Service{Spec: v1.ServiceSpec{Type: v1.ServiceTypeClusterIP, ExternalIPs: r.listed}}
	lists.Namespace, lists.Name = "shop", "lists"
	r.balancer.Configure(r.config, ipam.Cluster{Own: OwnIPs(append([]*v1.Service{lists}, r.services...), r.certificate)})
}

func (r *replay) resync() {
	r.balancer.Resync(r.services, nil, r.now)
	r.reconcileAll()
}

func (r *replay) reconcileAll() {
	for _, svc := range r.services {
		r.reconcile(svc)
	}
	r.wake()
}

// reconcile writes decisions until the IPs in the status are up to date.
func (r *replay) reconcile(svc *v1.Service) {
	for range 10 {
		before := IngressIPs(svc)
		answer, err := r.balancer.Decide(svc, r.now)
		if err != nil {
			r.t.Fatal(err)
		}
		writeStatus(svc, answer.Decision)
		if slices.Equal(before, answer.Addresses) {
			return
		}
	}
	r.t.Fatalf("the IPs of %s keep changing", KeyOf(svc))
}

func (r *replay) wake() {
	for keys := r.balancer.Wake(); len(keys) > 0; keys = r.balancer.Wake() {
		for _, key := range keys {
			r.reconcile(r.services[r.index(key)])
		}
	}
}

func (r *replay) result() []replayService {
	for i, svc := range r.services {
		r.specs[i].IPs, r.specs[i].Reason, r.specs[i].Message = IngressIPs(svc), Allocated(svc).Reason, Allocated(svc).Message
	}
	return r.specs
}
