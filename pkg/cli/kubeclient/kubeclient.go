// Package kubeclient makes a Kubernetes client from a rest.Config, for only the API groups that
// the commands use. The whole clientset would add the code of every other group to the plugin.
package kubeclient

import (
	"cmp"

	"k8s.io/client-go/discovery"
	admissionregistrationv1 "k8s.io/client-go/kubernetes/typed/admissionregistration/v1"
	appsv1 "k8s.io/client-go/kubernetes/typed/apps/v1"
	authorizationv1 "k8s.io/client-go/kubernetes/typed/authorization/v1"
	coordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	discoveryv1 "k8s.io/client-go/kubernetes/typed/discovery/v1"
	networkingv1 "k8s.io/client-go/kubernetes/typed/networking/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"
)

// Client is a subset of kubernetes.Interface, so a fake clientset implements it too.
type Client interface {
	Discovery() discovery.DiscoveryInterfaces
	AdmissionregistrationV1() admissionregistrationv1.AdmissionregistrationV1Interface
	AppsV1() appsv1.AppsV1Interface
	AuthorizationV1() authorizationv1.AuthorizationV1Interface
	CoordinationV1() coordinationv1.CoordinationV1Interface
	CoreV1() corev1.CoreV1Interface
	DiscoveryV1() discoveryv1.DiscoveryV1Interface
	NetworkingV1() networkingv1.NetworkingV1Interface
}

// The client-side rate limit for API requests.
const (
	requestsPerSecond = 50
	burst             = 100
)

// New returns a Client whose groups share their connections. It does not connect.
func New(config *rest.Config) (Client, error) {
	config = rest.CopyConfig(config)
	config.RateLimiter = flowcontrol.NewTokenBucketRateLimiter(requestsPerSecond, burst)
	connections, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	var c groups
	var errs [8]error
	c.server, errs[0] = discovery.NewDiscoveryClientForConfigAndClient(config, connections)
	c.admissionregistration, errs[1] = admissionregistrationv1.NewForConfigAndClient(config, connections)
	c.apps, errs[2] = appsv1.NewForConfigAndClient(config, connections)
	c.authorization, errs[3] = authorizationv1.NewForConfigAndClient(config, connections)
	c.coordination, errs[4] = coordinationv1.NewForConfigAndClient(config, connections)
	c.core, errs[5] = corev1.NewForConfigAndClient(config, connections)
	c.discovery, errs[6] = discoveryv1.NewForConfigAndClient(config, connections)
	c.networking, errs[7] = networkingv1.NewForConfigAndClient(config, connections)
	return c, cmp.Or(errs[:]...)
}

// groups implements Client.
type groups struct {
	server                discovery.DiscoveryInterfaces
	admissionregistration admissionregistrationv1.AdmissionregistrationV1Interface
	apps                  appsv1.AppsV1Interface
	authorization         authorizationv1.AuthorizationV1Interface
	coordination          coordinationv1.CoordinationV1Interface
	core                  corev1.CoreV1Interface
	discovery             discoveryv1.DiscoveryV1Interface
	networking            networkingv1.NetworkingV1Interface
}

func (g groups) Discovery() discovery.DiscoveryInterfaces { return g.server }

func (g groups) AdmissionregistrationV1() admissionregistrationv1.AdmissionregistrationV1Interface {
	return g.admissionregistration
}

func (g groups) AppsV1() appsv1.AppsV1Interface { return g.apps }

func (g groups) AuthorizationV1() authorizationv1.AuthorizationV1Interface { return g.authorization }

func (g groups) CoordinationV1() coordinationv1.CoordinationV1Interface { return g.coordination }

func (g groups) CoreV1() corev1.CoreV1Interface { return g.core }

func (g groups) DiscoveryV1() discoveryv1.DiscoveryV1Interface { return g.discovery }

func (g groups) NetworkingV1() networkingv1.NetworkingV1Interface { return g.networking }
