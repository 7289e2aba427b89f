package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// poolKey identifies a pool by its product and original name.
type poolKey struct {
	product config.Dialect
	name    string
}

// addPool adds p under its original name, which namePools may change later. It records an error
// instead if the same product already has a pool with that name.
func (im *importer) addPool(p pool) {
	key := poolKey{p.product, p.sourceName}
	if other, taken := im.poolOrigins[key]; taken {
		p.from.errorf("", "the pool %q is also defined in %s: names must be unique", p.sourceName, other.at("").where())
		return
	}
	im.poolOrigins[key] = p.from
	im.poolBytes += p.minBytes()
	p.Name = p.sourceName
	im.pools = append(im.pools, p)
}

// namePools gives each pool a valid, unique name, and updates the references in advertisements.
// Names that are already valid take precedence over generated names. It also sorts the pools stably
// by descending priority, so that they are listed in allocation order.
func (im *importer) namePools() {
	slices.SortStableFunc(im.pools, func(a, b pool) int { return cmp.Compare(b.Priority, a.Priority) })
	taken := map[string]bool{}
	stays := make([]bool, len(im.pools))
	for i, p := range im.pools {
		stays[i] = !taken[p.sourceName] && uniqueName(p.sourceName, map[string]bool{}) == p.sourceName
		if stays[i] {
			taken[p.sourceName] = true
		}
	}
	renamed := map[string]string{}
	for i := range im.pools {
		p := &im.pools[i]
		p.Name = p.sourceName
		if !stays[i] {
			p.Name = uniqueName(p.sourceName, taken)
			p.from.note("", "the pool %q is renamed to %q, because pool names must be unique and consist of lower-case letters, digits, - and .: update Services that request it by name", p.sourceName, p.Name)
		}
		renamed[string(p.product)+"/"+p.sourceName] = p.Name
	}
	for i := range im.adverts {
		a := &im.adverts[i]
		for j, name := range a.Pools {
			a.Pools[j] = renamed[string(a.product)+"/"+name]
		}
		slices.Sort(a.Pools)
		a.Pools = slices.Compact(a.Pools)
	}
}

// uniqueName converts name to a valid name that is not in taken, and adds the result to taken. It
// converts to lower case, replaces invalid characters with hyphens, and appends a number if
// necessary.
func uniqueName(name string, taken map[string]bool) string {
	base := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9', r == '-', r == '.':
			return r
		}
		return '-'
	}, strings.ToLower(name))
	base = strings.Trim(base[:min(len(base), 200)], "-.")
	for strings.Contains(base, "..") || strings.Contains(base, ".-") || strings.Contains(base, "-.") {
		base = strings.NewReplacer("..", ".", ".-", "-", "-.", "-").Replace(base)
	}
	if base == "" {
		base = "unnamed"
	}
	out := base
	for n := 2; taken[out]; n++ {
		out = fmt.Sprintf("%s-%d", base, n)
	}
	taken[out] = true
	return out
}
