package diagnose

import (
	"fmt"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// detection says whether a pause of a virtual machine counts as its death, and which
// machines get more time for their bonds.
func detection(f Facts) Check {
	const name = "detection"
	var preset config.Detection
	var hasty, bonds []string
	for _, v := range f.Views {
		if v.Why != "" || v.Detection == "" {
			continue
		}
		preset = v.Detection
		if v.VirtualMachine && (preset == config.Rapid || preset == config.Fast) {
			hasty = append(hasty, v.Node)
		}
		if v.Silence > 0 {
			bonds = append(bonds, fmt.Sprintf("%s %s", v.Node, v.Silence))
		}
	}
	seen := "membership.detection is " + string(preset)
	if len(bonds) > 0 {
		seen += "; extra time for a bond's failover: " + strings.Join(bonds, ", ")
	}
	switch {
	case preset == "":
		return unknown(name, "no announcer could be asked", "")
	case len(hasty) > 0:
		return Check{name, Warn, seen + "; on virtual machines, a live migration or snapshot can move addresses and reset connections: " + strings.Join(hasty, ", "),
			"set membership.detection: vm and restart the announcers; failover then takes about a second. " +
				"If backups pause the machines for seconds, set membership.detection: lan"}
	}
	return Check{name, OK, seen, ""}
}
