// Package diagnose finds the problems that keep Service IPs from working, now or after a failover.
// It turns a model.Cluster into findings, which all of the plugin's commands share. It is pure.
//
// Checks are grouped by their subject:
//
//   - This package checks the cluster as a whole, for doctor and status. Start with the table checks.
//   - Package servicecheck checks a single Service, or one of its IPs.
//   - Package probecheck evaluates connection probes.
//
// All of them read an observed.State, return finding.Finding values, and share package advice.
//
// A check whose input could not be read returns Unknown, and how to find out. A finding states a
// cause only if there is evidence for it. Otherwise it lists the possible causes, and a command that
// distinguishes them: see advice.UnknownCause.
//
// # Adding a check to doctor
//
//  1. In the file for its subject, write a function from observed.State to a Finding, or to a slice
//     if it may have nothing to report. fullConntrack is a short example. A failure must have advice.
//  2. Add a row to the table checks.
//  3. If it needs more data from the API server, add a field to model.Cluster and read it in
//     package gather. Data that only a node has goes into debugapi.Plan and debugapi.Summary.
//  4. Add a scenario to TestChecks, and a line to the help text in package doctor. Then run make
//     update, which rewrites the reference and the golden files.
package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// Overall returns the worst verdict of a cluster's findings. It ignores bgp-paths, which is Unknown
// in every cluster that uses BGP, whatever the user does.
func Overall(checks []finding.Finding) finding.Verdict {
	return finding.Worst(slices.DeleteFunc(slices.Clone(checks), func(c finding.Finding) bool { return c.Name == pathsCheck }))
}

// A check inspects the cluster and returns zero or more findings.
type check func(observed.State) []finding.Finding

// checks lists all cluster-wide checks in display order, causes before symptoms. A row is skipped
// if its precondition is false, because an earlier row has then reported the cause.
var checks = []struct {
	when   func(observed.State) bool
	doctor check // doctor shows every row
	status check // nil: status does not show the row
}{
	{observed.State.Absent, one(beforeInstallation), one(installation)},
	{always, sharedInternalIPs, sharedInternalIPs},
	{observed.State.AnnouncersCanRun, nodes, nodes},
	{observed.State.AnnouncersCanRun, ofAllNodes(hosts), harmfulSettings},
	{observed.State.Installed, ownPods, ownPods},
	{observed.State.ControllerCanRun, one(controller), one(controller)},
	{observed.State.AnnouncersNotBlocked, one(announcers), one(announcers)},
	{observed.State.Installed, configuration, configuration},
	{observed.State.ControllerCanRun, uninitialized, uninitialized},
	{observed.State.Installed, hostParts, hostParts},
	{observed.State.Installed, poolAddresses, poolAddresses},
	{observed.State.AnnouncersWanted, one(excludeLabel), failures(one(excludeLabel))},
	{observed.State.AnnouncersCanRun, one(gossip), oneSidedGossip},
	{observed.State.AnnouncersCanRun, fullConntrack, fullConntrack},
	{observed.State.AnnouncersCanRun, forwardingFaults, forwardingFaults},
	{observed.State.AnnouncersCanRun, exitedProxies, exitedProxies},
	{observed.State.AnnouncersCanRun, ofAllNodes(machines), nil},
	{observed.State.AnnouncersCanRun, ofAllNodes(detection), nil},
	{observed.State.AnnouncersCanRun, one(marking), deadNodes},
	{observed.State.AnnouncersCanRun, ofAllNodes(sameConfiguration), otherConfigurations},
	{observed.State.AnnouncersWanted, one(kubeProxy), failures(one(kubeProxy))},
	{always, podRange, nil},
	{observed.State.AnnouncersWanted, one(ports), nil},
	{observed.State.Installed, one(rbac), nil},
	{observed.State.Installed, one(policies), nil},
	{observed.State.AnnouncersWanted, one(otherProducts), nil},
	{always, leftoversOfServiceLB, nil},
	{observed.State.AnnouncersWanted, one(clocks), nil},
	{observed.State.AnnouncersCanRun, one(reversePath), nil},
	{observed.State.AnnouncersCanRun, one(mtu), nil},
	{observed.State.AnnouncersCanRun, neighbours, nil},
	{observed.State.AnnouncersCanRun, one(subnets), warnings(one(subnets))},
	{observed.State.AnnouncersCanRun, one(bgpSessions), urgentSessions},
	{observed.State.AnnouncersCanRun, one(holdTimes), nil},
	{observed.State.AnnouncersCanRun, refusedReconnects, nil},
	{observed.State.AnnouncersCanRun, ofAllNodes(conflicts), failures(one(conflicts))},
	{observed.State.Installed, servicesWithCauses, nil},
	{observed.State.Installed, sourceRanges, nil},
	{observed.State.AnnouncersCanRun, one(probecheck.Clients), nil},
	{observed.State.AnnouncersCanRun, replies, nil},
	{observed.State.AnnouncersCanRun, routedPaths, nil},
	{observed.State.AnnouncersCanRun, longStandIns, nil},
	{observed.State.AnnouncersCanRun, versions, versions},
	{observed.State.AnnouncersCanRun, drained, drained},
	{observed.State.AnnouncersCanRun, spread, spread},
	{observed.State.AnnouncersCanRun, affinity, nil},
	{observed.State.AnnouncersCanRun, datapath, failures(datapath)},
	{observed.State.AnnouncersCanRun, deadNodeCost, nil},
	{observed.State.AnnouncersCanRun, synRetries, nil},
	{observed.State.AnnouncersCanRun, cilium, nil},
	{observed.State.Installed, providerIDs, nil},
	{observed.State.ControllerCanRun, metal3, metal3},
	{always, controlPlane, controlPlane},
	{observed.State.Installed, coldStart, nil},
	{observed.State.AnnouncersCanRun, pastForwardingFaults, pastForwardingFaults},
}

func always(observed.State) bool { return true }

// one adapts a function that returns exactly one finding to the type check.
func one(find func(observed.State) finding.Finding) check {
	return func(obs observed.State) []finding.Finding { return []finding.Finding{find(obs)} }
}

// ofAllNodes adapts a function that needs data from every announcer to the type check. It changes
// an OK verdict to Unknown if an announcer could not be queried.
func ofAllNodes(find func(observed.State) finding.Finding) check {
	return one(func(obs observed.State) finding.Finding {
		c := find(obs)
		switch {
		case c.Verdict != finding.OK:
		case len(obs.Summaries) == 0:
			return finding.Inconclusive(c.Name, finding.NoAnnouncer, "")
		case len(obs.Unread) > 0:
			return finding.Inconclusive(c.Name, "not queried: "+finding.List(obs.Unread)+"; on the other nodes: "+c.Seen, "")
		}
		return c
	})
}

// failures wraps c so that it returns only findings with the verdict Fail, and none if
// ccm-baremetal is not installed.
func failures(c check) check {
	return func(obs observed.State) []finding.Finding {
		return slices.DeleteFunc(c(obs), func(c finding.Finding) bool { return c.Verdict != finding.Fail || obs.Absent() })
	}
}

// warnings wraps c so that it returns only findings with the verdict Warn.
func warnings(c check) check {
	return func(obs observed.State) []finding.Finding {
		return slices.DeleteFunc(c(obs), func(c finding.Finding) bool { return c.Verdict != finding.Warn })
	}
}

// Doctor runs all checks. The first finding that is not OK is the most likely root cause.
func Doctor(c *model.Cluster) (found []finding.Finding) {
	obs := observed.New(c)
	for _, row := range checks {
		if row.when(obs) {
			found = append(found, row.doctor(obs)...)
		}
	}
	return configurationFirst(found)
}

// Status runs the subset of checks that the status command shows, and evaluates all Services.
func Status(c *model.Cluster) Report {
	obs := observed.New(c)
	var found []finding.Finding
	for _, row := range checks {
		if row.status != nil && row.when(obs) {
			found = append(found, row.status(obs)...)
		}
	}
	return newReport(obs, configurationFirst(found))
}

// configurationFirst moves a failed configuration check to the front, because nothing becomes ready
// without a configuration. It keeps the order if nodes or our own pods have a problem.
func configurationFirst(found []finding.Finding) []finding.Finding {
	i := slices.IndexFunc(found, func(c finding.Finding) bool { return c.Name == configurationCheck && c.Verdict == finding.Fail })
	moreUrgent := slices.ContainsFunc(found, func(c finding.Finding) bool {
		return (c.Name == NodesCheck || c.Name == PodsCheck) && (c.Verdict == finding.Warn || c.Verdict == finding.Fail)
	})
	if i < 0 || moreUrgent {
		return found
	}
	return slices.Concat(found[i:i+1], found[:i], found[i+1:])
}
