package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/cputime"
)

const start = "apiVersion: " + APIVersion + "\nkind: " + Kind + "\n"

func TestErrorsAreLimitedToAHundred(t *testing.T) {
	_, err := Load([]byte(start + "pools:\n- addresses: [" + strings.Repeat("x,", 400_000) + "]\n"))
	var errs Errors
	if !errors.As(err, &errs) || len(errs) != maxErrors+1 || len(err.Error()) > 100_000 {
		t.Fatalf("%d errors in %d bytes", len(errs), len(err.Error()))
	}
	if last := errs[maxErrors].Error(); last != "line 4: 399900 more errors not shown" {
		t.Error(last)
	}
}

func TestErrorsTruncateLongValues(t *testing.T) {
	long := strings.Repeat("1", 500_000)
	for name, pools := range map[string]string{
		"address":  "- addresses: [" + long + "]",
		"zone":     "- addresses: ['fe80::1%" + long + "']",
		"pair":     "- addresses: [1.1.1." + long + ".1.1.1." + long + "]",
		"selector": "- {addresses: [192.0.2.1], serviceSelector: 'a in (" + long + "'}",
		"number":   "- {addresses: [192.0.2.1], name: " + long + "}",
		"key":      "- {addresses: [192.0.2.1], " + long + ": 1}",
	} {
		if _, err := Load([]byte(start + "pools:\n" + pools + "\n")); err == nil || len(err.Error()) > 3_000 {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}

func TestOversizedInputIsRefusedAtOnce(t *testing.T) {
	for name, c := range map[string]struct{ document, want string }{
		"one line":       {start + "clusterName: " + strings.Repeat("x", 10<<20), "at most 1048576 are read"},
		"advertisements": {start + "pools: [{addresses: [192.0.2.1]}]\nadvertisements:\n" + strings.Repeat("- {layer2: {}}\n", 5_001), "has 5001 items, and at most 5000 are read"},
		"peers":          {start + "pools: [{addresses: [192.0.2.1]}]\nbgp:\n  peers:\n" + strings.Repeat("  - {}\n", 2_001), "has 2001 items, and at most 2000 are read"},
	} {
		err := loadInTime(t, name, c.document, time.Second)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Count(err.Error(), "\n") > 0 {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}

// loadInTime returns the error of Load, and fails the test if Load needs more CPU time than limit.
func loadInTime(t *testing.T, name, document string, limit time.Duration) (err error) {
	t.Helper()
	cputime.Check(t, func(s *cputime.Sample) {
		took := cputime.Of(func() { _, err = Load([]byte(document)) })
		s.AtMost(fmt.Sprintf("%s, %d kB", name, len(document)>>10), took, limit)
	})
	return err
}

// repeated concatenates write(i) for i from 0 to n-1.
func repeated(n int, write func(i int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(write(i))
	}
	return b.String()
}

// TestLargestDocumentsAreReadSoon loads configurations near each size limit, to catch quadratic
// running time.
func TestLargestDocumentsAreReadSoon(t *testing.T) {
	if racing {
		t.Skip("the race detector costs more than what is looked for")
	}
	pools := repeated(8_000, func(i int) string {
		return fmt.Sprintf("- {name: p%d, addresses: [10.%d.%d.0/24]}\n", i, i/250, i%250)
	})
	peers := repeated(2_000, func(i int) string {
		return fmt.Sprintf("  - {name: r%d, address: 192.0.2.1, asn: 65001, nodeSelector: rack=r%d}\n", i, i)
	})
	bgp := "bgp:\n  localASN: 65000\n  backend: frr\n  peers:\n" + peers
	for name, document := range map[string]string{
		"one long line": start + "clusterName: a # " + strings.Repeat("x", 1_000_000) + "\npools: [{addresses: [192.0.2.1]}]",
		"pools":         start + "pools:\n" + pools,
		"peers":         start + "pools: [{addresses: [192.0.2.1]}]\n" + bgp,
		"advertisements": start + "pools:\n" + pools + bgp + "advertisements:\n" + repeated(5_000, func(i int) string {
			return fmt.Sprintf("- {name: a%d, pools: [p%d], bgp: {localPref: %d, aggregationLength: 24}}\n", i, i, i)
		}),
		"advertisements of all pools": start + "pools:\n" + pools + bgp + "advertisements:\n" + repeated(5_000, func(i int) string {
			return fmt.Sprintf("- {name: a%d, bgp: {peers: [r%d], localPref: %d, aggregationLength: 24}}\n", i, i%2_000, i%2_000)
		}),
		"single host parts": start + "pools:\n- hostParts: [" + repeated(65_000, func(i int) string {
			return fmt.Sprintf("'::%x:1',", i)
		}) + "]",
		"machines": start + "pools:\n" + pools + "nodes:\n  inventory:\n" + repeated(10_000, func(i int) string {
			return fmt.Sprintf("  - {name: n%d, addresses: [172.16.%d.%d]}\n", i, i/250, i%250)
		}),
	} {
		if err := loadInTime(t, name, document, 5*time.Second); err != nil {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}
