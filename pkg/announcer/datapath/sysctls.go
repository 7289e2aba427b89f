package datapath

import (
	"os"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sysctls are the host's settings on which rules depend. The zero value has Linux's defaults.
type sysctls struct {
	strictTCP   bool // nf_conntrack_tcp_loose is 0: a packet in mid-stream is invalid, not new
	strictPath  bool // rp_filter is 1 on decide.Table.RelayLink
	sourceMarks bool // src_valid_mark is 1: rp_filter looks a source up with the packet's mark

	strictLoopback bool // rp_filter is 1 on lo
	cilium         bool // the sysctls of ciliumInterface exist
	calico         bool // the sysctls of calicoInterface exist

	// blindBridges are the filtering bridges, on a node whose service proxy keeps its connections outside
	// conntrack. The rules cannot tell this node's connections from others there.
	blindBridges map[config.Family][]string
}

// readHost returns the host's settings for k.want. If the bridges cannot be read, the known ones stay.
func (k *Kernel) readHost() sysctls {
	host := readSysctls(k.want.RelayLink)
	if host.calico || host.cilium && k.want.CiliumReplacesKubeProxy {
		var err error
		if host.blindBridges, err = filteringBridges(k.want.Links); err != nil {
			host.blindBridges = k.host.blindBridges
		}
	}
	return host
}

func readSysctls(relayLink string) sysctls {
	const conf = "ipv4/conf/"
	strict := func(link string) bool { return max(sysctl(conf+"all/rp_filter"), sysctl(conf+link+"/rp_filter")) == 1 }
	return sysctls{
		strictTCP:      sysctl("netfilter/nf_conntrack_tcp_loose") == 0,
		strictPath:     relayLink != "" && strict(relayLink),
		sourceMarks:    max(sysctl(conf+"all/src_valid_mark"), sysctl(conf+"default/src_valid_mark")) > 0,
		strictLoopback: strict("lo"),
		cilium:         sysctl(conf+ciliumInterface+"/rp_filter") >= 0,
		calico:         sysctl(conf+calicoInterface+"/rp_filter") >= 0,
	}
}

// sysctl returns the integer value of the file name under /proc/sys/net, or -1 if it cannot be
// read.
func sysctl(name string) int {
	text, err := os.ReadFile("/proc/sys/net/" + name)
	if err != nil {
		return -1
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return -1
	}
	return n
}
