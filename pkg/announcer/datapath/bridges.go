package datapath

import (
	"slices"
	"sync"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A filtering bridge passes its frames through the prerouting hook before they arrive on the bridge's own
// interface. The rules then run ahead of the eBPF programs there, and see connections that conntrack
// does not know although this node has them.

// bridgeFilters are the settings with which br_netfilter filters a family: a sysctl for all bridges, and
// an option of each bridge.
var bridgeFilters = map[config.Family]struct {
	sysctl string
	option uint16
}{
	config.IPv4: {"bridge/bridge-nf-call-iptables", unix.IFLA_BR_NF_CALL_IPTABLES},
	config.IPv6: {"bridge/bridge-nf-call-ip6tables", unix.IFLA_BR_NF_CALL_IP6TABLES},
}

// filteringBridges returns the filtering bridges among the named interfaces, for each family that has any.
func filteringBridges(names []string) (map[config.Family][]string, error) {
	readOnce := sync.OnceValues(readBridges)
	out := map[config.Family][]string{}
	for family, settings := range bridgeFilters {
		forAll := sysctl(settings.sysctl)
		if forAll < 0 { // without br_netfilter, the interfaces need not be read
			continue
		}
		bridges, err := readOnce()
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			options, isBridge := bridges[name]
			if isBridge && (forAll > 0 || slices.Equal(attribute(options, settings.option), []byte{1})) {
				out[family] = append(out[family], name)
			}
		}
	}
	return out, nil
}

// bridgeResets returns why this node relays nothing on a filtering bridge, if that is so. It ignores a bridge
// that has neither the Node's address nor a default route, which usually leads to no clients.
func (k *Kernel) bridgeResets() []debugapi.ResetCause {
	bridges := slices.Concat(k.host.blindBridges[config.IPv4], k.host.blindBridges[config.IPv6])
	bridges = slices.DeleteFunc(bridges, func(name string) bool { return name != k.want.RelayLink && !slices.Contains(k.want.DefaultLinks, name) })
	if len(bridges) == 0 || !k.want.Lingers || k.host.cilium && k.program.runs {
		return nil
	}
	remedy := "if nothing needs br_netfilter, set net.bridge.bridge-nf-call-iptables and bridge-nf-call-ip6tables to 0"
	if k.host.cilium {
		remedy = "let the eBPF program run; see docs/datapath.md#with-cilium"
	}
	return []debugapi.ResetCause{{Cause: "br_netfilter filters the bridge " + bridges[0] + ", so no draining connection is relayed there", Remedy: remedy}}
}

// readBridges returns the encoded options of each bridge, by name. The library does not decode the
// options of br_netfilter.
func readBridges() (map[string][]byte, error) {
	onlyBridges := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	onlyBridges.AddRtAttr(unix.IFLA_INFO_KIND, nl.ZeroTerminated("bridge"))
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	request.AddData(onlyBridges)
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil {
		return nil, err
	}
	bridges := map[string][]byte{}
	for _, m := range messages {
		link := m[unix.SizeofIfInfomsg:]
		info := attribute(link, unix.IFLA_LINKINFO)
		if unix.ByteSliceToString(attribute(info, unix.IFLA_INFO_KIND)) == "bridge" { // without that module, the kernel lists all interfaces
			bridges[unix.ByteSliceToString(attribute(link, unix.IFLA_IFNAME))] = attribute(info, unix.IFLA_INFO_DATA)
		}
	}
	return bridges, nil
}
