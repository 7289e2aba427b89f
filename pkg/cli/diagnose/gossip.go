package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const gossipCheck = "gossip"

// gossip checks that every announcer receives gossip from every other, and that none is in a
// minority.
func gossip(obs observed.State) finding.Finding {
	const name = gossipCheck
	if obs.Reports.Err != nil {
		return finding.Inconclusive(name, finding.NoAnnouncer, "")
	}
	staying := withoutExiting(obs.Summaries)
	if gaps := gossipGaps(staying); len(gaps) > 0 {
		return finding.Failure(name, finding.Lines(gaps), gossipRemedy(obs))
	}
	if len(obs.Unread) > 0 {
		why := obs.Reports.Unread[obs.Unread[0]]
		if len(obs.Unread) > 1 {
			why = obs.Unread[0] + ": " + why
		}
		return finding.Inconclusive(name, describeGossip(obs.Summaries)+"; not queried: "+finding.List(obs.Unread)+" ("+why+")", "")
	}
	unexplained := func(node string) bool { return !obs.Problems.Explains(node) }
	for _, s := range staying {
		if slices.ContainsFunc(s.Outnumbered, unexplained) {
			return finding.Warning(name, s.Node+" is in a minority without announcers on "+finding.List(s.Outnumbered), "run the DaemonSet there, or leave those Nodes out of the advertisements' nodeSelector")
		}
	}
	return finding.Pass(name, describeGossip(obs.Summaries))
}

// oneSidedGossip warns about announcers that miss each other's gossip although the nodes check
// reports no problem with them. It is only a warning, because the announcer whose plan was read
// sees all of them, so clients may well be served.
func oneSidedGossip(obs observed.State) []finding.Finding {
	explained := func(s debugapi.Summary) bool { return obs.Problems.Explains(s.Node) }
	gaps := gossipGaps(slices.DeleteFunc(withoutExiting(obs.Summaries), explained))
	if len(gaps) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(gossipCheck, finding.Lines(gaps), "that is normal while an announcer starts; otherwise "+gossipRemedy(obs))}
}

// withoutExiting returns a copy of summaries without the announcers that are exiting. Their debug port
// still responds when the others have stopped counting them.
func withoutExiting(summaries []debugapi.Summary) []debugapi.Summary {
	return slices.DeleteFunc(slices.Clone(summaries), debugapi.Summary.Exiting)
}

// gossipGaps returns a sentence for each announcer in summaries that receives no gossip from some
// of the others.
func gossipGaps(summaries []debugapi.Summary) (gaps []string) {
	for _, s := range summaries {
		var missed []string
		for i := range summaries {
			if other := summaries[i].Node; !s.Hears.Has(other) {
				missed = append(missed, other)
			}
		}
		if len(missed) > 0 {
			gaps = append(gaps, s.Node+" does not see "+output.ShortList(missed))
		}
	}
	return gaps
}

func gossipRemedy(obs observed.State) string {
	open := fmt.Sprintf("open port %d between all nodes, TCP and UDP; the announcers log any packets that they refuse", obs.Reports.Snapshot.Config.Membership.Port)
	return cmp.Or(obs.Problems.Remedy(), open)
}

// describeGossip counts the announcers between which gossipGaps has found no gap.
func describeGossip(summaries []debugapi.Summary) string {
	staying := len(withoutExiting(summaries))
	text := output.Count(staying, "announcer answers", "announcers see each other")
	switch exiting := len(summaries) - staying; {
	case exiting == 0:
		return text
	case staying == 0:
		return output.Count(exiting, "announcer is exiting", "announcers are exiting")
	default:
		return text + "; " + output.Count(exiting, "is exiting", "are exiting")
	}
}

// detection shows the failure detection preset, and the nodes that get extra time for a bond
// failover. It warns if the preset is so fast that a paused virtual machine counts as dead.
func detection(obs observed.State) finding.Finding {
	const name = "detection"
	preset := obs.Reports.Snapshot.Config.Membership.Detection
	var virtualMachines, bonds []string
	for _, s := range obs.Summaries {
		if s.VirtualMachine && (preset == config.Rapid || preset == config.Fast) {
			virtualMachines = append(virtualMachines, s.Node)
		}
		if s.Member.Silence > 0 {
			bonds = append(bonds, fmt.Sprintf("%s %s", s.Node, s.Member.Silence))
		}
	}
	seen := "membership.detection is " + string(preset)
	if len(bonds) > 0 {
		seen += "; extra time for a bond's failover: " + finding.List(bonds)
	}
	switch {
	case preset == "":
		return finding.Inconclusive(name, finding.NoAnnouncer, "")
	case len(virtualMachines) > 0:
		return finding.Warning(name, seen+"; on virtual machines, a live migration or snapshot can move addresses and reset connections: "+finding.List(virtualMachines),
			"set membership.detection: vm and restart the announcers; failover then takes about a second. "+
				"If backups pause the machines for seconds, set membership.detection: lan"+keepHoldTime(obs))
	}
	return finding.Pass(name, seen)
}
