package datapath

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/nft"
)

// TableName is the name of the tables, one for each family. Changing it is an API change.
const TableName = "ccm-baremetal"

// An entry lapses unless it is renewed. The time is short because a pod's address may
// go to another pod. Entries for gateways also last while the machine may be held,
// because its addresses are unreachable without them.
const (
	renewEvery = time.Minute
	lapse      = 3 * time.Minute
)

// Kernel is the tables, routes and connections of the network namespace in which its
// methods are called. Connections may be called beside the others, which are for one goroutine.
type Kernel struct {
	ip     map[nft.Family]*nft.Table
	arp    *nft.Table
	router router

	want    *decide.Table // of the last Set
	written bool          // that has succeeded
	renewed time.Time
	egress  map[netip.Addr]netip.Addr // what the UDP flows of pods agree with
}

// NewKernel touches nothing yet. The caller closes the Kernel.
func NewKernel() *Kernel {
	k := &Kernel{ip: map[nft.Family]*nft.Table{}, arp: nft.NewTable(nftables.TableFamilyARP, TableName), egress: map[netip.Addr]netip.Addr{}}
	for _, f := range families() {
		k.ip[f] = nft.NewTable(f.Table, TableName)
	}
	return k
}

// Set makes the kernel agree with want, and goes on past an error. The caller must not
// change want afterwards.
func (k *Kernel) Set(now time.Time, want decide.Table) error {
	k.want = &want
	write, renew := (*nft.Table).Set, now.Sub(k.renewed) >= renewEvery
	if renew {
		write = (*nft.Table).Renew
	}
	var errs []error
	for _, f := range families() {
		r := rules{f, k.want}
		errs = append(errs, explain(write(k.ip[f], r.layout(), r.elements(now)), "conntrack, NAT, dup, fib and reject"))
	}
	layout, elements := arpTable(k.want)
	if err := write(k.arp, layout, elements); len(layout.Chains) > 0 { // a kernel may lack the family
		errs = append(errs, explain(err, "the family arp"))
	}
	if k.written = errors.Join(errs...) == nil; k.written {
		errs = append(errs, k.endFlows())
		if renew {
			k.renewed = now
		}
	}
	return joinDistinct(append(errs, k.router.set(policyOf(k.want))))
}

// Maintain is Set with the same table, and costs less. It has to be called every few
// seconds: it renews the entries, and restores what somebody has flushed.
func (k *Kernel) Maintain(now time.Time) error {
	if k.want == nil {
		return nil
	}
	intact := k.written && !slices.ContainsFunc(k.tables(), func(t *nft.Table) bool { return !t.Intact() })
	if !intact || now.Sub(k.renewed) >= renewEvery || !maps.Equal(k.egress, k.want.Egress) {
		return k.Set(now, *k.want)
	}
	return k.router.set(policyOf(k.want))
}

func (k *Kernel) tables() []*nft.Table { return append(slices.Collect(maps.Values(k.ip)), k.arp) }

// Close leaves all as it is.
func (k *Kernel) Close() {
	for _, t := range k.tables() {
		t.Close()
	}
}

// explain adds what to do about an error of nftables.
func explain(err error, modules string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("set the nftables table %s: %w; add the capability NET_ADMIN, as manifests/datapath does", TableName, err)
	}
	return fmt.Errorf("set the nftables table %s: %w; this needs Linux 5.10 with nftables' modules for %s", TableName, err, modules)
}

// joinDistinct says once what fails alike in both families.
func joinDistinct(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })...)
}

// endFlows ends the UDP flows of pods whose address has changed. A flow keeps the source
// that it began with, and one that sends keepalives never ends by itself.
func (k *Kernel) endFlows() error {
	changed := map[netip.Addr]bool{}
	for _, pods := range []map[netip.Addr]netip.Addr{k.egress, k.want.Egress} {
		for pod := range pods {
			if k.egress[pod] != k.want.Egress[pod] {
				changed[pod] = true
			}
		}
	}
	if len(changed) > 0 {
		if err := deleteUDPFlows(changed); err != nil {
			return fmt.Errorf("end the UDP flows of pods with egress: %w", err)
		}
	}
	k.egress = k.want.Egress
	return nil
}
