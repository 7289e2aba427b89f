package preview

import "github.com/ccm-baremetal/ccm-baremetal/pkg/config"

// KeyState is how the preview accounts for a key of the configuration.
type KeyState int

const (
	// Evaluated means that check-config reports how an edit affects the IPs in use: as a changed
	// allocation, a move or a Finding.
	Evaluated KeyState = iota + 1

	// Harmless means that no edit can cut a client off. The key is only a name, applies only to new
	// allocations or Nodes, or sets the pace of something that happens anyway.
	Harmless

	// NotChecked means that some effect of an edit depends on state that the preview lacks, such as a
	// router's policy. check-config names the key.
	NotChecked
)

// A Key is a row of Keys.
type Key struct {
	State  KeyState
	edited func(Edit) bool // only for NotChecked; see unchecked.go
}

var (
	evaluated = Key{State: Evaluated}
	harmless  = Key{State: Harmless}
)

// Keys has a row for each key of the schema that contains no further keys. It must not be modified.
// TestPreviewAccountsForEveryKey in package inspect tests each row with an edit.
var Keys = map[string]Key{
	"apiVersion":    harmless,
	"kind":          harmless,
	"clusterName":   harmless,
	"placement":     evaluated,
	"drainOnCordon": evaluated,
	"excludeLabel":  evaluated,
	"dataPathCheck": global(func(c config.Config) any { return c.DataPathCheck }),
	"synCheck":      global(func(c config.Config) any { return c.SYNCheck }),

	"services.loadBalancerClass": evaluated,
	"services.handleUnclassed":   evaluated,
	"services.compatibility":     evaluated,
	"services.allowMassChange":   harmless,
	"services.reassignInterval":  harmless,

	"pools[].name":                     evaluated,
	"pools[].addresses":                evaluated,
	"pools[].hostParts":                evaluated,
	"pools[].subnet.interface":         evaluated,
	"pools[].subnet.within":            evaluated,
	"pools[].exclude":                  evaluated,
	"pools[].state":                    evaluated,
	"pools[].avoidBuggyIPs":            evaluated,
	"pools[].namespaces":               evaluated,
	"pools[].namespaceSelector":        evaluated,
	"pools[].serviceSelector":          evaluated,
	"pools[].enforceNamespaces":        evaluated,
	"pools[].reservations[].service":   evaluated,
	"pools[].reservations[].addresses": evaluated,
	"pools[].reservations[].hostParts": evaluated,
	"pools[].onMismatch":               evaluated,
	"pools[].egress":                   evaluated,
	"pools[].announcedByOthers":        evaluated,
	"pools[].priority":                 harmless,
	"pools[].autoAssign":               harmless,
	"pools[].order":                    harmless,
	"pools[].maxPerNamespace":          harmless,

	"advertisements[].name":            harmless,
	"advertisements[].pools":           evaluated,
	"advertisements[].serviceSelector": evaluated,
	"advertisements[].nodeSelector":    evaluated,
	"advertisements[].linger":          ofAdvertisements(linger),

	"advertisements[].layer2.interfaces":            evaluated,
	"advertisements[].layer2.gateways":              evaluated,
	"advertisements[].layer2.prefer[].nodeSelector": evaluated,
	"advertisements[].layer2.prefer[].weight":       evaluated,
	"advertisements[].layer2.gratuitousRefresh":     harmless,
	"advertisements[].layer2.conflictDetection":     ofAdvertisements(conflictDetection),

	"advertisements[].bgp.peers":               evaluated,
	"advertisements[].bgp.localPref":           ofRoutes(func(a config.BGPAdvertisement) any { return a.LocalPref }),
	"advertisements[].bgp.asPathPrepend":       ofRoutes(func(a config.BGPAdvertisement) any { return a.ASPathPrepend }),
	"advertisements[].bgp.communities":         ofRoutes(func(a config.BGPAdvertisement) any { return a.Communities }),
	"advertisements[].bgp.aggregationLength":   ofRoutes(func(a config.BGPAdvertisement) any { return a.AggregationLength }),
	"advertisements[].bgp.aggregationLengthV6": ofRoutes(func(a config.BGPAdvertisement) any { return a.AggregationLengthV6 }),

	"bgp.backend":          evaluated,
	"bgp.localASN":         evaluated,
	"bgp.communityAliases": {State: NotChecked}, // named as the communities that use the alias
	"bgp.routerID":         global(func(c config.Config) any { return c.BGP.RouterID }),
	"bgp.leavePause":       global(func(c config.Config) any { return c.BGP.LeavePause }),

	"bgp.peers[].name":                   harmless,
	"bgp.peers[].address":                evaluated,
	"bgp.peers[].interface":              evaluated,
	"bgp.peers[].vrf":                    evaluated,
	"bgp.peers[].asn":                    evaluated,
	"bgp.peers[].port":                   evaluated,
	"bgp.peers[].localASN":               evaluated,
	"bgp.peers[].sourceAddress":          evaluated,
	"bgp.peers[].keepaliveTime":          evaluated,
	"bgp.peers[].multihop":               evaluated,
	"bgp.peers[].ttlSecurity":            evaluated,
	"bgp.peers[].passwordSecret":         evaluated,
	"bgp.peers[].families":               evaluated,
	"bgp.peers[].passive":                evaluated,
	"bgp.peers[].bfdProfile":             evaluated,
	"bgp.peers[].nodeSelector":           evaluated,
	"bgp.peers[].routerID":               ofPeers(func(p config.Peer) any { return p.RouterID }),
	"bgp.peers[].holdTime":               ofPeers(func(p config.Peer) any { return p.HoldTime }),
	"bgp.peers[].connectTime":            ofFRRK8sPeers(func(p config.Peer) any { return p.ConnectTime }),
	"bgp.peers[].gracefulRestart":        ofPeers(func(p config.Peer) any { return p.GracefulRestart }),
	"bgp.peers[].disableGracefulRestart": ofPeers(func(p config.Peer) any { return p.DisableGracefulRestart }),

	"bgp.bfdProfiles[].name":             harmless,
	"bgp.bfdProfiles[].receiveInterval":  ofBFD(func(p config.BFDProfile) any { return p.ReceiveInterval }),
	"bgp.bfdProfiles[].transmitInterval": ofBFD(func(p config.BFDProfile) any { return p.TransmitInterval }),
	"bgp.bfdProfiles[].detectMultiplier": ofBFD(func(p config.BFDProfile) any { return p.DetectMultiplier }),
	"bgp.bfdProfiles[].echoMode":         ofBFD(func(p config.BFDProfile) any { return p.EchoMode }),
	"bgp.bfdProfiles[].echoInterval":     ofBFD(func(p config.BFDProfile) any { return p.EchoInterval }),
	"bgp.bfdProfiles[].passiveMode":      ofBFD(func(p config.BFDProfile) any { return p.PassiveMode }),
	"bgp.bfdProfiles[].minimumTTL":       ofBFD(func(p config.BFDProfile) any { return p.MinimumTTL }),

	"membership.port":      evaluated,
	"membership.advertise": global(func(c config.Config) any { return c.Membership.Advertise }),
	"membership.detection": global(func(c config.Config) any { return c.Membership.Detection }),
	"membership.settle":    global(func(c config.Config) any { return c.Membership.Settle }),
	"membership.standIn":   global(func(c config.Config) any { return c.Membership.StandIn }),
	"membership.quorum":    global(func(c config.Config) any { return c.Membership.Quorum }),

	"datapath.markBit":          global(func(c config.Config) any { return c.Datapath.MarkBit }),
	"datapath.avoidDeadNodes":   global(func(c config.Config) any { return c.Datapath.AvoidDeadNodes }),
	"datapath.egressExcept":     ofEgress(func(d config.Datapath) any { return d.EgressExcept }),
	"datapath.egressInterfaces": ofEgress(func(d config.Datapath) any { return d.EgressInterfaces }),

	"nodes.excludeAddresses":  global(func(c config.Config) any { return c.Nodes.Exclude }),
	"nodes.source":            global(func(c config.Config) any { return c.Nodes.Source }),
	"nodes.internalCIDRs":     global(func(c config.Config) any { return c.Nodes.InternalCIDRs }),
	"nodes.externalCIDRs":     global(func(c config.Config) any { return c.Nodes.ExternalCIDRs }),
	"nodes.initializeForeign": global(func(c config.Config) any { return c.Nodes.InitializeForeign }),
	"nodes.deleteGone":        global(func(c config.Config) any { return c.Nodes.DeleteGone }),
	"nodes.goneAfter":         global(func(c config.Config) any { return c.Nodes.GoneAfter }),
	"nodes.goneSightings":     global(func(c config.Config) any { return c.Nodes.GoneSightings }),
	"nodes.offAfter":          global(func(c config.Config) any { return c.Nodes.OffAfter }),
	"nodes.deadAfter":         global(func(c config.Config) any { return c.Nodes.DeadAfter }),
	"nodes.markPodsOf":        global(func(c config.Config) any { return c.Nodes.MarkPodsOf }),

	"nodes.inventory[].name":           evaluated,
	"nodes.inventory[].selector":       evaluated,
	"nodes.inventory[].zone":           evaluated,
	"nodes.inventory[].region":         evaluated,
	"nodes.inventory[].instanceType":   evaluated,
	"nodes.inventory[].labels":         evaluated,
	"nodes.inventory[].providerID":     harmless,
	"nodes.inventory[].addresses":      ofNodes(NodeEdit.setsAddresses),
	"nodes.inventory[].decommissioned": ofNodes(NodeEdit.decommissions),

	"nodes.metal3.kubeconfigSecret":      ofMetal3(func(m config.Metal3) any { return m.KubeconfigSecret }),
	"nodes.metal3.namespace":             ofMetal3(func(m config.Metal3) any { return m.Namespace }),
	"nodes.metal3.zoneLabel":             ofMetal3(func(m config.Metal3) any { return m.ZoneLabel }),
	"nodes.metal3.regionLabel":           ofMetal3(func(m config.Metal3) any { return m.RegionLabel }),
	"nodes.metal3.instanceTypeLabel":     ofMetal3(func(m config.Metal3) any { return m.InstanceTypeLabel }),
	"nodes.metal3.labels":                ofMetal3(func(m config.Metal3) any { return m.Labels }),
	"nodes.metal3.hostAddresses":         ofMetal3(func(m config.Metal3) any { return m.HostAddresses }),
	"nodes.metal3.matchHostNames":        ofMetal3(func(m config.Metal3) any { return m.MatchHostNames }),
	"nodes.metal3.initializeWithoutHost": ofMetal3(func(m config.Metal3) any { return m.InitializeWithoutHost }),
	"nodes.metal3.onMissingHost":         ofMetal3(func(m config.Metal3) any { return m.OnMissingHost }),
}
