package balancer

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Refusal returns the reasons why the controller refuses the configuration c, which has the impact
// i. It returns nil if there are none, or if c sets services.allowMassChange.
//
// The guard is deterministic: it depends on selectors and labels, never on taints or health (see
// coverage). Without an accepted configuration, the Services' conditions are the baseline (see
// firstImpact).
func (i Impact) Refusal(c config.Config) error {
	if c.Services.AllowMassChange {
		return nil
	}
	return errors.Join(i.LeakError(), i.MassChangeError())
}

// MassChangeError returns an error if the configuration would remove, change or stop announcing more
// than five IPs, and more than a fifth of the IPs in use.
func (i Impact) MassChangeError() error {
	lost := i.Guarded()
	if len(lost) <= 5 || 5*len(lost) <= i.InUse {
		return nil
	}
	return fmt.Errorf("%d of %d addresses in use would be taken away, moved or announced by no Node; if that is intended, set services.allowMassChange: true; %s",
		len(lost), i.InUse, strings.Join(lost, "; "))
}

// LeakError returns an error if the configuration would send an IP that is in no pool to a new BGP
// router.
func (i Impact) LeakError() error {
	const maxNamed = 3 // leaves room for a mass change in the same event
	if len(i.Leaks) == 0 {
		return nil
	}
	var named []string
	for _, l := range i.Leaks[:min(len(i.Leaks), maxNamed)] {
		named = append(named, l.String())
	}
	list := strings.Join(named, ", ")
	if rest := len(i.Leaks) - len(named); rest > 0 {
		list += fmt.Sprintf(" and %d more", rest)
	}
	return fmt.Errorf("addresses in use would be left in no pool, where every advertisement applies, and would be sent to a new BGP router: %s; "+
		"keep them in a pool, or give their Services other addresses, which ends the refusal; if it is intended, set services.allowMassChange: true", list)
}
