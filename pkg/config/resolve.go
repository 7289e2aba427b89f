package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"go.yaml.in/yaml/v3"
)

// resolvedFromKey marks a resolved configuration, the form in which a configuration with host parts
// is stored once accepted. Its pools list plain addresses, and this extra key contains the user's
// text and the subnets. Changing the format is an API change.
const resolvedFromKey = "resolvedFrom"

// noAddresses is both listed and excluded in a pool that has no addresses yet, because an empty
// list is invalid.
const noAddresses = "2001:db8::/32"

// ErrHostPartsInFile is returned if a configuration given by --cloud-config uses host parts.
var ErrHostPartsInFile = errors.New("hostParts need the ConfigMap " + UserConfigMap +
	" instead of --cloud-config: announcers read the resolved addresses from the controller's copy of it")

// PoolSubnet is the subnet chosen for a pool's host parts of one family.
type PoolSubnet struct {
	Pool   string         `json:"pool"`
	Subnet netip.Prefix   `json:"subnet"`
	Former []netip.Prefix `json:"former,omitempty"` // see HostParts
}

// Origin is the user's original text from which a resolved configuration was generated.
type Origin struct {
	Document string
	Hash     string
}

// resolvedFrom is the value of resolvedFromKey, as JSON in one string.
type resolvedFrom struct {
	Subnets  []PoolSubnet `json:"subnets"`
	Document string       `json:"document"`
}

// WrittenHash returns the hash of the configuration as the user wrote it. If host parts were
// resolved, c.Hash differs from it, and changes with the subnets.
func (c Config) WrittenHash() string {
	if c.Origin != nil {
		return c.Origin.Hash
	}
	return c.Hash
}

// Resolve turns the host parts in a valid configuration into full addresses in the given subnets.
// It returns the resulting Config, and the YAML to store, which LoadAccepted can read. Error
// positions refer to the input.
func Resolve(document []byte, subnets []PoolSubnet) (c Config, accepted []byte, err error) {
	d := &decoder{root: &documentShape.spec, lenient: true, subnets: subnets}
	root, ok := d.parse(document)
	if !ok {
		return Config{}, nil, d.sorted()
	}
	doc, _ := documentShape.from(d, root)
	d.assemble(doc)
	document = d.unquoteNumbers(document)
	if errs := d.sorted(); errs != nil {
		return Config{}, nil, errs
	}
	for _, n := range d.quotedNumbers {
		n.Style, n.Tag = 0, "!!int"
	}
	for i, pool := range root.under("pools")[0].Content {
		writePlainPool(pool, doc.pools[i].value)
	}
	origin, err := json.Marshal(resolvedFrom{Subnets: subnets, Document: string(document)})
	if err != nil {
		return Config{}, nil, fmt.Errorf("encode the subnets: %w", err)
	}
	setKey(root.Node, resolvedFromKey, quoted(string(origin)))
	dropComments(root.Node)
	accepted, err = yaml.Marshal(root.Node)
	if err != nil {
		return Config{}, nil, fmt.Errorf("encode the resolved configuration: %w", err)
	}
	c, _, err = LoadAccepted(accepted)
	return c, accepted, err
}

// loadResolved loads a Config from the value of resolvedFromKey, which contains the user's original
// text and the chosen subnets. The result has the same addresses as the resolved pools stored
// alongside, but also includes the host parts.
func (d *decoder) loadResolved(value node) (Config, error) {
	var from resolvedFrom
	if err := json.Unmarshal([]byte(value.Value), &from); err != nil {
		d.fail(value.place(), "is not what the controller wrote: %v", err)
		return Config{}, d.sorted()
	}
	d.subnets = from.Subnets
	root, ok := d.parse([]byte(from.Document))
	if !ok {
		return Config{}, d.sorted()
	}
	c, err := d.read(root)
	if err != nil {
		return Config{}, err
	}
	c.Origin = &Origin{Document: from.Document, Hash: hashOf([]byte(from.Document))}
	return c, nil
}

// writePlainPool rewrites a pool's YAML node in place, replacing its host parts with the resolved
// addresses from doc. A pool without host parts is left unchanged.
func writePlainPool(pool *yaml.Node, doc poolDoc) {
	if len(doc.hostParts.items) == 0 {
		return
	}
	addresses, exclude := rangeTexts(doc.addresses), rangeTexts(doc.exclude)
	if len(addresses) == 0 {
		addresses, exclude = []string{noAddresses}, []string{noAddresses}
	}
	reservations := &yaml.Node{Kind: yaml.SequenceNode}
	for _, r := range doc.reservations {
		if len(r.value.addresses.items) > 0 {
			reservation := &yaml.Node{Kind: yaml.MappingNode}
			setKey(reservation, "service", quoted(r.value.service))
			setKey(reservation, "addresses", quotedList(rangeTexts(r.value.addresses)))
			reservations.Content = append(reservations.Content, reservation)
		}
	}
	removeKey(pool, "hostParts")
	removeKey(pool, "subnet")
	setKey(pool, "addresses", quotedList(addresses))
	setKey(pool, "exclude", quotedList(exclude))
	setKey(pool, "reservations", reservations)
}

func rangeTexts(list itemList) []string {
	var out []string
	for _, it := range list.items {
		out = append(out, formatRange(it.span))
	}
	return out
}

func quoted(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: text}
}

func quotedList(texts []string) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, text := range texts {
		list.Content = append(list.Content, quoted(text))
	}
	return list
}

func setKey(mapping *yaml.Node, key string, value *yaml.Node) {
	removeKey(mapping, key)
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
}

func removeKey(mapping *yaml.Node, key string) {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			mapping.Content = slices.Delete(mapping.Content, i, i+2)
			return
		}
	}
}

// dropComments removes all YAML comments from n and its descendants, because they may describe keys
// that were removed.
func dropComments(n *yaml.Node) {
	n.HeadComment, n.LineComment, n.FootComment = "", "", ""
	for _, child := range n.Content {
		dropComments(child)
	}
}
