package migrate

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/internal/yamlsize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// maxSettings limits the total number of configuration keys and values in all sources. More would not
// fit in config.MostBytes.
const maxSettings = 300_000

func (im *importer) sourceIsTooLarge() bool { return im.sourceValues > yamlsize.MaxValues }

// checkSettings returns an error if the collected configuration has more than maxSettings keys and
// values. The error points to the largest object.
func (im *importer) checkSettings() error {
	var largest *object
	var total, most int
	count := func(o *object, size int) {
		total += size
		if size > most {
			largest, most = o, size
		}
	}
	for _, o := range im.bare {
		count(o, countSettings(o.node))
	}
	for _, o := range im.objects {
		if o.isConfiguration() {
			count(o, countSettings(under(o.node, "spec"))+countSettings(under(o.node, "data")))
		}
	}
	if total <= maxSettings {
		return nil
	}
	return Faults{largest.remark("", "the input is too large: its configuration has more than %d keys and values, of which %d are here", maxSettings, most)}
}

// countSettings recursively counts the keys and values in n, which may be nil. Each part of a
// comma-separated string counts as a value.
func countSettings(n *yaml.Node) int {
	if n == nil {
		return 0
	}
	n = resolved(n)
	count := 1 + strings.Count(n.Value, ",")
	for _, child := range n.Content {
		count += countSettings(child)
	}
	return count
}

// poolOverhead is the size of a pool's YAML without its name and addresses.
const poolOverhead = len("  - name: \n    addresses: []\n")

// minBytes returns a lower bound on the pool's size in the generated YAML.
func (p pool) minBytes() int {
	size := poolOverhead + len(uniqueName(p.sourceName, map[string]bool{}))
	for _, item := range p.Addresses {
		size += len(item)
	}
	return size
}

// exceedsLimits describes the size limit that the pools, peers or advertisements imported so far
// exceed, or returns "". Callers use it to stop early, because later steps compare entries
// pairwise.
func (im *importer) exceedsLimits() string {
	switch {
	case im.poolBytes > config.MostBytes:
		return fmt.Sprintf("the pools alone need more than the %d MiB that a ConfigMap can hold", config.MostBytes>>20)
	case len(im.peers) > config.MaxPeers:
		return fmt.Sprintf("there are more than the %d BGP peers that a configuration may have", config.MaxPeers)
	case len(im.adverts) > config.MaxAdvertisements:
		return fmt.Sprintf("there are more than the %d advertisements that a configuration may have", config.MaxAdvertisements)
	}
	return ""
}
