package migrate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// addresses returns the valid entries of the MetalLB address list under key. It records errors for
// invalid entries and for an empty list.
func (o *object) addresses(key string) []string {
	var out []string
	if n := o.get(key); n == nil || n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
		o.errorf(key, "the pool has no addresses")
	}
	for i, text := range o.stringList(key) {
		item := fmt.Sprintf("%s[%d]", key, i)
		if a, err := netip.ParseAddr(text); err == nil {
			o.note(item, "MetalLB rejects its whole configuration for an address without a prefix length: read as %s/%d", a, a.BitLen())
		}
		out = append(out, o.address(item, text)...)
	}
	return out
}

// address splits text at commas and returns the valid addresses, CIDRs and ranges, recording errors
// at key for the rest. A CIDR with host bits is masked, with a note, because the source products
// treat it as the whole network.
func (o *object) address(key, text string) []string {
	var out []string
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if prefix, err := netip.ParsePrefix(item); err == nil && prefix != prefix.Masked() && config.CheckAddress(prefix.Masked().String()) == nil {
			whole := netipx.RangeOfPrefix(prefix)
			o.note(key, "%s has host bits set: read as %s-%s, as in the original product", item, whole.From(), whole.To())
			item = prefix.Masked().String()
		}
		if err := config.CheckAddress(item); err != nil {
			o.errorf(key, "%q: %v", item, err)
			continue
		}
		out = append(out, item)
	}
	return out
}

// selectors converts the list of ORed label selectors under key to kubectl syntax. It returns nil,
// which selects everything, if the list or any selector in it is empty.
func (o *object) selectors(key string) []string {
	var out []string
	everything := false
	for _, s := range o.items(key) {
		text := s.selector()
		everything = everything || text == ""
		out = append(out, text)
	}
	if everything {
		return nil
	}
	return out
}

// preferences converts the list of weighted node selectors under key.
func (o *object) preferences(key string) []preference {
	var out []preference
	for _, item := range o.items(key) {
		weight, ok := parseUint(item.scalar("weight"), true)
		if !ok || weight < 1 || weight > config.MaxWeight {
			item.errorf("weight", "expected a whole number from 1 to %d", config.MaxWeight)
		}
		out = append(out, preference{weight, item.object("preference").selector()})
		item.done()
	}
	return out
}

// selector converts o, a LabelSelector, to kubectl syntax. It returns "", which selects everything,
// if o is nil or empty.
func (o *object) selector() string {
	if o == nil {
		return ""
	}
	var parts []string
	for _, key := range []string{"matchLabels", "match-labels"} {
		m := o.stringMap(key)
		for k, v := range m {
			parts = append(parts, k+"="+v)
		}
	}
	for _, key := range []string{"matchExpressions", "match-expressions"} {
		for _, e := range o.items(key) {
			parts = append(parts, e.requirement())
		}
	}
	o.done()
	slices.Sort(parts)
	text := strings.Join(slices.Compact(parts), ",")
	if _, err := o.im.selectors.parse(text); err != nil {
		o.errorf("", "invalid label selector: %v", err)
	}
	return text
}

func (o *object) requirement() string {
	key, operator, values := o.text("key"), o.text("operator"), o.stringList("values")
	defer o.done()
	slices.Sort(values)
	list := "(" + strings.Join(values, ",") + ")"
	switch operator {
	case "In":
		return key + " in " + list
	case "NotIn":
		return key + " notin " + list
	case "Exists":
		return key
	case "DoesNotExist":
		return "!" + key
	}
	o.errorf("operator", "expected In, NotIn, Exists or DoesNotExist")
	return key
}

// labelsUnder returns the labels under key in the mapping n. It records no error, so it suits
// objects that are not converted.
func labelsUnder(n *yaml.Node, key string) labels.Set {
	out, m := labels.Set{}, under(n, key)
	for i := 0; m != nil && i+1 < len(m.Content); i += 2 {
		out[m.Content[i].Value] = resolved(m.Content[i+1]).Value
	}
	return out
}

// duration reads key as a Go duration, or as seconds if it has no unit, and formats it in whole
// seconds, such as "90s". It returns "" if the value is missing, zero or invalid, and records an
// error in the last case.
func (o *object) duration(key string) string {
	text := o.scalar(key)
	if text == "" {
		return ""
	}
	if text == strings.Trim(text, "abcdefghijklmnopqrstuvwxyzµ") {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		o.errorf(key, "expected a duration such as 90s")
		return ""
	}
	if d == 0 {
		return ""
	}
	return fmt.Sprintf("%ds", int(d.Seconds()))
}

// listOf returns a slice containing only text, or nil if text is empty.
func listOf(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// distinct returns list without repeated items, which other products accept and config.Load rejects.
func distinct(list []string) []string {
	var out []string
	seen := map[string]bool{}
	for _, item := range list {
		if !seen[item] {
			out = append(out, item)
		}
		seen[item] = true
	}
	return out
}

func newFalse() *bool { return new(bool) }
