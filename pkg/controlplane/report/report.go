// Package report defines the status page of the control plane's virtual IP (VIP), and the names by
// which tools find the pods that serve it. Package controlplane fills in a Report, and the kubectl
// plugin reads it as JSON. Changing a constant or a JSON name is an API change.
package report

import (
	"net/netip"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// The namespace, name and label selector of the static pod.
const (
	Namespace = "kube-system"
	Name      = "control-plane-address"
	Selector  = "app.kubernetes.io/name=" + Name
)

// The loopback port and the HTTP path at which the Report is served.
const (
	Port = 7961
	Path = "/status"
)

// Report is the VIP's status as seen by one host.
type Report struct {
	Machine   string          `json:"machine"`
	Addresses []netip.Addr    `json:"addresses"`
	Owner     string          `json:"owner"`              // empty if no known host has the VIP
	Machines  []owner.Machine `json:"machines"`           // live hosts, sorted by name
	Problems  []string        `json:"problems,omitempty"` // found by this host
}

// Addresses returns the IPs given by the --address flags in a static pod's arguments. It skips
// invalid values.
func Addresses(args []string) []netip.Addr {
	var out []netip.Addr
	for i, arg := range args {
		list, ok := strings.CutPrefix(arg, "--address=")
		if !ok && (i == 0 || args[i-1] != "--address") {
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			if a, err := netip.ParseAddr(text); err == nil {
				out = append(out, a)
			}
		}
	}
	return out
}
