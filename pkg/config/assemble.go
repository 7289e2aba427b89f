package config

import (
	"slices"
	"strings"

	"go4.org/netipx"
)

// defaultName is given to an unnamed pool, advertisement, peer or BFD profile. Only one of each
// kind may be unnamed.
const defaultName = "default"

// assemble builds the Config from the decoded doc, and runs the checks that span several keys. It
// also modifies the pools in doc, resolving their host parts to addresses.
func (d *decoder) assemble(doc documentDoc) Config {
	c := Config{
		ClusterName:  doc.clusterName,
		Services:     doc.services,
		Membership:   doc.membership,
		Placement:    doc.placement,
		ExcludeLabel: doc.excludeLabel, DataPathCheck: doc.dataPathCheck, DrainOnCordon: doc.drainOnCordon, SYNCheck: doc.synCheck,
	}
	s := scope{aliases: doc.bgp.aliases, backend: doc.bgp.backend.value}
	pools := poolEntities(doc.pools)
	names := d.names("pool", pools)
	s.pools.complete = d.allNamesRead("pools", pools)
	s.peers.complete = d.allNamesRead("bgp.peers", peerEntities(doc.bgp.peers))
	d.resolveHostParts(doc.pools, names)
	for i, name := range names {
		pool, whole := d.pool(doc.pools[i].value, "not in the pool's addresses")
		pool.Name = name
		if !d.readOK(doc.pools[i].path, "exclude") {
			pool.Ranges = nil // its ranges are unknown, so avoid false overlap errors
		}
		c.Pools = append(c.Pools, pool)
		s.pools.add(name)
		if !d.readOK(doc.pools[i].path, "addresses", "hostParts") {
			whole = nil
		}
		s.poolRanges = append(s.poolRanges, whole)
	}
	d.checkPoolsDisjoint(doc.pools, c.Pools)
	c.BGP = d.bgp(doc.bgp, c.Membership.Detection)
	for _, p := range c.BGP.Peers {
		s.peers.add(p.Name)
	}
	for i, name := range d.advertisementNames(doc.advertisements) {
		advertisement := d.advertisement(doc.advertisements[i], &s)
		advertisement.Name = name
		c.Advertisements = append(c.Advertisements, advertisement)
	}
	c.Nodes = d.nodes(doc.nodes, c.Pools)
	d.checkCommunityCount(doc.advertisements, c.Advertisements)
	d.checkLocalPrefs(doc.advertisements, c)
	c.Datapath = d.datapath(doc.datapath, doc.advertisements)
	d.checkAnnouncedByOthers(doc, c)
	if len(c.Advertisements) == 0 {
		layer2 := defaultLayer2()
		c.Advertisements = []Advertisement{{Name: defaultName, Layer2: &layer2, Linger: defaultLinger}}
	}
	return c
}

// scope contains the definitions that advertisements refer to or are validated against.
type scope struct {
	pools, peers nameList
	poolRanges   [][]netipx.IPRange // each pool's ranges before exclusions
	aliases      map[string]Community
	backend      Backend
	partial      map[aggregation][]partialAggregate
}

// nameList lists the names of all pools or all peers, in file order.
type nameList struct {
	names []string // "" for an entry without a usable name
	known map[string]bool

	complete bool // no name is missing because of an error
}

func (d *nameList) add(name string) {
	if d.names = append(d.names, name); name != "" {
		if d.known == nil {
			d.known = map[string]bool{}
		}
		d.known[name] = true
	}
}

// checkReference records an error if name is not defined in to. kind is "pool" or "peer". The check
// is skipped if the names are incomplete or absent, because that has already caused an error.
func (d *decoder) checkReference(kind string, name placed[string], to nameList) {
	if to.complete && len(to.known) > 0 && !to.known[name.value] {
		known := slices.DeleteFunc(slices.Clone(to.names), func(name string) bool { return name == "" })
		d.fail(name.place, "there is no %s %s; the %ss are %s", kind, quote(name.value), kind, listing(known))
	}
}

// entity is the position and name of a pool, advertisement, peer or BFD profile.
type entity struct {
	at   place
	name placed[string]
}

func poolEntities(pools []placed[poolDoc]) []entity {
	var entities []entity
	for _, p := range pools {
		entities = append(entities, entity{p.place, p.value.name})
	}
	return entities
}

func (d *decoder) advertisementNames(advertisements []placed[advertisementDoc]) []string {
	var entities []entity
	for _, a := range advertisements {
		entities = append(entities, entity{a.place, a.value.name})
	}
	return d.names("advertisement", entities)
}

// names returns the name of each entity, using defaultName for one unnamed entity. It records an
// error, and returns "" in that position, for a duplicate name or a second unnamed entity. what is
// the kind of entity, for messages.
func (d *decoder) names(what string, entities []entity) []string {
	names := make([]string, len(entities))
	first := map[string]entity{}
	var unnamed place
	for i, e := range entities {
		name, at := e.name.value, e.name.place
		switch {
		case !d.readOK(e.at.path, "name"):
			names[i] = name
			continue
		case name != "":
		case unnamed.path != "":
			d.fail(e.at, "has no name, and neither has %s: only one %s may be unnamed", unnamed, what)
			continue
		default:
			name, at, unnamed = defaultName, e.at, e.at
		}
		if before, taken := first[name]; taken {
			d.fail(at, "the %s name %s is already used by %s", what, quote(name), before.at)
			continue
		}
		first[name] = e
		names[i] = name
	}
	return names
}

// pool builds a Pool from the addresses, exclusions and reservations in doc, and validates them. It
// also returns the ranges before exclusions. notInPool is the error text for an exclusion or
// reservation outside the pool.
func (d *decoder) pool(doc poolDoc, notInPool string) (Pool, []netipx.IPRange) {
	d.checkNoOverlap(doc.addresses.items)
	whole := union(doc.addresses.items)
	pool := doc.Pool
	pool.Ranges = minus(whole, union(doc.exclude.items)).Ranges()
	reserved := d.reservations(doc.reservations, &pool)
	if !doc.addresses.broken {
		d.checkInside(doc.exclude.items, whole.Ranges(), notInPool)
		inside := d.checkInside(reserved, whole.Ranges(), notInPool)
		d.checkInside(inside, pool.Ranges, "excluded")
	}
	return pool, whole.Ranges()
}

// reservations adds the reservations in docs to pool, and returns all reserved addresses. It
// records errors for overlaps and for a Service that is listed twice.
func (d *decoder) reservations(docs []placed[reservationDoc], pool *Pool) []item {
	var reserved []item
	first := map[string]place{}
	for _, r := range docs {
		service, items := r.value.service, r.value.addresses.items
		before, twice := first[service]
		switch {
		case service == "":
		case twice:
			d.fail(r.place, "%s already has a reservation in this pool: %s", service, before)
		default:
			first[service] = r.place
		}
		namespace, name, _ := strings.Cut(service, "/")
		pool.Reservations = append(pool.Reservations, Reservation{
			Namespace: namespace, Name: name, Ranges: union(items).Ranges(),
		})
		reserved = append(reserved, items...)
	}
	d.checkNoOverlap(reserved)
	return reserved
}

// checkInside returns the items that lie entirely inside ranges. For every other item, it records
// an error that ends in problem.
func (d *decoder) checkInside(items []item, ranges []netipx.IPRange, problem string) []item {
	var inside []item
	for _, it := range items {
		addr, found := outside(ranges, it.span)
		switch {
		case !found:
			inside = append(inside, it)
		case it.span.From() == it.span.To():
			d.fail(it.place, "%s is %s", quote(it.text), problem)
		default:
			d.fail(it.place, "%s: %s is %s", quote(it.text), addr, problem)
		}
	}
	return inside
}

// advertisement builds an Advertisement from its decoded form. It checks that layer2 or bgp is set,
// and that the referenced pools and peers exist in s.
func (d *decoder) advertisement(from placed[advertisementDoc], s *scope) Advertisement {
	doc := from.value
	advertisement := doc.Advertisement
	advertisement.Layer2 = doc.layer2.value
	if doc.layer2.value == nil && doc.bgp.value == nil && d.readOK(from.path, "layer2", "bgp") {
		d.fail(from.place, "has neither layer2 nor bgp, so it announces nothing; for example layer2: {}")
	}
	for _, name := range doc.pools {
		d.checkReference("pool", name, s.pools)
		advertisement.Pools = append(advertisement.Pools, name.value)
	}
	if doc.bgp.value != nil {
		advertisement.BGP = d.bgpAdvertisement(doc.bgp.place, *doc.bgp.value, s)
		if d.readOK(from.path, "pools") {
			d.checkAggregates(*doc.bgp.value, advertisement.Pools, s)
		}
	}
	return advertisement
}

// union returns the set of all addresses in items.
func union(items []item) *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, it := range items {
		b.AddRange(it.span)
	}
	return built(&b)
}

// minus returns the addresses that are in a but not in b.
func minus(a, b *netipx.IPSet) *netipx.IPSet {
	var out netipx.IPSetBuilder
	out.AddSet(a)
	out.RemoveSet(b)
	return built(&out)
}

// built returns the set that b has collected. It panics if b was given an invalid range, which
// cannot happen with parsed items.
func built(b *netipx.IPSetBuilder) *netipx.IPSet {
	set, err := b.IPSet()
	if err != nil {
		panic(err)
	}
	return set
}
