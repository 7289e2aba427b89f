package migrate

import (
	"fmt"
	"slices"
	"testing"
)

func TestWhichServicesStayWithAnotherLoadBalancer(t *testing.T) {
	const (
		metalLB      = ipAddressPool + "---\n"
		metalLBClass = metalLB + "{loadBalancerClass: example.com/lan, speaker: {enabled: true}}\n---\n"
		cilium       = "{apiVersion: cilium.io/v2, kind: CiliumLoadBalancerIPPool, metadata: {name: edge}, spec: {blocks: [{cidr: 198.51.100.0/29}]}}\n---\n"
		kubeVIPPools = "{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip}, data: {range-global: 192.0.2.100-192.0.2.150}}\n---\n"

		kubeVIP    = "env: {vip_arp: 'true'}\n---\n"
		classOnly  = "env: {vip_arp: 'true', lb_class_only: 'true'}\n---\n"
		customName = "env: {vip_arp: 'true', lb_class_name: example.com/edge}\n---\n"

		outside = "{loadBalancer: {ingress: [{ip: 203.0.113.1}]}}"
		pooled  = "{loadBalancer: {ingress: [{ip: 192.0.2.1}]}}"
	)
	withCondition := func(kind, status string) string {
		return fmt.Sprintf("{loadBalancer: {ingress: [{ip: 203.0.113.1}]}, conditions: [{type: %s, status: '%s'}]}", kind, status)
	}
	for name, c := range map[string]struct {
		products, class, status string
		stays                   bool
	}{
		"Tailscale":                   {metalLB, "tailscale", outside, true},
		"Tailscale beside kube-vip":   {metalLB + kubeVIP, "tailscale", outside, true},
		"IP in a pool":                {metalLB, "tailscale", pooled, false},
		"second IP in a pool":         {metalLB, "tailscale", "{loadBalancer: {ingress: [{ip: 203.0.113.1}, {ip: '2001:db8::1'}]}}", false},
		"no IP":                       {metalLB, "tailscale", "{}", false},
		"allocated by us":             {metalLB, "tailscale", withCondition("ccm-baremetal.io/Allocated", "True"), false},
		"not allocated by us":         {metalLB, "tailscale", withCondition("ccm-baremetal.io/Allocated", "False"), true},
		"another program's condition": {metalLB, "tailscale", withCondition("TailscaleProxyReady", "True"), true},

		"our class":                         {metalLB, ownClass, outside, false},
		"our class beside MetalLB's":        {metalLBClass, ownClass, outside, false},
		"MetalLB's class":                   {metalLBClass, "example.com/lan", outside, false},
		"no class":                          {metalLB, "", outside, false},
		"no class, and MetalLB has a class": {metalLBClass, "", outside, true},
		"no class, served by kube-vip":      {metalLBClass + kubeVIP, "", outside, false},
		"no class, served by MetalLB":       {metalLB + kubeVIPPools + classOnly, "", outside, false},
		"no class, served by nobody":        {kubeVIPPools + classOnly, "", outside, true},

		"Cilium's class beside MetalLB's": {metalLBClass + cilium, ciliumLayer2Class, outside, false},
		"Cilium's class without pools":    {metalLB, ciliumLayer2Class, outside, true},
		"PureLB's class, which a kube-vip has too": {
			metalLB + "{serviceGroup: {create: false}, defaultAnnouncer: other}\n---\nenv: {vip_arp: 'true', lb_class_only: 'true', lb_class_name: purelb.io/purelb}\n",
			"purelb.io/purelb", outside, false,
		},
		"Cilium's Node IPAM": {cilium, ciliumNodeClass, outside, true},

		"kube-vip without pools":            {metalLB + kubeVIP, kubeVIPClass, outside, false},
		"kube-vip with lb_class_only":       {metalLB + classOnly, kubeVIPClass, outside, true},
		"the same, with an IP in a pool":    {metalLB + classOnly, kubeVIPClass, pooled, false},
		"the same, beside another kube-vip": {metalLB + classOnly + kubeVIP, kubeVIPClass, outside, true},
		"the same, with pools":              {metalLBClass + kubeVIPPools + classOnly, kubeVIPClass, outside, false},
		"the same, named after MetalLB":     {metalLB + "env: {vip_arp: 'true', lb_class_only: 'true', lb_class_name: not-metallb}\n---\n", "not-metallb", outside, true},
		"kube-vip for the control plane":    {metalLB + "env: {cp_enable: 'true', svc_enable: 'false'}\n---\n", kubeVIPClass, outside, true},
		"kube-vip with lb_class_name":       {kubeVIPPools + customName, "example.com/edge", outside, false},
		"the same, as a second kube-vip":    {kubeVIPPools + kubeVIP + customName, "example.com/edge", outside, false},
		"the same, as a flag": {
			kubeVIPPools + "{apiVersion: v1, kind: Pod, spec: {containers: [{args: [--lbClassName=example.com/edge], env: [{name: svc_enable, value: 'true'}]}]}}\n",
			"example.com/edge", outside, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			service := fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: web}, spec: {type: LoadBalancer, loadBalancerClass: %q}, status: %s}", c.class, c.status)
			r, err := Import([]Source{{Name: "f", Text: []byte(c.products)}, {Name: Cluster, Text: []byte(service)}})
			if err != nil {
				t.Fatal(err)
			}
			if stays := slices.Contains(r.Staying, "shop/web"); stays != c.stays {
				t.Errorf("stays: %t, want %t", stays, c.stays)
			}
			isReported := slices.ContainsFunc(r.Losses, func(r Remark) bool { return r.Source == Cluster })
			if c.stays && isReported {
				t.Errorf("the Service stays, but has a loss: %v", r.Losses)
			}
		})
	}
}

func TestServiceWithoutAStatusStaysIfItRequestsAnIPOutsideThePools(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, loadBalancerClass: other, loadBalancerIP: 203.0.113.1}}"
	r, err := Import([]Source{{Name: "pool", Text: []byte(ipAddressPool)}, {Name: Cluster, Text: []byte(service)}})
	if err != nil || !slices.Contains(r.Staying, "default/web") {
		t.Errorf("staying: %v, error: %v", r.Staying, err)
	}
}

// The file is out of date: in the cluster, the Service has an IP from the pool.
func TestStayingListsOnlyTheClustersServices(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, loadBalancerClass: other}, status: {loadBalancer: {ingress: [{ip: %s}]}}}"
	r, err := Import([]Source{
		{Name: "pool", Text: []byte(ipAddressPool)},
		{Name: "service", Text: fmt.Appendf(nil, service, "203.0.113.1")},
		{Name: Cluster, Text: fmt.Appendf(nil, service, "192.0.2.1")},
	})
	if err != nil || len(r.Staying) > 0 {
		t.Errorf("staying: %v, error: %v", r.Staying, err)
	}
}
