package daemon

import (
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrcluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrhost"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// layer2Speaker responds to ARP and NDP, and reports its counters and address conflicts.
type layer2Speaker interface {
	announcer.Speaker
	Stats() l2.Stats
	Conflicts() []l2.Conflict
	Withheld() []l2.Withheld
	Close()
}

// newSpeakers creates the layer 2 speaker and the BGP backends. In a dry run it returns
// implementations that only log.
func newSpeakers(o Options, h Host, cluster *kube.Watcher, notify func()) (layer2Speaker, routers) {
	api, log := h.API, o.Log
	if o.ObserveOnly {
		silent := routers{}
		for _, name := range []config.Backend{config.Embedded, config.FRR, config.FRRK8s} {
			silent[name] = &dryRunRouter{log: log}
		}
		return &dryRunSpeaker{log: log}, silent
	}
	nodeOf := (&neighbourCache{nodes: cluster.Contacts, list: h.Neighbours}).node
	shutdown := shutdownCheck{node: cluster.OwnNode, kubelet: cluster.Kubelet, dial: h.probeDial(), log: log}
	presumed := &proxies{host: h, cluster: cluster}
	speaker := l2.New(l2.Options{
		Node: o.Node, Log: log, Notify: notify, Sockets: h.Sockets,
		NodeOf: nodeOf, MayProxy: presumed.has, ProxyControls: presumed.controls,
	})
	return speaker, routers{
		config.Embedded: bgp.New(bgp.Options{
			Node: o.Node, Password: secrets{api, o.Namespace}.password, Dial: h.DialBGP, NodeStays: shutdown.nodeStays, Log: log,
			Refusals: refusalFiles{o.stateFilePath(), log},
		}),
		config.FRR: frrhost.New(frrhost.Options{Node: o.Node, Dir: o.FRRDir, Password: secrets{api, o.Namespace}.password, Log: log}),
		config.FRRK8s: frrcluster.New(frrcluster.Options{
			Node: o.Node, Namespace: o.FRRK8sNamespace, API: clusterAPI{api.Raw()}, Log: log,
		}),
	}
}
