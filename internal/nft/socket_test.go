package nft

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// layoutWithSets returns a layout with one rule, and n sets named s0, s1 and so on.
func layoutWithSets(n int) (l Layout) {
	l.Add(Chain{Name: "chain"}, Expr{&expr.Verdict{Kind: expr.VerdictAccept}})
	for i := range n {
		l.Sets = append(l.Sets, Set{Name: fmt.Sprint("s", i), Key: nftables.TypeIPAddr})
	}
	return l
}

func newTestTable(t *testing.T, name string) *Table {
	table := NewTable(nftables.TableFamilyIPv4, name)
	t.Cleanup(table.Close)
	return table
}

// The kernel refuses to allocate the huge set, and sends one reply for the whole transaction. The
// test has its own machine, because older kernels would attempt the allocation.
func TestRealKernelOutOfMemoryFailsOneWrite(t *testing.T) {
	if kernel.EmulateAlways(t) {
		return
	}
	table := NewTable(nftables.TableFamilyIPv4, "test")
	if err := table.open(); err != nil {
		t.Fatal(err)
	}
	huge := &nftables.Set{Table: table.conn.AddTable(&table.table), ID: 100, Name: "huge", KeyType: nftables.TypeIPAddr, Size: 1 << 30}
	if err := table.conn.AddSet(huge, nil); err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{unix.ENOMEM, nil} {
		result := make(chan error, 1)
		go func() { result <- table.Set(layoutWithSets(1), nil) }()
		select {
		case err := <-result:
			if !errors.Is(err, want) {
				t.Fatalf("Set: %v, want %v", err, want)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("Set hangs")
		}
	}
	table.Close() // not deferred, because it could wait for a Set that hangs
}

// The kernel runs one transaction at a time, and needs quadratic time for one with many sets.
func TestWritesSucceedDuringALargeTransaction(t *testing.T) {
	h := wire.NewHost(t, "node")
	ours, other := newTestTable(t, "ours"), newTestTable(t, "other")
	slow, finish := context.WithCancel(t.Context())
	h.Go(func(context.Context) error {
		defer finish()
		return other.Set(layoutWithSets(10000), nil)
	})
	elements := Elements{}
	elements.Add("s0", []byte{192, 0, 2, 1}, nil, time.Hour)
	var longest time.Duration
	for slow.Err() == nil {
		began := time.Now()
		var err error
		h.Do(func() { err = ours.Renew(layoutWithSets(1), elements) })
		h.Must(err)
		longest = max(longest, time.Since(began))
		time.Sleep(10 * time.Millisecond)
	}
	t.Logf("the slowest write took %v", longest)
}

func TestReadReturnsAllPartsOfADump(t *testing.T) {
	h := wire.NewHost(t, "node")
	table := newTestTable(t, "test")
	for _, size := range []int{0, 1, 10000} {
		elements := Elements{}
		for i := range size {
			elements.Add("s0", []byte{10, 0, byte(i >> 8), byte(i)}, nil, time.Hour)
		}
		var err error
		h.Do(func() { err = table.Set(layoutWithSets(1), elements) })
		h.Must(err)
		// A dump may skip elements while the kernel resizes the set in the background.
		wire.Eventually(t, 10*time.Second, 10*time.Millisecond, func() error {
			var got Contents
			h.Do(func() { got, err = table.Read("s0") })
			h.Must(err)
			if len(got) != size {
				return fmt.Errorf("read %d elements, want %d", len(got), size)
			}
			return nil
		})
	}
}
