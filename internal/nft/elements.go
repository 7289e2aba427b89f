package nft

import (
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/google/nftables"
)

// Elements maps set names to the contents of the sets.
type Elements map[string]Contents

// Contents contains the elements of one set, indexed by their raw key bytes.
type Contents map[string]Element

// Element is the data stored under one key of a set.
type Element struct {
	Value   string        // raw bytes; only used in maps
	Timeout time.Duration // runs from the write; changing only Timeout causes no write
}

// Add adds an element to the named set in e, with a timeout of at least 1 ms. value is nil unless
// the set is a map.
func (e Elements) Add(set string, key, value []byte, timeout time.Duration) {
	if e[set] == nil {
		e[set] = Contents{}
	}
	e[set][string(key)] = Element{string(value), max(timeout, time.Millisecond)} // zero would never expire
}

// without returns the elements of c that are missing from other or have a different value there.
func (c Contents) without(other Contents) []nftables.SetElement {
	if reflect.ValueOf(c).UnsafePointer() == reflect.ValueOf(other).UnsafePointer() { // the same map
		return nil
	}
	out := make([]nftables.SetElement, 0, max(len(c)-len(other), 0))
	for key, e := range c {
		if o, ok := other[key]; !ok || o.Value != e.Value {
			out = append(out, nftables.SetElement{Key: []byte(key), Val: []byte(e.Value), Timeout: e.Timeout})
		}
	}
	return out
}

// update changes the kernel's set elements from before to want, in one transaction. It writes only
// the differences, unless all is true. In that case it flushes and refills the sets to restart the
// timeouts, because before Linux 6.12 adding an element again does not update its timeout.
func (t *Table) update(before, want Elements, all bool) error {
	if err := t.open(); err != nil {
		return err
	}
	for i, s := range t.layout.Sets {
		set, had := t.librarySet(i, s), before[s.Name]
		if all && len(had) > 0 {
			t.conn.FlushSet(set)
			had = nil
		}
		if err := errors.Join(t.deleteElements(set, had.without(want[s.Name])), inChunks(t.conn.SetAddElements, set, want[s.Name].without(had))); err != nil {
			return err
		}
	}
	return t.conn.Flush()
}

// deleteElements queues the deletion of elements. Deleting an element that has expired would fail the
// transaction, so it first adds the elements whose timeout is about to end.
func (t *Table) deleteElements(set *nftables.Set, elements []nftables.SetElement) error {
	var expiring []nftables.SetElement
	keys := make([]nftables.SetElement, len(elements))
	for i, e := range elements {
		keys[i].Key = e.Key
		if e.Timeout < time.Second {
			e.Timeout = time.Minute // outlasts the transaction
			expiring = append(expiring, e)
		}
	}
	return errors.Join(inChunks(t.conn.SetAddElements, set, expiring), inChunks(t.conn.SetDeleteElements, set, keys))
}

// Amend replaces the elements before, a part of the last write, with after, in one transaction. Each
// Timeout in before is the element's remaining time. Unlike Set, Amend does not check the rules. After an
// error the table is unchanged.
func (t *Table) Amend(before, after Elements) error {
	if len(before)+len(after) == 0 {
		return nil
	}
	if err := t.closeOnError(t.update(before, after, false)); err != nil {
		return err
	}
	for set, contents := range before {
		for key := range contents {
			delete(t.elements[set], key)
		}
	}
	for set, contents := range after {
		for key, e := range contents {
			t.elements.Add(set, []byte(key), []byte(e.Value), e.Timeout)
		}
	}
	return nil
}

// RenewSet restarts the timeouts in the named set by rewriting the elements from the last call to
// Set. It does nothing if there are none.
func (t *Table) RenewSet(name string) error {
	i := slices.IndexFunc(t.layout.Sets, func(s Set) bool { return s.Name == name })
	if i < 0 || !t.known || len(t.elements[name]) == 0 {
		return nil
	}
	if err := t.open(); err != nil {
		return err
	}
	set := t.librarySet(i, t.layout.Sets[i])
	t.conn.FlushSet(set)
	if err := inChunks(t.conn.SetAddElements, set, t.elements[name].without(nil)); err != nil {
		return t.closeOnError(err)
	}
	return t.closeOnError(t.conn.Flush())
}

// inChunks splits elements into batches that fit into one netlink message, and calls do for each
// batch. It stops at the first error.
func inChunks(do func(*nftables.Set, []nftables.SetElement) error, set *nftables.Set, elements []nftables.SetElement) error {
	for part := range slices.Chunk(elements, maxElementsPerMessage) {
		if err := do(set, part); err != nil {
			return err
		}
	}
	return nil
}

// Read returns the elements of the named set from the kernel, with each Timeout set to the
// remaining time. It fails if the set does not exist.
func (t *Table) Read(set string) (Contents, error) {
	if err := t.open(); err != nil {
		return nil, err
	}
	elements, err := t.conn.GetSetElements(&nftables.Set{Table: &t.table, Name: set})
	out := Contents{}
	for _, e := range elements {
		out[string(e.Key)] = Element{string(e.Val), e.Expires}
	}
	return out, t.closeOnError(err)
}

// Count contains the packet and byte counters of one element of a dynamic set.
type Count struct {
	Packets, Bytes uint64
	Left           time.Duration // until the element times out
}

// ReadCounts returns the counters of the named set's elements, indexed by their raw key bytes. It
// fails if the set does not exist.
func (t *Table) ReadCounts(set string) (map[string]Count, error) {
	if err := t.open(); err != nil {
		return nil, err
	}
	elements, err := t.conn.GetSetElements(&nftables.Set{Table: &t.table, Name: set})
	out := make(map[string]Count, len(elements)) // the kernel may list an element twice while a set grows
	for _, e := range elements {
		if e.Counter != nil {
			out[string(e.Key)] = Count{e.Counter.Packets, e.Counter.Bytes, e.Expires}
		}
	}
	return out, t.closeOnError(err)
}
