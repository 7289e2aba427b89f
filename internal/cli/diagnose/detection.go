package diagnose

import (
	"fmt"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// detection shows the failure detection preset, and the nodes that get extra time for a bond
// failover. It warns if the preset is so fast that a paused virtual machine counts as dead.
func detection(f facts) Check {
	const name = "detection"
	preset := f.Reports.Snapshot.Config.Membership.Detection
	var virtualMachines, bonds []string
	for _, s := range f.summaries {
		if s.VirtualMachine && (preset == config.Rapid || preset == config.Fast) {
			virtualMachines = append(virtualMachines, s.Node)
		}
		if s.Member.Silence > 0 {
			bonds = append(bonds, fmt.Sprintf("%s %s", s.Node, s.Member.Silence))
		}
	}
	seen := "membership.detection is " + string(preset)
	if len(bonds) > 0 {
		seen += "; extra time for a bond's failover: " + list(bonds)
	}
	switch {
	case preset == "":
		return unknown(name, noAnnouncer, "")
	case len(virtualMachines) > 0:
		return Check{name, Warn, seen + "; on virtual machines, a live migration or snapshot can move addresses and reset connections: " + list(virtualMachines),
			"set membership.detection: vm and restart the announcers; failover then takes about a second. " +
				"If backups pause the machines for seconds, set membership.detection: lan"}
	}
	return Check{name, OK, seen, ""}
}
