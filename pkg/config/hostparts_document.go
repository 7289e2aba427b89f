package config

import (
	"errors"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// subnetDoc is a pool's subnet section as decoded.
type subnetDoc struct {
	interfaceName string
	within        []placed[string]
}

var subnetShape = object(
	"a mapping", `{within: ["fd12:3456:789a::/48"]}`, func() subnetDoc { return subnetDoc{} },
	field("interface", interfacePattern(), func(s *subnetDoc) *string { return &s.interfaceName },
		"The interface whose subnet is used, as a name or a glob. Default: the interface of the Node's InternalIP, or any interface if `within` is set."),
	field("within", list("a list of CIDRs", `["fd12:3456:789a::/48"]`, withPlace(enclosingPrefix()), listRules{empty: "remove the key to use the subnet of the Nodes"}),
		func(s *subnetDoc) *[]placed[string] { return &s.within },
		"A prefix that must contain the subnet, one per family. Default for IPv6: `2000::/3`."),
)

func enclosingPrefix() shape[string] {
	return text("a CIDR", `"fd12:3456:789a::/48"`, checkEnclosingPrefix, map[string]any{"pattern": `^[0-9A-Fa-f.:]+/[0-9]+$`})
}

func checkEnclosingPrefix(s string) string {
	if prefix, _ := netip.ParsePrefix(s); prefix.Bits() == 0 && prefix.Addr().Is6() {
		return "encloses both global and unique local addresses: write 2000::/3, or the /48 of your unique local addresses"
	}
	return checkCIDR(s)
}

// hostPartList returns the shape of a list of host parts, such as ::100-::1ff. The syntax is the
// same as for addresses.
func hostPartList(example string, rules listRules) shape[itemList] {
	const forms = `expected a host part or a range of them, such as "::100-::1ff" or 0.0.0.200-0.0.0.220`
	return itemsOf(list("a list of host parts or ranges", example, entry(parseHostParts, forms), rules))
}

func parseHostParts(text string) (netipx.IPRange, error) {
	span, err := parseSpan(text)
	switch {
	case err != nil:
		return netipx.IPRange{}, err
	case !IsHostPart(span.To()):
		return netipx.IPRange{}, errors.New("this has a network part, so it belongs under addresses")
	case span.From().IsUnspecified():
		return netipx.IPRange{}, errors.New("host part 0 is the address of the subnet itself")
	}
	return span, nil
}

// selectedHostPart is a range of host parts with its pool's subnet selector.
type selectedHostPart struct {
	item
	selector SubnetSelector
}

// resolveHostParts validates each pool's host parts, combines them with the pool's subnet from
// d.subnets, and adds the resulting addresses to the pool in place. Host parts without a subnet add
// no addresses. names[i] is the name of pools[i].
func (d *decoder) resolveHostParts(pools []placed[poolDoc], names []string) {
	subnets := map[string][]PoolSubnet{}
	for _, s := range d.subnets {
		subnets[s.Pool] = append(subnets[s.Pool], s)
	}
	var all []selectedHostPart
	for i := range pools {
		doc, path := &pools[i].value, pools[i].path
		doc.addresses.broken = !d.readOK(path, "addresses")
		doc.hostParts.broken = !d.readOK(path, "hostParts")
		hostParts := d.separateHostParts(doc)
		ranges, _ := d.pool(hostParts, "not in the pool's hostParts")
		doc.HostParts = d.hostPartsByFamily(*doc, ranges.Ranges, subnets[names[i]])
		for _, h := range doc.HostParts {
			if d.readOK(path, "subnet", "exclude") {
				all = append(all, h.selected(doc.hostParts.items)...)
			}
			if h.Subnet.IsValid() && d.fit(doc.hostParts.items, h.Subnet) {
				doc.addInSubnet(hostParts, h.Subnet)
			}
		}
	}
	d.checkNoOverlapInSubnets(all)
}

// separateHostParts returns a pool whose addresses, exclusions and reservations are the host parts
// of doc, so that they can be validated like ordinary addresses. It removes the host parts from
// doc.exclude, and records errors for misplaced entries.
func (d *decoder) separateHostParts(doc *poolDoc) poolDoc {
	out := poolDoc{addresses: doc.hostParts}
	hasHostParts := len(doc.hostParts.items) > 0 || doc.hostParts.broken
	excluded := doc.exclude.items
	doc.exclude.items = nil
	for _, it := range excluded {
		err := checkNotSpecial(it.span)
		switch {
		case hasHostParts && IsHostPart(it.span.To()):
			out.exclude.items = append(out.exclude.items, it)
		case err != nil:
			d.fail(it.place, "%s: %v; %s", quote(it.text), err, acceptedForms)
		default:
			doc.exclude.items = append(doc.exclude.items, it)
		}
	}
	for _, r := range doc.reservations {
		r.value.addresses = r.value.hostParts
		out.reservations = append(out.reservations, r)
	}
	for _, it := range doc.addresses.items {
		if hasHostParts && IsHostPart(it.span.From()) {
			d.fail(it.place, "%s is a host part, so it belongs under hostParts", quote(it.text))
		}
	}
	if !hasHostParts && doc.subnet.path != "" {
		d.fail(doc.subnet.place, "chooses the subnet of hostParts, and the pool has none")
	}
	return out
}

// hostPartsByFamily groups a pool's host parts by family, and attaches each family's selector from
// doc and its chosen subnet from subnets. ranges are the host parts after exclusions. It also
// validates subnet.within.
func (d *decoder) hostPartsByFamily(doc poolDoc, ranges []netipx.IPRange, subnets []PoolSubnet) []HostParts {
	var out []HostParts
	for _, f := range []Family{IPv4, IPv6} {
		h := HostParts{Family: f, Selector: SubnetSelector{Interface: doc.subnet.value.interfaceName}}
		isWritten := len(inFamily(f, doc.hostParts.items)) > 0
		for _, within := range doc.subnet.value.within {
			prefix, _ := netip.ParsePrefix(within.value)
			switch {
			case checkEnclosingPrefix(within.value) != "": // already reported
			case FamilyOf(prefix.Addr()) != f:
			case !isWritten && !doc.hostParts.broken:
				d.fail(within.place, "%s is for %s, and the pool has no %[2]s host parts", quote(within.value), f)
			case h.Selector.Within.IsValid():
				d.fail(within.place, "%s is a second %s prefix: a pool has one subnet per family", quote(within.value), f)
			default:
				h.Selector.Within = prefix
			}
		}
		for _, r := range ranges {
			if FamilyOf(r.From()) == f {
				h.Ranges = append(h.Ranges, r)
			}
		}
		for _, s := range subnets {
			if FamilyOf(s.Subnet.Addr()) == f {
				h.Subnet, h.Former = s.Subnet, s.Former
			}
		}
		if len(h.Ranges) > 0 {
			out = append(out, h)
		}
	}
	return out
}

func inFamily(f Family, items []item) []item {
	return slices.DeleteFunc(slices.Clone(items), func(it item) bool { return FamilyOf(it.span.From()) != f })
}

// fit reports whether all hostParts of subnet's family fit in subnet, and records an error for each
// that does not.
func (d *decoder) fit(hostParts []item, subnet netip.Prefix) bool {
	last := lastHostPart(subnet)
	allFit := true
	for _, it := range inFamily(FamilyOf(last), hostParts) {
		if last.Less(it.span.To()) {
			d.fail(it.place, "%s does not fit subnet %s, whose last host part is %s", quote(it.text), subnet, last)
			allFit = false
		}
	}
	return allFit
}

// addInSubnet converts the addresses, exclusions and reservations of hostParts (a result of
// separateHostParts) to full addresses in subnet, and adds them to doc. Each keeps its position and
// text, so that errors quote the user's input.
func (doc *poolDoc) addInSubnet(hostParts poolDoc, subnet netip.Prefix) {
	add := func(to *itemList, from itemList) {
		for _, it := range inFamily(FamilyOf(subnet.Addr()), from.items) {
			it.span = netipx.IPRangeFrom(inSubnet(subnet, it.span.From()), inSubnet(subnet, it.span.To()))
			if it.span.IsValid() { // otherwise it is outside the pool, which has been reported
				to.items = append(to.items, it)
			}
		}
	}
	add(&doc.addresses, hostParts.addresses)
	add(&doc.exclude, hostParts.exclude)
	for i, r := range hostParts.reservations {
		add(&doc.reservations[i].value.addresses, r.value.addresses)
	}
}

// selected pairs each range of h with h's subnet selector. For error messages, each result has the
// position and text of the entry of written in which the range begins.
func (h HostParts) selected(written []item) []selectedHostPart {
	ascending := slices.SortedFunc(slices.Values(written), func(a, b item) int { return a.span.From().Compare(b.span.From()) })
	var out []selectedHostPart
	for _, r := range h.Ranges {
		for ascending[0].span.To().Less(r.From()) {
			ascending = ascending[1:]
		}
		it := ascending[0]
		it.span = r
		out = append(out, selectedHostPart{it, h.Selector})
	}
	return out
}

// checkNoOverlapInSubnets records an error for pools with equal subnet selectors and overlapping
// host parts. This works offline, before the subnets are known.
func (d *decoder) checkNoOverlapInSubnets(all []selectedHostPart) {
	var selectors []SubnetSelector // in file order
	items := map[SubnetSelector][]item{}
	for _, h := range all {
		if items[h.selector] == nil {
			selectors = append(selectors, h.selector)
		}
		items[h.selector] = append(items[h.selector], h.item)
	}
	for _, s := range selectors {
		d.checkNoOverlap(items[s])
	}
}
