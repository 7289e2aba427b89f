package datapath

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// TableName is the name of the tables, one for each family. Changing it is an API change.
const TableName = "ccm-baremetal"

// A set element expires unless it is renewed. The timeout is short because a pod's IP may be reused
// by another pod. Elements for gateways last longer, by the time for which a node keeps its Service
// IPs while its announcer is down, because the IPs are unreachable without them.
const (
	renewInterval  = time.Minute
	elementTimeout = 3 * time.Minute
)

// nodePortTimeout replaces elementTimeout for the elements that filter node ports, which stay reachable
// on a node whose announcer is down. It outlasts a failed upgrade and its rollback. A longer time would
// keep ports closed for too long after the rules are turned off.
const nodePortTimeout = 30 * time.Minute

// Kernel manages the nftables tables, routes and conntrack entries of the network namespace in
// which its methods are called. Connections, FlushFlows, FlushClosed and Traffic may be called
// concurrently with the other methods, which must be called from one goroutine.
type Kernel struct {
	ip     map[nft.Family]*table
	arp    *table
	router router

	want    *decide.Table             // from the last Set; nil before the first
	host    sysctls                   // as the last Set read them
	written bool                      // the last write of the tables has succeeded
	renewed time.Time                 // when all elements were last renewed
	egress  map[netip.Addr]netip.Addr // by pod, the SNAT address of its existing UDP flows

	portsDue map[netip.Addr]time.Time // by pod, when restorePorts is due

	filters map[nft.Family]filterElements // from the last Set

	installed map[nft.Family]*decide.Table // see noteInstalled
	program   tcxProgram

	maxReservedPorts int // per portSpace

	counting atomic.Pointer[map[nft.Family]time.Time] // see noteCounters; nil before the first Set
}

// NewKernel returns a Kernel without changing anything on the host. The caller must close it.
func NewKernel() *Kernel {
	k := &Kernel{
		ip:               map[nft.Family]*table{},
		arp:              newTable(nftables.TableFamilyARP),
		egress:           map[netip.Addr]netip.Addr{},
		portsDue:         map[netip.Addr]time.Time{},
		filters:          map[nft.Family]filterElements{},
		installed:        map[nft.Family]*decide.Table{},
		maxReservedPorts: maxReservedPorts,
	}
	for _, f := range families() {
		k.ip[f] = newTable(f.Table)
	}
	return k
}

// Set updates the nftables tables, the policy routes and the tcx program to match want, and continues
// after errors. It is not an error if the kernel rejects the program or the rules of a feature: Limits
// reports that. The caller must not modify want afterwards.
func (k *Kernel) Set(now time.Time, want decide.Table) error {
	k.want = &want
	k.host = k.readHost()
	k.stopPunting()
	// A mark's routing rule is added before any packet gets the mark, and deleted only when no
	// packet does.
	routing := policyOf(k.want, k.host)
	_ = routing.add() // retried below, once conflicting old routes are deleted
	renew := now.Sub(k.renewed) >= renewInterval
	var errs []error
	for _, f := range families() {
		r := rules{f, k.want, k.host}
		err := k.ip[f].set(r.parts(), k.elements(r, now), renew)
		k.noteInstalled(f, now, err)
		errs = append(errs, explain(err))
	}
	k.program.set(k.programConfig)
	k.noteCounters()
	parts, elements := arpTable(k.want)
	errs = append(errs, explain(k.arp.set(parts, elements, renew)))
	k.written = errors.Join(errs...) == nil
	if k.written {
		errs = append(errs, k.router.sweep(routing), k.flushEgressFlows(now))
		if renew {
			k.renewed = now
		}
	}
	return joinDistinct(append(errs, routing.add()))
}

// Maintain keeps the table of the last Set in effect, and is cheaper than Set. It must be called
// every few seconds: it renews the set elements, restores rules and routes that another program has
// deleted, adapts to changed sysctls and interfaces, and restores the ports of UDP flows with egress.
func (k *Kernel) Maintain(now time.Time) error {
	if k.want == nil {
		return nil
	}
	if k.renewDead() != nil {
		k.written = false // Set tries again below, and returns the error
	}
	intact := k.written && !slices.ContainsFunc(k.tables(), func(t *table) bool { return !t.Intact() })
	if !intact || now.Sub(k.renewed) >= renewInterval || !reflect.DeepEqual(k.host, k.readHost()) {
		return k.Set(now, *k.want)
	}
	if k.program.outdated() {
		k.program.set(k.programConfig)
	}
	routing := policyOf(k.want, k.host)
	return errors.Join(k.router.sweep(routing), routing.add(), k.flushEgressFlows(now))
}

// Limits describes the features that do not work on this host even though the last write succeeded.
type Limits struct {
	LeftOut []debugapi.LeftOut
	Resets  []debugapi.ResetCause

	NoRetries      bool // a family lacks SYN retries, for any reason including rp_filter
	StrictLoopback bool // rp_filter on lo prevents SYN retries for present or future IPv4 Services

	ProgramRuns  bool // see debugapi.Datapath
	ProgramError string
	OnlyRanges   bool // the program runs beside Calico, which itself passes unknown connections to the rules
}

// programDrains reports whether the tcx program can note and punt draining connections.
func (l Limits) programDrains() bool { return l.ProgramRuns && !l.OnlyRanges }

// Limits returns the features that do not work on this host, as of the last Set.
func (k *Kernel) Limits() Limits {
	if k.want == nil {
		return Limits{}
	}
	strict := k.host.strictLoopback && k.want.HasIPv4
	l := Limits{LeftOut: leftOut(k.tables()), Resets: k.resets(), NoRetries: strict || k.lacksRetries(), StrictLoopback: strict}
	l.ProgramRuns, l.OnlyRanges = k.program.runs, k.host.calico && !k.host.cilium
	if k.program.err != nil {
		l.ProgramError = k.program.err.Error()
	}
	return l
}

// Deletions returns how often Set and Maintain have found a table deleted by another program.
func (k *Kernel) Deletions() (sum int) {
	for _, t := range k.tables() {
		sum += t.Deletions()
	}
	return sum
}

// tables returns the IPv4, IPv6 and ARP tables, in that order.
func (k *Kernel) tables() (all []*table) {
	for _, f := range families() {
		all = append(all, k.ip[f])
	}
	return append(all, k.arp)
}

// Close closes the netlink sockets, and removes the tcx program. The rules and routes stay in the kernel.
func (k *Kernel) Close() {
	k.program.close()
	for _, t := range k.tables() {
		t.Close()
	}
}

// explain wraps an nftables error with advice on how to fix it. It returns nil for nil.
func explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, nft.ErrUnavailable), errors.Is(err, unix.ENOMEM): // the kernel's version is not the cause
		return fmt.Errorf("set the nftables table %s: %w", TableName, err)
	case errors.Is(err, unix.EMSGSIZE): // in a user namespace, the socket's buffer cannot exceed that sysctl
		return fmt.Errorf("set the nftables table %s: %w; the table is too large for the kernel: "+
			"use fewer source ranges, or in a user namespace raise the host's net.core.wmem_max", TableName, err)
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("set the nftables table %s: %w; add the capability NET_ADMIN, or set the Helm value datapath=false", TableName, err)
	}
	return fmt.Errorf("set the nftables table %s: %w; this needs Linux 5.10 with nftables", TableName, err)
}

// joinDistinct joins errs without consecutive duplicates, so that an error that occurs in both
// address families is reported once.
func joinDistinct(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })...)
}
