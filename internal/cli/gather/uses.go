package gather

import (
	"context"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/poolcheck"
)

// apiServerAddresses stores the API server's addresses in the model. The Reader caches them,
// because resolving them may take a DNS lookup.
func (rd reading) apiServerAddresses(ctx context.Context) {
	if rd.apiServer == nil {
		rd.apiServer = rd.cluster.APIServerAddresses(ctx, rd.client)
	}
	rd.m.Uses.APIServer = rd.apiServer
}

// uses reads the IPs that the API server and the nodes' interfaces use, for a command that has not
// already queried all announcers.
func (rd reading) uses(ctx context.Context) {
	rd.apiServerAddresses(ctx)
	if a, err := rd.cluster.AnnouncersIn(rd.lists); err == nil {
		rd.m.Uses.Interfaces = poolcheck.InterfacesOf(a.ReadHosts(ctx).Summaries)
	}
}
