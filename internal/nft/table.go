// Package nft reconciles nftables tables. Given a Layout and its Elements, it writes the
// differences in one netlink transaction. Start with table.go. expression.go has the building
// blocks for rules, socket.go exchanges the messages, and refusal.go diagnoses why a kernel rejects
// a layout.
//
// Tables outlive the process. They do not use the kernel's owner flag, partly because the nft
// command cannot load a saved ruleset that contains an owned table.
package nft

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// maxElementsPerMessage keeps a batch of elements within the 64 KiB limit of a netlink attribute.
const maxElementsPerMessage = 500

// Table manages one nftables table. It is not safe for concurrent use. Without NET_ADMIN, its
// methods return errors that match os.ErrPermission.
type Table struct {
	table  nftables.Table
	conn   *nftables.Conn // nil before the first use, and after an error
	socket socket         // carries the messages that conn encodes

	known    bool // false until a write has succeeded: an earlier process may have left a table
	layout   Layout
	elements Elements
	dump     []byte // the rules as the kernel listed them after the table was created
	created  time.Time

	deletions int
}

// NewTable returns a handle for the named table, without accessing the kernel. The caller must
// close the Table.
func NewTable(family nftables.TableFamily, name string) *Table {
	return &Table{table: nftables.Table{Family: family, Name: name}}
}

// Exists reports whether the table exists in the kernel and has at least one rule.
func (t *Table) Exists() (bool, error) {
	dump, err := t.rules()
	return len(dump) > 0, t.closeOnError(err)
}

// Set makes the kernel's table match layout and elements, in one transaction. Normally it writes
// only the elements that changed. It recreates the table if the layout changed or another program
// has modified the rules. The caller must not modify the arguments afterwards. If it passes the
// same Contents again, Set does not compare their elements.
func (t *Table) Set(layout Layout, elements Elements) error { return t.set(layout, elements, false) }

// Renew makes the kernel's table match layout and elements like Set, but also rewrites unchanged
// elements, which restarts their timeouts.
func (t *Table) Renew(layout Layout, elements Elements) error { return t.set(layout, elements, true) }

func (t *Table) set(layout Layout, elements Elements, renew bool) error {
	same := t.known && reflect.DeepEqual(t.layout, layout)
	if same && len(layout.Chains) == 0 {
		return nil
	}
	updated := false
	if same && t.Intact() {
		// An incremental update fails if it deletes an element that has expired. Retry with all
		// elements, because recreating the table would lose the elements that rules have added to
		// dynamic sets.
		update := func(all bool) bool { return t.closeOnError(t.update(t.elements, elements, all)) == nil }
		updated = update(renew) || update(true)
	}
	if !updated {
		if t.deleted() {
			t.deletions++
		}
		if err := t.closeOnError(t.replace(layout, elements)); err != nil {
			t.known = false
			return err
		}
	}
	t.elements = elements
	return nil
}

// Intact reports whether the rules in the kernel are unchanged since the last successful Set. It
// returns true if no rules were written, and false if they cannot be read.
func (t *Table) Intact() bool {
	if len(t.layout.Chains) == 0 {
		return true
	}
	dump, err := t.rules()
	return t.closeOnError(err) == nil && bytes.Equal(dump, t.dump)
}

// deleted reports whether all rules of the last successful Set have disappeared from the kernel.
func (t *Table) deleted() bool {
	if !t.known || len(t.dump) == 0 {
		return false
	}
	exists, err := t.Exists()
	return err == nil && !exists
}

// Deletions returns how often Set has found the table deleted or emptied by another program.
func (t *Table) Deletions() int { return t.deletions }

// Created returns when Set last recreated the table, which empties its dynamic sets.
func (t *Table) Created() time.Time { return t.created }

// replace atomically deletes any existing table and, if layout has chains, creates it again with
// layout and elements. It records the resulting rules for Intact.
func (t *Table) replace(layout Layout, elements Elements) error {
	if err := t.open(); err != nil {
		return err
	}
	t.conn.AddTable(&t.table)
	t.conn.DelTable(&t.table)
	wanted := len(layout.Chains) > 0
	if wanted {
		if err := t.create(layout, elements); err != nil {
			return err
		}
	}
	if err := bareErrno(t.conn.Flush()); err != nil {
		if wanted || !lacksFamily(err) {
			return err
		}
		t.Close() // the kernel lacks this family, so there is no table to delete
	}
	dump, err := t.rules()
	t.known = len(layout.Chains) == 0 || len(dump) > 0
	t.layout = layout
	t.dump = dump
	t.created = time.Now()
	return err
}

// create queues the table with its sets, elements, chains and rules in the current transaction,
// without committing it. All chains precede the rules, which may jump to them.
func (t *Table) create(layout Layout, elements Elements) error {
	t.conn.AddTable(&t.table)
	for i, s := range layout.Sets {
		set := t.librarySet(i, s)
		if err := errors.Join(t.conn.AddSet(set, nil), inChunks(t.conn.SetAddElements, set, elements[s.Name].without(nil))); err != nil {
			return err
		}
	}
	for _, c := range layout.Chains {
		chain := &nftables.Chain{Table: &t.table, Name: c.Name}
		if c.Hook != nil {
			chain.Type = c.Hook.Type
			chain.Hooknum = &c.Hook.Number
			chain.Priority = &c.Hook.Priority
		}
		t.conn.AddChain(chain)
	}
	for _, c := range layout.Chains {
		for _, rule := range c.Rules {
			t.conn.AddRule(&nftables.Rule{Table: &t.table, Chain: &nftables.Chain{Name: c.Name}, Exprs: rule})
		}
	}
	return nil
}

// librarySet converts s to the nftables library's type. It derives the set's ID from its index in
// the layout, because the library would otherwise take an ID from a global counter.
func (t *Table) librarySet(index int, s Set) *nftables.Set {
	const maxDynamicElements = 1 << 18
	set := &nftables.Set{
		Table: &t.table, ID: uint32(index + 1), Name: s.Name, KeyType: s.Key, DataType: s.Value, IsMap: s.Value.Bytes > 0,
		HasTimeout: true, Timeout: s.Dynamic, Dynamic: s.Dynamic > 0,
	}
	if s.Key == nftables.TypeIFName { // otherwise nft lists and saves the names as empty
		set.KeyByteOrder = binaryutil.NativeEndian
	}
	if set.Dynamic {
		set.Size = maxDynamicElements
	}
	return set
}

// rules returns a raw netlink dump of the table's rules, or nil if the table does not exist. It
// bypasses the library, which would send one request per chain and omit expressions that it cannot
// decode.
func (t *Table) rules() ([]byte, error) {
	if err := t.open(); err != nil {
		return nil, err
	}
	name, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_RULE_TABLE, Data: []byte(t.table.Name + "\x00")}})
	if err != nil {
		return nil, err
	}
	header := []byte{byte(t.table.Family), unix.NFNETLINK_V0, 0, 0}
	replies, err := t.socket.exchange([]netlink.Message{{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   slices.Concat(header, name),
	}})
	var dump []byte
	for _, m := range replies {
		dump = append(dump, m.Data[min(len(header), len(m.Data)):]...) // skip the generation ID, which changes with any table
	}
	return dump, err
}

func (t *Table) open() (err error) {
	if t.conn != nil {
		return nil
	}
	t.socket, err = openSocket()
	if err != nil {
		return err
	}
	// Despite its name, TestDial is the library's only way to replace its transport.
	t.conn = &nftables.Conn{TestDial: t.socket.exchange}
	return nil
}

// closeOnError returns err, and closes the netlink socket if err is not nil, because unread replies
// may be left in it. The next operation opens a new socket.
func (t *Table) closeOnError(err error) error {
	if err != nil {
		t.Close()
	}
	return err
}

// Close closes the netlink socket. The table stays in the kernel.
func (t *Table) Close() {
	if t.conn != nil {
		_ = t.socket.Close() // nothing is pending
		t.conn = nil
	}
}
