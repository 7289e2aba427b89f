package kube

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// proxyHealthPort is the health port of kube-proxy and its replacements.
	proxyHealthPort = "10256"

	proxyProbeInterval = 5 * time.Second
	proxyProbeTimeout  = 2 * time.Second
	maxHealthResponse  = 4 << 10
)

// watchProxy periodically probes kube-proxy's health, if dataPathCheck enables that, and triggers a
// reconcile pass when the result changes. It runs until ctx is cancelled.
func (w *Watcher) watchProxy(ctx context.Context) {
	tick := time.NewTicker(proxyProbeInterval)
	defer tick.Stop()
	for {
		if w.checkProxy(ctx) {
			w.o.Notify()
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// checkProxy probes kube-proxy's health once and updates the summary of results, or clears the
// summary if the check is disabled. It reports whether the summary changed.
//
// It does not wait for the configuration, because the first nftables rules depend on the answer.
func (w *Watcher) checkProxy(ctx context.Context) bool {
	if c, err := w.Config(); err == nil && c.DataPathCheck == config.DataPathOff {
		return w.proxy.reset()
	}
	return w.proxy.note(w.probe(ctx), time.Now())
}

// probeProxy probes this node's kube-proxy on loopback, and then on the Node's InternalIPs, in case
// it listens only there. The port counts as refused only if all of them are known, and refuse.
func (w *Watcher) probeProxy(ctx context.Context) probeResult {
	client := &http.Client{Transport: &http.Transport{DialContext: w.o.Dial, DisableKeepAlives: true}, Timeout: proxyProbeTimeout}
	w.mu.Lock()
	hosts := proxyHosts(w.nodes.rows[w.o.Node].internal)
	result := probeUnknown
	if w.nodes.synced {
		result = probeRefused
	}
	w.mu.Unlock()
	for _, host := range hosts {
		switch v := probeHealthz(ctx, client, net.JoinHostPort(host.String(), proxyHealthPort)); v {
		case probeHealthy, probeUnhealthy, probeOtherHealthy, probeOtherUnhealthy:
			return v
		case probeUnknown:
			result = probeUnknown
		case probeRefused:
		}
	}
	return result
}

// proxyHosts returns the IPs at which kube-proxy may listen on a Node with the given InternalIPs. On
// IPv6-first k3s and RKE2, it listens only on ::1. A host without IPv6 cannot connect there, and its
// port would never count as refused.
func proxyHosts(internal []netip.Addr) []netip.Addr {
	hosts := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	if slices.ContainsFunc(internal, netip.Addr.Is6) {
		hosts = append(hosts, netip.IPv6Loopback())
	}
	return append(hosts, internal...)
}

// probeHealthz requests kube-proxy's /healthz at address and classifies the response. kube-proxy
// returns 503 when its rules are stale, but also when the Node is about to be removed. The latter
// is not a forwarding fault and is handled elsewhere, so it counts as healthy. A response without
// the field nodeEligible is not kube-proxy's.
func probeHealthz(ctx context.Context, client *http.Client, address string) probeResult {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/healthz", nil)
	if err != nil {
		return probeUnknown
	}
	response, err := client.Do(request)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return probeRefused
	}
	if err != nil {
		return probeUnknown
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxHealthResponse))
	isOK := response.StatusCode == http.StatusOK
	if err != nil || !isOK && response.StatusCode != http.StatusServiceUnavailable {
		return probeUnknown
	}
	var answer struct {
		NodeEligible *bool `json:"nodeEligible"`
	}
	isOther := json.Unmarshal(body, &answer) != nil || answer.NodeEligible == nil
	switch {
	case isOther && isOK:
		return probeOtherHealthy
	case isOther:
		return probeOtherUnhealthy
	case isOK, !*answer.NodeEligible:
		return probeHealthy
	}
	return probeUnhealthy
}
