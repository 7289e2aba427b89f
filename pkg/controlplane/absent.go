package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	diagnoseInterval = 3 * time.Second // also the minimum absence before a Node is reported
	diagnoseTimeout  = time.Second
)

// absentNodes diagnoses why control-plane Nodes have not joined the gossip. Its methods are safe
// for concurrent use.
type absentNodes struct {
	port uint16

	mu     sync.Mutex
	absent map[string]netip.Addr
	why    map[string]string
}

// problems records which Nodes are currently missing from the gossip, and returns a message for
// each of them that run has already diagnosed. absent maps Node names to gossip addresses.
func (a *absentNodes) problems(absent map[string]netip.Addr) (out []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.absent = absent
	maps.DeleteFunc(a.why, func(name, _ string) bool { _, still := absent[name]; return !still })
	for _, name := range slices.Sorted(maps.Keys(a.why)) {
		out = append(out, fmt.Sprintf("no gossip with %s: %s", name, a.why[name]))
	}
	return out
}

// run periodically diagnoses each Node that was missing from the gossip in two consecutive rounds,
// until ctx is cancelled.
func (a *absentNodes) run(ctx context.Context) error {
	var before map[string]netip.Addr
	for sleep(ctx, diagnoseInterval) {
		a.mu.Lock()
		absent := a.absent
		a.mu.Unlock()
		why := map[string]string{}
		for name, address := range absent {
			if _, lasts := before[name]; lasts {
				why[name] = a.diagnose(address)
			}
		}
		a.mu.Lock()
		a.why = why
		before = absent
		a.mu.Unlock()
	}
	return nil
}

// diagnose opens a TCP connection to the gossip port at address, and returns the likely reason why
// that Node has not joined, as a message for the user.
func (a *absentNodes) diagnose(address netip.Addr) string {
	if !address.IsValid() {
		return "its Node has no InternalIP in the family of this API server"
	}
	at := netip.AddrPortFrom(address, a.port)
	conn, err := net.DialTimeout("tcp", at.String(), diagnoseTimeout)
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Sprintf("%s is open, but that machine has not joined; each machine needs the same --key-file, its own --node-name, and UDP on that port", at)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("%s refuses connections; start the announcer there, or open the port", at)
	}
	return fmt.Sprintf("%s does not answer; the machine is down, or a firewall blocks the port", at)
}
