// Package diagnose checks a cluster for problems that keep addresses from being
// announced, or will. It is pure: the caller gathers the facts. A check whose facts
// are missing says Unknown, and how to find out.
package diagnose

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Verdict is the outcome of a check. Changing a value is an API change.
type Verdict string

// The verdicts.
const (
	OK      Verdict = "ok"
	Warn    Verdict = "warn"    // it works, and may not be meant
	Fail    Verdict = "fail"    // something does not work because of it
	Unknown Verdict = "unknown" // it cannot be seen from here
)

// Check is one thing that was looked at. The names in it are those of the JSON
// output; changing one is an API change.
type Check struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`
	Do      string  `json:"do"` // empty: nothing
}

// Known is a fact, or the reason why it is not known.
type Known[T any] struct {
	Value T
	Why   string // it is not known; empty: it is
}

// Facts is what is known of a cluster. Lists are sorted by name.
type Facts struct {
	Namespace  string // of the installation
	Absent     bool   // nothing of ours is installed there
	Nodes      Known[[]Node]
	Controller Known[Lease]
	Deployment Known[Deployment]
	Announcers Known[DaemonSet]
	Config     Known[Configuration]
	Proxy      Known[Proxy]
	Pods       Known[[]Pod]
	Views      []View
	Denied     Known[[]Right]       // of our accounts, that the roles should give
	Policies   Known[[]Policy]      // for the rights that they have
	Clock      Known[time.Duration] // of the API server, ahead of ours
	Cilium     Known[Cilium]

	// Conflicts are those that the conditions of Services report, by address.
	Conflicts Known[map[netip.Addr]string]

	Fleet     Known[Fleet]
	Versions  Versions
	Sticky    []string // Services with sessionAffinity: ClientIP that are advertised to routers
	Elsewhere []string // the namespaces that have an installation, if Absent

	SessionOutage SessionOutage

	Traces Known[[]Trace] // of a sample of addresses

	DeadNodes []DeadNode
	Marking   Known[Marking]

	ControlPlane ControlPlane
	Metal3       Metal3
}

// Node is a Node and what tells of its clock.
type Node struct {
	Name    string
	Ready   bool
	Windows bool
	Drained bool    // it has the drain annotation
	Exclude *string // the value of the exclude label; nil: it is not there

	// Heartbeat is how long ago the node's Lease was renewed by the node's own
	// clock, against the clock of the API server; negative: in the future.
	Heartbeat Known[time.Duration]
}

// Lease is who leads, and for how long he has been silent.
type Lease struct {
	Holder string // empty: nobody
	Age    time.Duration
	For    time.Duration // how long it lasts
	Node   string        // of the holder; empty: not known
}

// Deployment is how the controllers are to run.
type Deployment struct {
	ObserveOnly bool // they write nothing, and none leads
}

// DaemonSet counts the pods of the announcer.
type DaemonSet struct {
	Wanted, Ready int
	ObserveOnly   bool // they are to announce nothing
	Missing       bool // there is no DaemonSet
}

// Configuration is the document that the user wrote and the one in force.
type Configuration struct {
	User, Accepted string // hashes; empty: there is none
	Faults         string // of the user's, empty: none
	IgnoreExclude  bool   // what is in force ignores the exclude label
	Peers          []Peer // of the one in force
	OnlyOthers     bool   // others announce all its pools

	OtherKeys        []string // of a user's ConfigMap that lacks ours; nil: it has it, or is not there
	Ignored          []string // the keys of the one in force that this release does not know
	SameText         bool     // the user's is the one in force
	MassChange       bool     // the user's was refused as one
	AllowsMassChange bool     // the one in force does
}

// Proxy is what kube-proxy is configured to do.
type Proxy struct {
	Mode      string
	StrictARP bool
}

// Pod is a Pod on a node, as far as it may be in our way.
type Pod struct {
	Name        string // namespace/name
	Node        string
	HostNetwork bool
	Ports       []int // on the host
	Images      []string
	Ours        bool
}

// View is what the announcer on a node says.
type View struct {
	Node    string
	Why     string            // it could not be asked; empty: it was
	Members []string          // that it sees, itself included
	Config  map[string]string // hash by member; empty: not told
	Version string            // of its build; empty: not told
	Aside   []string          // links that it announces on without a default route

	NeedsRestart []string // the changes that it applies only after a restart
	Missing      []string // the Nodes that make it a minority; empty if it is none

	StandsInFor []string // the owners that it answers for
	NoEcho      []string // the members that answer none of its echo requests

	// HeldLong are those of StandsInFor that have been away for over LongStandIn. WereHeldLong
	// have lately lost their addresses at the end of so long a stand-in.
	HeldLong, WereHeldLong []string

	Unheard, NoStandIn []string // its links with that finding, each as NODE (LINK)

	// Unaddressed has its links without an IPv4 address, and whether each drops all IPv4.
	Unaddressed map[string]bool
	Detours     []string // links that it announces on while its default route is elsewhere

	Detection      config.Detection // in its configuration; empty: not known
	Silence        time.Duration    // that it asks for because of its bond
	VirtualMachine bool

	// ReversePath is the rp_filter that counts for each of its links that may
	// carry announcements; a link that is missing is not known.
	ReversePath map[string]int
	MTU         int  // of the link with the Node's address, in bytes; 0: not known
	ObserveOnly bool // it announces nothing
	Announces   bool // it answers for an address, or has told a router of one
	Advertises  bool // it has told a router of one
	Sessions    []Session
	Conflicts   map[netip.Addr]string // who else claims its addresses

	Datapath Datapath

	// OutsideSubnets has a sentence for each pool with addresses in no member's subnet, and
	// then one that names the subnets.
	OutsideSubnets Known[[]string]
}

// Session is what an announcer says of its session with a router.
type Session struct {
	Peer string
	Down bool   // routes are not advertised, and should be
	Why  string // it is down, or families are left out; empty: nothing is wrong

	BFDDown bool // it is up, and its BFD is not
}

// Run makes all checks, in the order in which they are worth reading.
func Run(f Facts) []Check {
	if f.Absent {
		return append([]Check{absent(f), exclude(f), proxy(f), ports(f), others(f), clocks(f)}, controlPlane(f)...)
	}
	if f.leftOut() {
		return withoutAnnouncers(f)
	}
	// That a node in trouble cannot be asked is no finding of each check.
	if asked := slices.DeleteFunc(slices.Clone(f.Views), func(v View) bool { return v.Why != "" && f.Fleet.Value.explains(v.Node) }); len(asked) > 0 {
		f.Views = asked
	}
	return slices.Concat(nodes(f), []Check{
		controller(f), announcers(f), configuration(f), exclude(f), gossip(f), machines(f), detection(f), marking(f), sameConfig(f),
		proxy(f), ports(f), rights(f), policies(f), others(f), clocks(f), reversePath(f), mtu(f), subnets(f), routers(f), holdTimes(f), conflicts(f),
		clients(f.Traces),
	}, replies(f), routedPaths(f), longStandIns(f), upkeep(f), affinity(f), datapath(f), deadNodeCost(f), cilium(f), metal3(f), controlPlane(f))
}

// Worst returns the gravest verdict: Fail, then Warn, then Unknown.
func Worst(checks []Check) Verdict {
	worst := OK
	rank := map[Verdict]int{OK: 0, Unknown: 1, Warn: 2, Fail: 3}
	for _, c := range checks {
		if rank[c.Verdict] > rank[worst] {
			worst = c.Verdict
		}
	}
	return worst
}

// Installed makes the checks of what is installed: the controller, the
// announcers, and the configuration. Nodes in trouble come first. It adds what upkeep
// is due, the address of the control plane, and what Run would find to keep addresses dark.
func Installed(f Facts) []Check {
	if f.Absent {
		return append([]Check{absent(f)}, controlPlane(f)...)
	}
	if f.leftOut() {
		return slices.Concat([]Check{controller(f), announcers(f), configuration(f)}, metal3(f), controlPlane(f))
	}
	checks := slices.Concat(nodes(f), []Check{controller(f), announcers(f), configuration(f)}, sessionOutage(f), upkeep(f), deadNodes(f))
	one := f // status asks one announcer, and doctor all
	one.Views = []View{f.Fleet.Value.View}
	for _, c := range append([]Check{conflicts(f), exclude(f), proxy(f)}, datapath(one)...) {
		if c.Verdict == Fail {
			checks = append(checks, c)
		}
	}
	if c := subnets(one); c.Verdict == Warn {
		checks = append(checks, c)
	}
	checks = append(checks, metal3(f)...)
	return append(checks, controlPlane(f)...)
}

// absent says that there is nothing to look at yet.
func absent(f Facts) Check {
	if len(f.Elsewhere) > 0 {
		return Check{"installation", Warn, "not installed in namespace " + f.Namespace + ", but in " + printable.And(f.Elsewhere), "add --install-namespace " + f.Elsewhere[0]}
	}
	return Check{"installation", Warn, "not installed in namespace " + f.Namespace, "if it is in another one: --install-namespace"}
}
