package nodereport

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

const (
	responseTimeout = 2 * time.Second // on top of longPollTimeout, if the request is a long poll
	maxBodyBytes    = 1 << 20

	// clockSlack allows for clocks that run at different speeds. A finding dated further in the
	// future is rejected, because it would never become due and would hide other announcers'
	// reports.
	clockSlack = time.Second
)

// ErrSignature is returned if a request or response is not signed with a gossip key that both the
// client and the announcer have.
var ErrSignature = errors.New("the report is not signed with a known gossip key")

// A Report lists the nodes that one announcer considers dead. The zero Report means that no report
// has been received yet.
type Report struct {
	// Dead maps node names to findings. Times use the client's clock. Network delays can make them
	// earlier, but never later.
	Dead map[string]Finding

	version string
}

// A Client fetches reports from announcers. It is safe for concurrent use.
type Client struct {
	Transport http.RoundTripper
	Keys      func() [][]byte // returns the gossip keys; a signature by any of them is valid
}

// Next fetches an announcer's report of dead nodes. If the report has not changed since last, the
// request is a long poll that waits up to ten seconds for a change.
func (c Client) Next(ctx context.Context, announcer netip.AddrPort, last Report) (Report, error) {
	limit := responseTimeout
	if last.version != "" {
		limit += longPollTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nonce, sent := rand.Text(), time.Now()
	query := url.Values{nonceParameter: {nonce}, knownParameter: {last.version}}
	body, err := c.getSigned(ctx, announcer, Path, query)
	if err != nil {
		return Report{}, err
	}
	var m message
	if err := json.Unmarshal(body, &m); err != nil {
		return Report{}, fmt.Errorf("decode the report: %w", err)
	}
	report := Report{Dead: m.findings(sent), version: m.Version}
	for name, f := range report.Dead {
		if early := time.Until(f.Since); early > clockSlack {
			return Report{}, fmt.Errorf("the report about node %.64q is dated %s in the future", name, early.Round(time.Second))
		}
	}
	return report, nil
}

// getSigned fetches path from an announcer and returns the response body. It fails unless a gossip
// key has signed the body together with the nonce in query.
func (c Client) getSigned(ctx context.Context, announcer netip.AddrPort, path string, query url.Values) ([]byte, error) {
	body, signatures, err := c.get(ctx, url.URL{Scheme: "http", Host: announcer.String(), Path: path, RawQuery: query.Encode()})
	if err != nil {
		return nil, err
	}
	return body, verify(c.Keys(), query.Get(nonceParameter), body, signatures)
}

// get fetches u without following redirects, and returns the body and its unverified signatures.
func (c Client) get(ctx context.Context, u url.URL) (body []byte, signatures []string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, nil, err
	}
	response, err := c.Transport.RoundTrip(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, maxBodyBytes)); err != nil {
		return nil, nil, fmt.Errorf("read the report: %w", err)
	}
	switch response.StatusCode {
	case http.StatusOK:
		return body, response.Header.Values(signatureHeader), nil
	case http.StatusForbidden:
		return nil, nil, ErrSignature
	}
	return nil, nil, fmt.Errorf("status %d: %.200q", response.StatusCode, body)
}
