package diagnose

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const hostPartsCheck = "host-parts"

// hostParts returns a finding for each pool and IP family that is defined by host parts, such as
// ::100, within the nodes' subnet. It shows the resulting range, and any problem that the
// controller had in choosing the subnet.
func hostParts(f facts) []Check {
	active := f.Accepted.Value
	if active.ConfigMap == nil {
		return nil
	}
	var found []Check
	for _, s := range subnet.Restore(active.Config, nil, active.ConfigMap.Data[config.SubnetsKey]).States {
		i := slices.IndexFunc(active.Config.Pools, func(p config.Pool) bool { return p.Name == s.Pool })
		h, _ := active.Config.Pools[i].HostPartsOf(s.Family)
		c := Check{Name: hostPartsCheck, Verdict: OK, Seen: fmt.Sprintf("pool %s has %s", s.Pool, h)}
		if s.Message != "" {
			c.Verdict = Warn
			c.Seen += "\n" + s.Message
			c.Do = f.subnetRemedy(s)
		}
		if !s.Subnet.IsValid() {
			c.Verdict = Fail
		}
		found = append(found, c)
	}
	return found
}

func (f facts) subnetRemedy(s subnet.State) string {
	if s.RuledOut.IsValid() {
		return fmt.Sprintf("if %s is the new subnet, remove the pool's subnet.within: %s", s.RuledOut, f.editConfiguration())
	}
	switch s.Verdict {
	case subnet.SecondPrefix:
		return "if the router has renumbered, move at once by setting the pool's subnet.within to the new prefix, " +
			"and remove it afterwards so that the pool follows the next change: " + f.editConfiguration()
	case subnet.Ambiguous:
		return "if you set subnet.within to a prefix that can change, remove it afterwards: " + f.editConfiguration()
	case subnet.NoSuccessor:
		return "check the router; the pool follows as soon as the nodes have a new subnet"
	case subnet.NoReports:
		return "if that lasts, " + f.controllerLog() + " says why"
	}
	return f.editConfiguration()
}
