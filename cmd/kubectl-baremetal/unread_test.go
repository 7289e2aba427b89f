package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// idleNamespaces is a fake cluster with the namespaces team-0, team-1 and so on. Each has the
// Service web, without endpoints, and a Deployment for it that is scaled to zero.
type idleNamespaces struct {
	*api
	services    []v1.Service
	deployments []appsv1.Deployment
}

func newIdleNamespaces(t *testing.T, count int) idleNamespaces {
	a, web := healthyCluster(t)
	a.objects[userPath] = v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: documentHead + "pools: [{name: lan, addresses: [10.1.0.0/19]}]\n"}}
	a.objects[acceptedPath] = a.objects[userPath]
	web.Name = "web"
	web.Spec.Ports = []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.FromString("http")}}
	web.Status.Conditions[1].Status, web.Status.Conditions[1].Reason = metav1.ConditionFalse, string(plan.NoEndpoints)

	c := idleNamespaces{a, make([]v1.Service, count), make([]appsv1.Deployment, count)}
	address := netip.MustParseAddr("10.1.0.1")
	for i := range count {
		namespace := fmt.Sprint("team-", i)
		svc := &c.services[i]
		web.DeepCopyInto(svc)
		svc.Namespace = namespace
		svc.Status.LoadBalancer.Ingress[0].IP = address.String()
		svc.Status.Conditions[0].Message = condition.Allocated([]condition.Confirmation{{Address: address, Pool: "lan"}})
		address = address.Next()

		c.deployments[i] = deploymentOf(namespace, "web", 0)
		for _, kind := range []string{"statefulsets", "daemonsets", "replicasets"} {
			a.objects["/apis/apps/v1/"+kind] = metav1.List{}
			a.objects["/apis/apps/v1/namespaces/"+namespace+"/"+kind] = metav1.List{}
		}
		a.objects["/apis/apps/v1/namespaces/"+namespace+"/deployments"] = appsv1.DeploymentList{Items: c.deployments[i : i+1]}
		a.objects["/api/v1/namespaces/"+namespace+"/pods"] = v1.PodList{}
	}
	a.objects["/api/v1/services"] = v1.ServiceList{Items: c.services}
	a.objects["/apis/apps/v1/deployments"] = appsv1.DeploymentList{Items: c.deployments}
	return c
}

// deploymentOf returns a Deployment whose pods have the label app=NAME.
func deploymentOf(namespace, name string, replicas int32) appsv1.Deployment {
	d := appsv1.Deployment{ObjectMeta: meta(namespace, name), Spec: appsv1.DeploymentSpec{Replicas: &replicas}}
	d.Spec.Template.Labels = map[string]string{"app": name}
	return d
}

// forbid denies each request whose path ends with one of suffixes.
func (a *api) forbid(suffixes ...string) {
	a.SetFault(func(r fakeapi.Request) *apierrors.StatusError {
		if !slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(r.Path, s) }) {
			return nil
		}
		return apierrors.NewForbidden(schema.GroupResource{Resource: r.Path}, "", errors.New("no role allows it"))
	})
}

// namespacesWithListedPods returns the team namespaces whose pods were requested, sorted.
func (c idleNamespaces) namespacesWithListedPods() (namespaces []string) {
	for _, r := range c.Requests() {
		namespace, isPods := strings.CutSuffix(strings.TrimPrefix(r.Path, "/api/v1/namespaces/"), "/pods")
		if isPods && strings.HasPrefix(namespace, "team-") {
			namespaces = append(namespaces, namespace)
		}
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces)
}

func TestOneBrokenServiceIsFoundAmongManyIdleNamespaces(t *testing.T) {
	c := newIdleNamespaces(t, 1000)
	c.deployments[777].Spec.Replicas = new(int32(2))
	flags := []string{"--kubeconfig", c.serve(t)}
	says(t, flags, "status --exit-code", "1000 of ours, 1 not served, 999 without pods",
		"team-777/web: deployment/web wants 2 pods, and has none", "error: a check failed")
	if n := len(c.Requests()); n > 40 {
		t.Errorf("status sent %d requests", n)
	}
	says(t, flags, "doctor", "team-777/web: deployment/web wants 2 pods, and has none")
	if got := c.namespacesWithListedPods(); !slices.Equal(got, []string{"team-777"}) {
		t.Errorf("pods were listed in %d namespaces, want only team-777", len(got))
	}
}

// The verdict is the same whether workloads are listed for each namespace, or for the whole cluster.
func TestCausesAreFoundInFewAndInManyNamespaces(t *testing.T) {
	const pods = "/api/v1/namespaces/team-1/pods"
	pending := func(labels map[string]string) v1.PodList {
		return v1.PodList{Items: []v1.Pod{{ObjectMeta: metav1.ObjectMeta{Labels: labels}}}}
	}
	for name, test := range map[string]struct {
		edit func(idleNamespaces)
		want string
	}{
		"a typo in the selector": {func(c idleNamespaces) {
			c.services[1].Spec.Selector["app"] = "wbe"
			c.objects[pods] = pending(map[string]string{"app": "web"})
		}, "team-1/web: no pod matches app=wbe -> did you mean app=web?"},
		"an unready pod without a workload": {func(c idleNamespaces) {
			slice := discovery.EndpointSlice{ObjectMeta: meta("team-1", "web-1"), Endpoints: []discovery.Endpoint{{}}}
			slice.Labels = map[string]string{discovery.LabelServiceName: "web"}
			c.objects["/apis/discovery.k8s.io/v1/endpointslices"] = discovery.EndpointSliceList{Items: []discovery.EndpointSlice{slice}}
			c.objects[pods] = pending(map[string]string{"app": "web"})
		}, "team-1/web: 0 of 1 pods with app=web are ready"},
		"one pending replica is selected": {func(c idleNamespaces) {
			c.services[1].Spec.Selector["apps.kubernetes.io/pod-index"] = "0"
			c.deployments[1].Spec.Replicas = new(int32(1))
			c.objects[pods] = pending(c.services[1].Spec.Selector)
		}, "team-1/web: 0 of 1 pods with"},
		"a ReplicaSet that its Deployment has left behind": {func(c idleNamespaces) {
			c.services[1].Spec.Selector["app"] = "old"
			orphan := appsv1.ReplicaSet{ObjectMeta: meta("team-1", "old-1"), Spec: appsv1.ReplicaSetSpec{Replicas: new(int32(0))}}
			orphan.Spec.Template.Labels = map[string]string{"app": "old", appsv1.DefaultDeploymentUniqueLabelKey: "1"}
			c.objects["/apis/apps/v1/namespaces/team-1/replicasets"] = appsv1.ReplicaSetList{Items: []appsv1.ReplicaSet{orphan}}
		}, "services ok"},
		"only namespaces may be listed": {func(c idleNamespaces) {
			c.deployments[1].Spec.Replicas = new(int32(1))
			c.forbid("/apis/apps/v1/deployments")
		}, "team-1/web: deployment/web wants 1 pod, and has none"},
		"pods may not be listed": {func(c idleNamespaces) {
			c.deployments[1].Spec.Replicas = new(int32(1))
			c.forbid(pods)
		}, "team-1/web: deployment/web wants 1 pod, and none is ready"},
		"workloads may not be listed": {func(c idleNamespaces) {
			c.objects[pods] = pending(map[string]string{"app": "web"})
			c.forbid("/statefulsets")
		}, "team-1/web: 0 of 1 pods with app=web are ready"},
	} {
		for _, count := range []int{2, 12} {
			t.Run(fmt.Sprint(name, " in ", count), func(t *testing.T) {
				c := newIdleNamespaces(t, count)
				test.edit(c)
				says(t, []string{"--kubeconfig", c.serve(t)}, "status", test.want)
			})
		}
	}
}

func TestServiceWhoseBackendsCannotBeReadIsNeitherIdleNorBroken(t *testing.T) {
	for reason, forbidden := range map[string][]string{
		"list Deployments":    {"/deployments"},
		"list ReplicaSets":    {"/replicasets"},
		"list EndpointSlices": {"/v1/endpointslices", "/team-0/endpointslices"},
		"list pods":           {"/team-0/pods"},
	} {
		t.Run(reason, func(t *testing.T) {
			c := newIdleNamespaces(t, 1)
			if reason == "list pods" {
				c.services[0].Spec.Selector["app"] = "other"
			}
			c.forbid(forbidden...)
			flags := []string{"--kubeconfig", c.serve(t)}
			says(t, flags, "status --exit-code", "services unknown 1 of ours, 1 not checked", reason, "no role allows it",
				"!without pods", "!not served", noCheckFailed)
			says(t, flags, "services", reason)
			says(t, flags, "doctor", "unknown services team-0/web", reason)
			says(t, flags, "ui --once", "It is not known whether all Services are served", reason, "!>no pods<", "!>not served<")

			out, err := command(t, append(flags, "status", "-o", "json")...)
			var summary struct{ Trouble, Idle, Unread []struct{ Service string } }
			if err := errors.Join(err, json.Unmarshal([]byte(out), &summary)); err != nil {
				t.Fatal(err)
			}
			if len(summary.Trouble)+len(summary.Idle) > 0 || len(summary.Unread) != 1 {
				t.Errorf("got %+v", summary)
			}
		})
	}
}

func TestUnreadServiceHidesNoBrokenService(t *testing.T) {
	c := newIdleNamespaces(t, 3)
	c.deployments[2].Spec.Replicas = new(int32(1))
	c.forbid("/team-0/deployments")
	says(t, []string{"--kubeconfig", c.serve(t)}, "status --exit-code", "services fail 3 of ours, 1 not served, 1 not checked, 1 without pods",
		"team-0/web: it has no ready pod", "list Deployments", "team-2/web: deployment/web wants 1 pod", "error: a check failed")
}

func TestWorkloadListsThatTimeOutAreReported(t *testing.T) {
	c := newIdleNamespaces(t, 12)
	server := urlOf(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/statefulsets") {
			<-r.Context().Done()
			return
		}
		c.ServeHTTP(w, r)
	})
	says(t, []string{"--kubeconfig", os.DevNull, "--server", server}, "status --exit-code",
		"services unknown 12 of ours, 12 not checked", "not checked: team-0/web, team-1/web", "list StatefulSets: timed out", "--request-timeout", "!without pods", noCheckFailed)
}

func TestImportShowsWhyTheServerRefusesARead(t *testing.T) {
	a, _ := healthyCluster(t)
	a.objects["/apis/metallb.io/v1beta1/ipaddresspools"] = apierrors.NewInternalError(errors.New("the conversion webhook is down"))
	says(t, []string{"--kubeconfig", a.serve(t)}, "import --cluster", "the conversion webhook is down")
}
