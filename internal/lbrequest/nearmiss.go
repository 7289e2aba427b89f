package lbrequest

import (
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A near miss is an annotation such as metallb.universe.io/address-pool, whose whole name is almost
// the name of a request for addresses or pools. Ignoring it could give an internal Service a public IP.

const (
	maxEdits       = 3   // apart from case and hyphens
	maxAnnotations = 100 // a Service with more is not examined, or it could delay all others
)

// nearMisses returns the names of the near misses that have a value and lack our prefix, in any order.
func nearMisses(annotations map[string]string, dialects []config.Dialect) (out []string) {
	if len(annotations) == 0 || len(annotations) > maxAnnotations {
		return nil
	}
	requests := requestNames(dialects)
	for name, value := range annotations {
		if strings.HasPrefix(name, prefix) || strings.TrimSpace(value) == "" {
			continue
		}
		if meant := nearest(name, requests); meant != "" && meant != name {
			out = append(out, name)
		}
	}
	return out
}

// A requestName is the name of an annotation that requests addresses or pools.
type requestName struct{ name, folded string }

// requestNames returns our own names, and the names of the products in dialects.
func requestNames(dialects []config.Dialect) (out []requestName) {
	for _, d := range slices.Concat([]config.Dialect{ours}, dialects) {
		set := annotationsOf(d)
		for _, name := range slices.Concat(set.addresses, set.pools) {
			out = append(out, requestName{name, fold(name)})
		}
	}
	return out
}

// nearest returns the request's name that is closest to name, or "" if none is within maxEdits.
func nearest(name string, requests []requestName) (best string) {
	folded, least := fold(name), maxEdits+1
	for _, r := range requests {
		if d := config.EditDistance(folded, r.folded, least); d < least {
			best, least = r.name, d
		}
	}
	return best
}

func fold(name string) string { return strings.ReplaceAll(strings.ToLower(name), "-", "") }
