package daemon

import (
	"encoding/json"
	"net/http"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// subnetReporter serves the list of this node's subnets. The controller uses it to resolve pools
// that specify only host parts, and check-config to predict the result.
type subnetReporter struct {
	node  string
	links func() (*links.Table, error)
	keys  func() ([][]byte, error)
}

func (s subnetReporter) report() (subnet.Report, error) {
	table, err := s.links()
	if err != nil {
		return subnet.Report{}, err
	}
	return subnet.Report{Node: s.node, Subnets: table.Subnets}, nil
}

// withRoute adds the HTTP handler for the signed subnet report to routes, the handlers of the
// public port, and returns routes.
func (s subnetReporter) withRoute(routes map[string]http.Handler) map[string]http.Handler {
	routes["GET "+nodereport.SubnetsPath] = nodereport.SubnetServer{Report: s.report, Keys: s.keys}
	return routes
}

// withDebugRoute adds the HTTP handler for the unsigned subnet report to routes, the handlers of
// the debug port, and returns routes.
func (s subnetReporter) withDebugRoute(routes map[string]http.Handler) map[string]http.Handler {
	routes["GET "+debugapi.SubnetsPath] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		report, err := s.report()
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(report) // the client retries after a failed write
	})
	return routes
}
