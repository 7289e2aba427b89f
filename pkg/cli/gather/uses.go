package gather

import (
	"context"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
)

// apiServerAddresses stores the API server's addresses in the model. The Reader caches them,
// because resolving them may take a DNS lookup.
func (rd reading) apiServerAddresses(ctx context.Context) {
	if rd.apiServer == nil {
		rd.apiServer, rd.clusterInfo = rd.cluster.APIServerAddresses(ctx, rd.client)
	}
	rd.m.Uses.APIServer = rd.apiServer
	rd.m.Uses.ClusterInfo = rd.clusterInfo
}

// uses reads the IPs that the API server and the nodes' interfaces use, for a command that has not
// already queried all announcers.
func (rd reading) uses(ctx context.Context) {
	rd.apiServerAddresses(ctx)
	if a, err := rd.cluster.AnnouncersIn(rd.lists); err == nil {
		rd.m.Uses.Interfaces = poolcheck.InterfacesOf(a.ReadHosts(ctx).Summaries)
	}
}

// mayWantUsedAddress reports whether the advice for svc depends on the result of uses: it requests
// an IP outside the pools, or lists a pool's IP that it does not have in spec.externalIPs.
func (rd reading) mayWantUsedAddress(svc *v1.Service) bool {
	return model.RequestsOutsidePools(svc) || slices.ContainsFunc(model.UnallocatedExternalIPs(svc), func(a netip.Addr) bool {
		_, pooled := rd.m.Config().PoolOf(a)
		return pooled
	})
}
