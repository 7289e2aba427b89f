// Package diagnose finds what keeps addresses from working, or will. A model.Cluster goes in, and
// findings of type Check come out: a verdict, what was seen, and what to do. It is pure. All
// commands show the same findings, each in its own way.
//
// Read diagnose.go first. Its table checks gives the order of all checks, and says which of them
// doctor and status show. A check is left out when an earlier one has named its cause. A check
// whose facts could not be read says Unknown, and how to find out.
//
// A finding names a cause only if a fact shows it. For a port that fails, that is a comparison of
// nodes and pods: see package locate. Otherwise the finding says what is possible, and which command tells
// more: see undecided.
//
// # Adding a check to doctor
//
//  1. Write a function from facts to Check, or to []Check if it may have nothing to say.
//     holdTimes in holdtime.go is a short example. A check that fails must say what to do.
//  2. Add a row to the table checks. A check of a single Service or address goes into
//     serviceChecks or addressChecks in service.go instead.
//  3. If it needs a new fact of the API server, add a field to model.Cluster and read it in
//     package gather. A fact that only a node knows goes into debugapi.Plan and debugapi.Summary.
//  4. Add a scenario to TestChecks, and a line to the help text in package doctor. Then run make
//     update, which rewrites the reference and the golden files.
package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// Verdict is the outcome of a check. Changing a value is an API change.
type Verdict string

// The verdicts.
const (
	OK      Verdict = "ok"
	Warn    Verdict = "warn"    // it works, but may not be intended
	Fail    Verdict = "fail"    // something is broken
	Unknown Verdict = "unknown" // the plugin cannot determine it
)

// Check is a finding: the name of a check, its verdict, the observation (Seen) and the advice (Do).
// Changing a JSON key is an API change.
type Check struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`
	Do      string  `json:"do"` // may be empty; like Seen, it may have several lines
}

// Overall returns the worst verdict of a cluster's findings. It ignores bgp-paths, which is Unknown
// in every cluster that uses BGP, whatever the user does.
func Overall(checks []Check) Verdict {
	return Worst(slices.DeleteFunc(slices.Clone(checks), func(c Check) bool { return c.Name == pathsCheck }))
}

// Worst returns the most severe verdict of checks, in the order Fail, Warn, Unknown, OK. It returns
// OK if there are none.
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

// A check inspects the cluster and returns zero or more findings.
type check func(facts) []Check

// checks lists all cluster-wide checks in display order, causes before symptoms. A row is skipped
// if its precondition is false, because an earlier row has then reported the cause.
var checks = []struct {
	when   func(facts) bool
	doctor check // doctor shows every row
	status check // nil: status does not show the row
}{
	{facts.absent, one(beforeInstallation), one(installation)},
	{always, sharedInternalIPs, sharedInternalIPs},
	{facts.announcersCanRun, nodes, nodes},
	{facts.announcersCanRun, ofAllNodes(hosts), harmfulSettings},
	{facts.installed, ownPods, ownPods},
	{facts.controllerCanRun, one(controller), one(controller)},
	{facts.announcersNotBlocked, one(announcers), one(announcers)},
	{facts.installed, configuration, configuration},
	{facts.controllerCanRun, uninitialized, uninitialized},
	{facts.installed, hostParts, hostParts},
	{facts.installed, poolAddresses, poolAddresses},
	{facts.announcersWanted, one(excludeLabel), failures(one(excludeLabel))},
	{facts.announcersCanRun, one(gossip), oneSidedGossip},
	{facts.announcersCanRun, fullConntrack, fullConntrack},
	{facts.announcersCanRun, forwardingFaults, forwardingFaults},
	{facts.announcersCanRun, exitedProxies, exitedProxies},
	{facts.announcersCanRun, ofAllNodes(machines), nil},
	{facts.announcersCanRun, ofAllNodes(detection), nil},
	{facts.announcersCanRun, one(marking), deadNodes},
	{facts.announcersCanRun, ofAllNodes(sameConfiguration), otherConfigurations},
	{facts.announcersWanted, one(kubeProxy), failures(one(kubeProxy))},
	{always, podRange, nil},
	{facts.announcersWanted, one(ports), nil},
	{facts.installed, one(rbac), nil},
	{facts.installed, one(policies), nil},
	{facts.announcersWanted, one(otherProducts), nil},
	{always, leftoversOfServiceLB, nil},
	{facts.announcersWanted, one(clocks), nil},
	{facts.announcersCanRun, one(reversePath), nil},
	{facts.announcersCanRun, one(mtu), nil},
	{facts.announcersCanRun, neighbours, nil},
	{facts.announcersCanRun, one(subnets), warnings(one(subnets))},
	{facts.announcersCanRun, one(bgpSessions), sessionOutage},
	{facts.announcersCanRun, one(holdTimes), nil},
	{facts.announcersCanRun, refusedReconnects, nil},
	{facts.announcersCanRun, ofAllNodes(conflicts), failures(one(conflicts))},
	{facts.installed, servicesWithCauses, nil},
	{facts.announcersCanRun, one(clients), nil},
	{facts.announcersCanRun, replies, nil},
	{facts.announcersCanRun, routedPaths, nil},
	{facts.announcersCanRun, longStandIns, nil},
	{facts.announcersCanRun, versions, versions},
	{facts.announcersCanRun, drained, drained},
	{facts.announcersCanRun, spread, spread},
	{facts.announcersCanRun, affinity, nil},
	{facts.announcersCanRun, datapath, failures(datapath)},
	{facts.announcersCanRun, deadNodeCost, nil},
	{facts.announcersCanRun, ingressBackends, nil},
	{facts.announcersCanRun, cilium, nil},
	{facts.controllerCanRun, metal3, metal3},
	{always, controlPlane, controlPlane},
	{facts.announcersCanRun, pastForwardingFaults, pastForwardingFaults},
}

func always(facts) bool { return true }

// one adapts a function that returns exactly one finding to the type check.
func one(find func(facts) Check) check {
	return func(f facts) []Check { return []Check{find(f)} }
}

// ofAllNodes adapts a function that needs data from every announcer to the type check. It changes
// an OK verdict to Unknown if an announcer could not be queried.
func ofAllNodes(find func(facts) Check) check {
	return one(func(f facts) Check {
		c := find(f)
		switch {
		case c.Verdict != OK:
		case len(f.summaries) == 0:
			return unknown(c.Name, noAnnouncer, "")
		case len(f.unread) > 0:
			return unknown(c.Name, "not asked: "+list(f.unread)+"; of the others: "+c.Seen, "")
		}
		return c
	})
}

// failures wraps c so that it returns only findings with the verdict Fail, and none if
// ccm-baremetal is not installed.
func failures(c check) check {
	return func(f facts) []Check {
		return slices.DeleteFunc(c(f), func(c Check) bool { return c.Verdict != Fail || f.absent() })
	}
}

// warnings wraps c so that it returns only findings with the verdict Warn.
func warnings(c check) check {
	return func(f facts) []Check {
		return slices.DeleteFunc(c(f), func(c Check) bool { return c.Verdict != Warn })
	}
}

// Doctor runs all checks. The first finding that is not OK is the most likely root cause.
func Doctor(c *model.Cluster) (found []Check) {
	f := factsOf(c)
	for _, row := range checks {
		if row.when(f) {
			found = append(found, row.doctor(f)...)
		}
	}
	return configurationFirst(found)
}

// Status runs the subset of checks that the status command shows, and evaluates all Services.
func Status(c *model.Cluster) Report {
	f := factsOf(c)
	var found []Check
	for _, row := range checks {
		if row.status != nil && row.when(f) {
			found = append(found, row.status(f)...)
		}
	}
	return newReport(f, configurationFirst(found))
}

// configurationFirst moves a failed configuration check to the front, because nothing becomes ready
// without a configuration. It keeps the order if nodes or our own pods have a problem.
func configurationFirst(found []Check) []Check {
	i := slices.IndexFunc(found, func(c Check) bool { return c.Name == configurationCheck && c.Verdict == Fail })
	moreUrgent := slices.ContainsFunc(found, func(c Check) bool {
		return (c.Name == NodesCheck || c.Name == PodsCheck) && (c.Verdict == Warn || c.Verdict == Fail)
	})
	if i < 0 || moreUrgent {
		return found
	}
	return slices.Concat(found[i:i+1], found[:i], found[i+1:])
}
