package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"go4.org/netipx"
)

// item is one address, CIDR or range from an address list, with its position and original text.
type item struct {
	place
	text string
	span netipx.IPRange
}

// itemList is a decoded address list. resolveHostParts marks it as broken if part of it failed to
// decode, which means that items may be missing.
type itemList struct {
	items  []item
	broken bool
}

const addressList = "a list of addresses, CIDRs or ranges"

const acceptedForms = "expected an IPv4 or IPv6 address, CIDR or range, " +
	"such as 192.0.2.10, 192.0.2.0/28 or 192.0.2.10-192.0.2.20"

// addresses returns the shape of a list of addresses, CIDRs and ranges. One entry may contain
// several of them, separated by commas. example is a valid value, for error messages and the
// reference.
func addresses(example string, rules listRules) shape[itemList] {
	return itemsOf(list(addressList, example, entry(parseItem, acceptedForms), rules))
}

// excludeList returns the shape of a pool's exclude list. It is like addresses, but also accepts
// host parts, so the check for special-purpose addresses is left to separateHostParts.
func excludeList(example string) shape[itemList] {
	return itemsOf(list(addressList, example, entry(parseSpan, acceptedForms), listRules{}))
}

// itemsOf wraps the shape of an address list so that the items of all entries are flattened into
// one itemList.
func itemsOf(entries shape[[][]item]) shape[itemList] {
	return shape[itemList]{spec: entries.spec, read: func(d *decoder, n node) (itemList, bool) {
		read, ok := entries.from(d, n)
		var out itemList
		for _, items := range read {
			out.items = append(out.items, items...)
		}
		return out, ok
	}}
}

// entry returns the shape of one string in an address list. It splits the string at commas and
// calls parse on each part. forms describes the accepted syntax, and is appended to parse errors.
func entry(parse func(string) (netipx.IPRange, error), forms string) shape[[]item] {
	s := spec{
		what: "an address, a CIDR or a range", example: "192.0.2.10-192.0.2.20",
		schema: map[string]any{"type": "string", "pattern": `^[0-9A-Fa-f.:/,\s-]+$`},
	}
	return shape[[]item]{spec: s, read: func(d *decoder, n node) ([]item, bool) {
		if !n.isText() {
			d.mismatch(n, s.unquotedIPv6(n))
			return nil, false
		}
		var out []item
		for text := range strings.SplitSeq(n.Value, ",") {
			text = strings.TrimSpace(text)
			span, err := parse(text)
			if err != nil {
				d.fail(n.place(), "%s: %v; %s", quote(text), err, forms)
				continue
			}
			out = append(out, item{place: n.place(), text: text, span: span})
		}
		return out, true
	}}
}

// unquotedIPv6 improves the example in s if n is an unquoted IPv6 address that ends in a colon,
// which YAML parses as a mapping key. The example becomes that address in quotes. Otherwise s is
// returned unchanged.
func (s spec) unquotedIPv6(n node) spec {
	if n.Kind == yaml.MappingNode && len(n.Content) == 2 && (node{Node: n.Content[1]}).isNull() {
		if _, err := netip.ParseAddr(n.Content[0].Value + ":"); err == nil {
			s.example = strconv.Quote(n.Content[0].Value + ":")
		}
	}
	return s
}

// parseItem parses an address, CIDR or range, and rejects special-purpose addresses such as
// loopback. The error gives only the reason, so callers should quote text.
func parseItem(text string) (netipx.IPRange, error) {
	span, err := parseSpan(text)
	if err != nil {
		return netipx.IPRange{}, err
	}
	return span, checkNotSpecial(span)
}

// parseSpan parses an address, CIDR or range. Unlike parseItem, it accepts special-purpose
// addresses.
func parseSpan(text string) (netipx.IPRange, error) {
	if err := checkSpelling(text); err != nil {
		return netipx.IPRange{}, err
	}
	var span netipx.IPRange
	var err error
	switch {
	case strings.Contains(text, "/"):
		span, err = parseCIDR(text)
	case strings.Contains(text, "-"):
		span, err = parseRange(text)
	default:
		var addr netip.Addr
		addr, err = parseAddr(text)
		span = netipx.IPRangeFrom(addr, addr)
	}
	return span, err
}

// checkSpelling returns an error for common mistakes in an address entry: an empty string, a
// template placeholder, a Unicode dash, or two addresses without a proper separator.
func checkSpelling(text string) error {
	switch {
	case text == "":
		return errors.New("the entry is empty")
	case strings.ContainsAny(text, "${}<>"):
		return errors.New("this is an unfilled template placeholder")
	case strings.ContainsAny(text, "‐‑‒–—―−"):
		return errors.New("the dash is not an ASCII hyphen")
	case strings.Count(text, ".") == 7 && !strings.Contains(text, "-"):
		parts := strings.Split(text, ".")
		first, last := strings.Join(parts[:4], "."), strings.Join(parts[4:], ".")
		return fmt.Errorf("two addresses without a dash between them: %s-%s", shorten(first), shorten(last))
	case len(strings.Fields(text)) > 1 && !strings.ContainsAny(text, "-/"):
		return errors.New("contains a space: write each address as its own entry")
	}
	return nil
}

func parseRange(text string) (netipx.IPRange, error) {
	left, right, _ := strings.Cut(text, "-")
	left, right = strings.TrimSpace(left), strings.TrimSpace(right)
	first, err := parseAddr(left)
	if err != nil {
		return netipx.IPRange{}, err
	}
	last, err := parseAddr(right)
	switch {
	case err != nil && !strings.ContainsAny(right, ".:-") && right != "":
		return netipx.IPRange{}, errors.New("the last address is incomplete" + fullRangeHint(left, right))
	case err != nil:
		return netipx.IPRange{}, err
	case first.BitLen() != last.BitLen():
		return netipx.IPRange{}, errors.New("one end is IPv4, the other IPv6")
	case last.Less(first):
		return netipx.IPRange{}, fmt.Errorf("reversed, the first address is above the last: write %s-%s", last, first)
	}
	return netipx.IPRangeFrom(first, last), nil
}

// fullRangeHint returns an error suffix that spells out an abbreviated range, such as ": write
// 10.0.0.1-10.0.0.9" for first "10.0.0.1" and last "9". It returns "" if that yields no valid
// address.
func fullRangeHint(first, last string) string {
	cut := strings.LastIndexAny(first, ".:") + 1
	whole, err := netip.ParseAddr(first[:cut] + last)
	if err != nil {
		return ""
	}
	return fmt.Sprintf(": write %s-%s", first, whole)
}

func parseCIDR(text string) (netipx.IPRange, error) {
	left, right, _ := strings.Cut(text, "/")
	if strings.Contains(left, "-") || strings.Contains(right, "-") && !strings.HasPrefix(right, "-") {
		return netipx.IPRange{}, errors.New("a range goes from address to address, without prefix lengths")
	}
	addr, err := parseAddr(left)
	if err != nil {
		return netipx.IPRange{}, err
	}
	bits, err := strconv.Atoi(right)
	if err != nil || bits < 0 || bits > addr.BitLen() || !decimal.MatchString(right) {
		return netipx.IPRange{}, fmt.Errorf("%s is not a prefix length from 0 to %d", quote(right), addr.BitLen())
	}
	prefix := netip.PrefixFrom(addr, bits)
	whole := netipx.RangeOfPrefix(prefix.Masked())
	if prefix.Masked().Addr() != addr {
		return netipx.IPRange{}, fmt.Errorf("host bits are set: for %s write %s", formatRange(whole), prefix.Masked())
	}
	return whole, nil
}

func parseAddr(text string) (netip.Addr, error) {
	for part := range strings.SplitSeq(text, ".") {
		if len(part) > 1 && part[0] == '0' && !strings.Contains(text, ":") {
			return netip.Addr{}, fmt.Errorf("leading zero in %s, which some programs read as octal", quote(part))
		}
	}
	addr, err := netip.ParseAddr(text)
	switch {
	case err != nil:
		return netip.Addr{}, fmt.Errorf("%s is not an address%s", quote(text), reasonOf(err))
	case addr.Zone() != "":
		return netip.Addr{}, fmt.Errorf("%s has a zone: a pool address must be valid on every node", addr)
	case addr.Is4In6():
		return netip.Addr{}, fmt.Errorf("%s is an IPv4-mapped address: write %s", text, addr.Unmap())
	}
	return addr, nil
}

// reasonOf extracts the specific reason from a netip parse error, prefixed with ": ". It returns ""
// if the error is only the generic "unable to parse IP".
func reasonOf(err error) string {
	_, reason, found := strings.Cut(err.Error(), "): ")
	if !found || strings.Contains(reason, "unable to parse IP") {
		return ""
	}
	return ": " + reason
}

// formatRange formats r as "first-last", or as a single address if both ends are equal.
func formatRange(r netipx.IPRange) string {
	if r.From() == r.To() {
		return r.From().String()
	}
	return r.String()
}

// CheckAddress returns an error unless text is an address, CIDR or range that is allowed in a pool.
// The error gives only the reason, so callers should quote text.
func CheckAddress(text string) error {
	_, err := parseItem(text)
	return err
}
