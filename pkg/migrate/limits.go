package migrate

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// maxSourceValues bounds the work of parsing one source. It is counted before parsing, and
	// what kubectl prints has far fewer in the 16 MiB that a file may have.
	maxSourceValues = 2_000_000

	// maxSettings bounds the keys and values of all configuration in the sources. More could not
	// become a document of config.MostBytes.
	maxSettings = 300_000
)

// estimateValues counts the marks that can begin a value in a YAML text.
func estimateValues(text string) int {
	count := 0
	for _, mark := range []string{"\n", ",", "[", "{", "- "} {
		count += strings.Count(text, mark)
	}
	return count
}

func (im *importer) sourceIsTooLarge() bool { return im.sourceValues > maxSourceValues }

// checkSettings refuses configuration that is too large to convert, and names its largest object.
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
	return Faults{largest.remark("", "the sources are too large: their configuration has more than %d keys and values, and %d are here", maxSettings, most)}
}

// countSettings counts the keys and values of a node, which may be nil. A text with commas is a list.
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

// poolOverhead is what a pool takes in the document besides its name and its addresses.
const poolOverhead = len("  - name: \n    addresses: []\n")

// leastBytes returns how long the pool is in the document at least.
func (p pool) leastBytes() int {
	size := poolOverhead + len(uniqueName(p.sourceName, map[string]bool{}))
	for _, item := range p.Addresses {
		size += len(item)
	}
	return size
}

// exceedsLimits says why what has been collected so far cannot become a configuration, or returns "".
// Later steps compare pools, peers and advertisements with one another, which would take long.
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
