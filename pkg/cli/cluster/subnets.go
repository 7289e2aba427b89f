package cluster

import (
	"context"
	"encoding/json"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// Hosts reads the reports of all announcers, which include their nodes' interfaces. It implements
// inspect.HostSource.
func (c *Cluster) Hosts(ctx context.Context) reports.Set {
	a, err := c.Announcers(ctx)
	if err != nil {
		return Failed(err)
	}
	return a.ReadHosts(ctx)
}

// SubnetReports returns the subnets that each announcer reports, by node. It ignores errors,
// because check-config has to work without the permission to port-forward. It implements
// inspect.SubnetReporter.
func (c *Cluster) SubnetReports(ctx context.Context) map[string][]subnet.Subnet {
	a, err := c.Announcers(ctx)
	if err != nil {
		return nil
	}
	byNode := map[string][]subnet.Subnet{}
	a.Each(ctx, a.Targets, debugapi.SubnetsPath, func(_ Target, r Reply) {
		var report subnet.Report
		if r.Err == nil && json.Unmarshal(r.Page, &report) == nil {
			byNode[report.Node] = report.Subnets
		}
	})
	return byNode
}
