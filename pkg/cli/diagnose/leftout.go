package diagnose

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// leftOut tells whether there are no announcers and none are needed, because others
// announce all pools.
func (f Facts) leftOut() bool { return f.Announcers.Value.Missing && f.Config.Value.OnlyOthers }

// withoutAnnouncers is Run for such an installation.
func withoutAnnouncers(f Facts) []Check {
	f.Denied.Value = slices.DeleteFunc(slices.Clone(f.Denied.Value), func(r Right) bool { return r.Account == config.AnnouncerName })
	return slices.Concat([]Check{controller(f), announcers(f), configuration(f), rights(f), policies(f)}, metal3(f), controlPlane(f))
}
