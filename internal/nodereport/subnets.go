package nodereport

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
)

// SubnetsPath is where an announcer reports the subnets of its node. Changing it is an API change.
const SubnetsPath = "/v1/subnets"

// signatureParameter is the query parameter with the signatures of a request for SubnetsPath, one
// for each of the client's keys. Only clients with the gossip key may see a node's subnets.
const signatureParameter = "signature"

// A SubnetServer serves the subnet report at SubnetsPath, without long polling. Report and Keys
// return an error if their data is not available yet.
type SubnetServer struct {
	Report func() (subnet.Report, error)
	Keys   func() ([][]byte, error) // the gossip keys
}

// ServeHTTP sends the signed subnet report, or status 403 if the request is not signed with a
// gossip key.
func (s SubnetServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	nonce := query.Get(nonceParameter)
	keys, err := s.Keys()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if verify(keys, nonce, []byte(SubnetsPath), query[signatureParameter]) != nil {
		http.Error(w, "the request is not signed with a known gossip key", http.StatusForbidden)
		return
	}
	report, err := s.Report()
	if err == nil {
		err = writeSigned(w, keys, nonce, report)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// Subnets fetches a node's subnets from its announcer. It fails if the report is for another node.
func (c Client) Subnets(ctx context.Context, node string, announcer netip.AddrPort) ([]subnet.Subnet, error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	nonce := rand.Text()
	signatures, err := signWithEach(c.Keys(), nonce, []byte(SubnetsPath))
	if err != nil {
		return nil, err
	}
	body, err := c.getSigned(ctx, announcer, SubnetsPath, url.Values{nonceParameter: {nonce}, signatureParameter: signatures})
	if err != nil {
		return nil, err
	}
	var report subnet.Report
	if err := json.Unmarshal(body, &report); err != nil {
		return nil, fmt.Errorf("decode the report: %w", err)
	}
	if report.Node != node {
		return nil, fmt.Errorf("the report is for node %.64q", report.Node)
	}
	return report.Subnets, nil
}
