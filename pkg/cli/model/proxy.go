package model

import (
	"path"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// Proxy detects the cluster's service proxy, such as kube-proxy in IPVS mode or Cilium, from the
// data that was read.
func (c *Cluster) Proxy() serviceproxy.Proxy {
	e := serviceproxy.Evidence{Interfaces: c.Reports.Plan.Interfaces(), KubeProxyMode: c.KubeProxy.Value.Mode}
	if e.KubeProxyMode == "" && c.KubeProxy.Value.Kind != "" {
		e.KubeProxyMode = "iptables" // its default
	}
	if cilium := c.Cilium.Value; cilium.Installed {
		e.CiliumReplacesKubeProxy = cilium.replacesKubeProxy()
		e.CiliumKeepsKubeProxy = !cilium.replacesKubeProxy()
	} else {
		e.CiliumReplacesKubeProxy = c.runs("cilium") && !c.runs("kube-proxy")
	}
	return serviceproxy.Detect(e)
}

// runs reports whether any pod's name begins with program, or its image name contains it. Only the
// image's last path element counts: cilium/tetragon is not Cilium.
func (c *Cluster) runs(program string) bool {
	return slices.ContainsFunc(c.AllPods.Value, func(p Pod) bool {
		return strings.HasPrefix(p.Name, program) || slices.ContainsFunc(p.Images, func(image string) bool { return strings.Contains(path.Base(image), program) })
	})
}
