package gather

import (
	"context"
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ingressesPerRequest bounds the memory that the Ingresses of a large cluster take.
const ingressesPerRequest = 500

// ingresses reads the IPs that Ingresses publish in their status. They are only needed for a hint
// about markPodsOf, so an error, such as a missing permission, is not reported.
func (rd reading) ingresses(ctx context.Context) {
	if rd.m.Config().Nodes.MarkPodsOf != config.OwnServices {
		return
	}
	ctx, cancel := rd.optional(ctx)
	defer cancel()
	rd.m.Ingresses = map[netip.Addr][]string{}
	options := metav1.ListOptions{Limit: ingressesPerRequest}
	for {
		list, err := rd.client.NetworkingV1().Ingresses(metav1.NamespaceAll).List(ctx, options)
		if err != nil {
			return
		}
		for _, ingress := range list.Items {
			for _, published := range ingress.Status.LoadBalancer.Ingress {
				if ip, err := netip.ParseAddr(published.IP); err == nil {
					rd.m.Ingresses[ip] = append(rd.m.Ingresses[ip], ingress.Namespace+"/"+ingress.Name)
				}
			}
		}
		if list.Continue == "" {
			return
		}
		options.Continue = list.Continue
	}
}
