package decide

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The zone, region and instance type labels, each with its stable and its deprecated beta key. The
// framework keeps the two equal, and the beta label wins if they differ.
var (
	zoneKeys   = []string{"topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"}
	regionKeys = []string{"topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"}
	typeKeys   = []string{"node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type"}
)

// A Description contains a machine's topology, instance type and labels. An empty field is
// unspecified.
type Description struct {
	Zone, Region, InstanceType string
	Labels                     map[string]string
}

// Describe merges the inventory entry and the host's labels into a Description, with the entry
// taking precedence. Both may be nil. The host's product name is the fallback for the instance
// type, unless labels, the Node's current labels, already contain a type.
func Describe(entry *config.Machine, host *Host, labels map[string]string, m config.Metal3) Description {
	var d Description
	if host != nil {
		d = ofHost(*host, labels, m)
	}
	if entry != nil {
		d.Zone = firstNonEmpty(entry.Zone, d.Zone)
		d.Region = firstNonEmpty(entry.Region, d.Region)
		d.InstanceType = firstNonEmpty(entry.InstanceType, d.InstanceType)
		if len(entry.Labels) > 0 && d.Labels == nil {
			d.Labels = map[string]string{}
		}
		maps.Copy(d.Labels, entry.Labels)
	}
	return d
}

func ofHost(host Host, labels map[string]string, m config.Metal3) Description {
	d := Description{
		Zone:         host.Labels[m.ZoneLabel],
		Region:       host.Labels[m.RegionLabel],
		InstanceType: host.Labels[m.InstanceTypeLabel],
	}
	if d.InstanceType == "" && labels[typeKeys[0]] == "" {
		d.InstanceType = LabelValue(host.Product)
	}
	for key, value := range host.Labels {
		copied := slices.ContainsFunc(m.Labels, func(pattern string) bool {
			matched, err := path.Match(pattern, key)
			return err == nil && matched
		})
		if copied && !config.ReservedLabel(key) {
			if d.Labels == nil {
				d.Labels = map[string]string{}
			}
			d.Labels[key] = value
		}
	}
	return d
}

func firstNonEmpty(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}

var notInLabels = regexp.MustCompile(`[^A-Za-z0-9_.-]+`)

// LabelValue converts text to a valid label value by replacing invalid characters with dashes and
// truncating it to 63 characters. The result may be empty.
func LabelValue(text string) string {
	const maxLength, ends = 63, "-_."
	value := strings.Trim(notInLabels.ReplaceAllString(text, "-"), ends)
	if len(value) > maxLength {
		value = strings.TrimRight(value[:maxLength], ends)
	}
	return value
}

// A LabelChange is an update to a Node's labels. The zero value changes nothing.
type LabelChange struct {
	Set    map[string]string
	Remove []string // sorted
	Owned  []string // the sorted keys that we manage afterwards, except zone, region and type
}

// Labels returns the change that makes a Node's current labels match d. owned lists the keys that
// we set earlier, which are removed if d no longer has them. Zone, region and instance type are
// never removed.
func Labels(current map[string]string, owned []string, d Description) LabelChange {
	var c LabelChange
	set := func(key, value string) {
		if now, ok := current[key]; ok && now == value {
			return
		}
		if c.Set == nil {
			c.Set = map[string]string{}
		}
		c.Set[key] = value
	}
	for _, known := range []struct {
		keys  []string
		value string
	}{{zoneKeys, d.Zone}, {regionKeys, d.Region}, {typeKeys, d.InstanceType}} {
		for _, key := range known.keys {
			if known.value != "" {
				set(key, known.value)
			}
		}
	}
	for key, value := range d.Labels {
		set(key, value)
		c.Owned = append(c.Owned, key)
	}
	for _, key := range owned {
		_, wanted := d.Labels[key]
		if _, there := current[key]; there && !wanted && !config.ReservedLabel(key) {
			c.Remove = append(c.Remove, key)
		}
	}
	slices.Sort(c.Owned)
	slices.Sort(c.Remove)
	return c
}

// KeepAll returns c without its removals. The keys in owned, which we set earlier, remain in Owned.
func (c LabelChange) KeepAll(owned []string) LabelChange {
	c.Remove = nil
	c.Owned = append(slices.Clone(c.Owned), owned...)
	slices.Sort(c.Owned)
	c.Owned = slices.Compact(c.Owned)
	return c
}
