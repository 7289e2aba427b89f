package nft

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Refusal is an error that explains why the kernel does not support a layout.
type Refusal struct {
	Lacks   []string // missing kernel options, such as CONFIG_NFT_NAT
	Rewrite bool     // the kernel forbids rules that rewrite packets
	Other   string   // the rejected item, if there is another cause
}

func (r *Refusal) Error() string {
	switch {
	case r.Rewrite:
		return "the kernel lets no rule change a packet in a user namespace"
	case len(r.Lacks) > 0:
		return "the kernel lacks " + strings.Join(r.Lacks, " and ")
	}
	return "the kernel refuses " + r.Other
}

// Try tests whether the kernel would accept layout, without changing the ruleset. It returns a
// *Refusal if the kernel does not support the layout, and another error if this process lacks
// permission or the test itself failed. Each rejection may make the kernel try to load a module,
// which takes a few milliseconds.
func (t *Table) Try(layout Layout) error {
	scratch := NewTable(t.table.Family, t.table.Name+"-trial")
	defer scratch.Close()
	refused := scratch.try(layout)
	if !isRefusal(refused) {
		return refused
	}
	if err := scratch.try(Layout{}); errors.Is(err, unix.EPERM) {
		return err
	}
	// The library does not report which message failed, so bisect for the first rejected
	// expression.
	all := layout.expressions()
	enough := sort.Search(len(all), func(n int) bool { return isRefusal(scratch.try(layout.upTo(n))) })
	if enough == 0 {
		return t.refusalOfChains(layout, refused)
	}
	return t.refusalOf(all[enough-1], refused)
}

// try creates the table with layout and deletes it in the same transaction, so that the kernel
// validates the rules without applying them to any packet.
func (t *Table) try(layout Layout) error {
	if err := t.open(); err != nil {
		return err
	}
	if err := t.create(layout, nil); err != nil {
		return t.closeOnError(err)
	}
	t.conn.DelTable(&t.table)
	return t.closeOnError(bareErrno(t.conn.Flush()))
}

// isRefusal reports whether err is a permanent rejection by the kernel, as opposed to a transient
// error such as ENOMEM.
func isRefusal(err error) bool {
	return lacksFamily(err) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL)
}

func lacksFamily(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
}

func (l *Layout) expressions() (all Expr) {
	for _, c := range l.Chains {
		all = append(all, All(c.Rules...)...)
	}
	return all
}

// upTo returns a copy of the layout with all sets and chains, but with only the first n
// expressions, counted across all rules.
func (l *Layout) upTo(n int) Layout {
	out := Layout{Sets: l.Sets}
	for _, c := range l.Chains {
		short := Chain{Name: c.Name, Hook: c.Hook}
		for _, rule := range c.Rules {
			if take := min(n, len(rule)); take > 0 {
				short.Add(rule[:take])
				n -= take
			}
		}
		out.Chains = append(out.Chains, short)
	}
	return out
}

// refusalOfChains explains err for a layout whose sets or chains the kernel rejects even without
// any rules. It names the missing kernel option if it can.
func (t *Table) refusalOfChains(layout Layout, err error) *Refusal {
	isNAT := func(c Chain) bool { return c.Hook != nil && c.Hook.Type == nftables.ChainTypeNAT }
	switch {
	case errors.Is(err, unix.ENOENT) && slices.ContainsFunc(layout.Chains, isNAT):
		return &Refusal{Lacks: []string{"CONFIG_NFT_NAT"}}
	case errors.Is(err, unix.ENOENT) || lacksFamily(err):
		return &Refusal{Lacks: []string{"CONFIG_NF_TABLES_" + t.familyOption()}}
	}
	return &Refusal{Other: fmt.Sprintf("a set or a chain (%v); this needs Linux 5.10", err)}
}

// refusalOf explains why the kernel rejected the expression e with err. It names the missing kernel
// option if it can.
func (t *Table) refusalOf(e expr.Any, err error) *Refusal {
	if p, ok := e.(*expr.Payload); ok && p.OperationType == expr.PayloadWrite && errors.Is(err, unix.EPERM) {
		return &Refusal{Rewrite: true}
	}
	name := strings.TrimPrefix(fmt.Sprintf("%T", e), "*expr.")
	option := "CONFIG_NFT_" + strings.ToUpper(name)
	if errors.Is(err, unix.ENOENT) {
		switch e.(type) {
		case *expr.Dup, *expr.Fib, *expr.Reject:
			return &Refusal{Lacks: []string{option + "_" + t.familyOption()}}
		case *expr.Ct, *expr.Hash, *expr.Limit, *expr.NAT:
			return &Refusal{Lacks: []string{option}}
		case *expr.Dynset: // dynset is always built in, but its counter is optional before Linux 5.17
			return &Refusal{Lacks: []string{"CONFIG_NFT_COUNTER"}}
		}
	}
	return &Refusal{Other: fmt.Sprintf("the expression %s (%v); this needs Linux 5.10", strings.ToLower(name), err)}
}

// familyOption returns the suffix that kernel options use for the table's family: IPV4, IPV6 or
// ARP.
func (t *Table) familyOption() string {
	switch t.table.Family {
	case nftables.TableFamilyIPv4:
		return "IPV4"
	case nftables.TableFamilyIPv6:
		return "IPV6"
	}
	return "ARP"
}
