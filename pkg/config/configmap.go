package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// ConfigMapKey is the ConfigMap key that contains the configuration. Changing it is an API change.
const ConfigMapKey = "config.yaml"

// SubnetsKey is the key in the accepted ConfigMap where the controller stores the subnet state of
// pools with host parts. Changing it is an API change.
const SubnetsKey = "subnets.json"

// Unwrap extracts the configuration from a ConfigMap manifest. before is the number of manifest
// lines that precede it: for the usual literal block, line n of document is line before+n of
// manifest. Input without a ConfigMap is returned unchanged. If the ConfigMaps do not contain
// exactly one configuration, the error is an Errors.
//
// In a manifest with millions of values, only the documents that may contain the configuration are
// parsed. If these have millions too, it is returned unchanged, and Load refuses its size.
func Unwrap(manifest []byte) (document []byte, before int, err error) {
	maps := configMaps(manifest)
	if len(maps) == 0 {
		return manifest, 0, nil
	}
	var texts []node
	var others []string // all data keys, for the error message
	for _, m := range maps {
		for _, data := range m.under("data") {
			texts = append(texts, data.under(ConfigMapKey)...)
			others = append(others, data.names()...)
		}
	}
	f := &errorCollector{}
	switch {
	case len(texts) == 0:
		f.fail(maps[0].place(), "the ConfigMap has no data under the key %s, where the configuration would be; its keys are: %s%s",
			ConfigMapKey, listing(others), configMapImportHint(maps))
	case len(texts) > 1:
		f.fail(texts[1].place(), "a second text under the key %s: the first is in line %d", ConfigMapKey, texts[0].Line)
	case !texts[0].isText():
		f.fail(texts[0].place(), "expected the configuration as text (%s: |), got %s", ConfigMapKey, texts[0].describe())
	default:
		return []byte(texts[0].Value), linesBefore(texts[0]), nil
	}
	return nil, 0, f.sorted()
}

// foreignData matches an entry of a MetalLB or kube-vip ConfigMap, formatted as "KEY: VALUE".
var foreignData = regexp.MustCompile(`(?s)^(config: .*\baddress-pools:|(cidr|range)-[^ ]+: )`)

// configMapImportHint returns an error suffix that suggests the import command if one of the
// ConfigMaps belongs to MetalLB or kube-vip, and "" otherwise.
func configMapImportHint(maps []node) string {
	for _, m := range maps {
		for _, data := range m.under("data") {
			if slices.ContainsFunc(data.entries(), func(child node) bool { return foreignData.MatchString(child.name + ": " + child.Value) }) {
				return toImport
			}
		}
	}
	return ""
}

// linesBefore returns the number of lines in the file before the content of the scalar text. A
// block scalar's content starts on the line after its | or > indicator.
func linesBefore(text node) int {
	if text.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		return text.Line
	}
	return text.Line - 1
}

// configMaps returns the ConfigMaps among the YAML documents in text, or nil if text is not valid
// YAML.
func configMaps(text []byte) []node {
	text = []byte(affordablePart(string(stripPreamble(text))))
	if json.Valid(text) {
		text = []byte(RewriteJSONEscapes(string(text)))
	}
	var maps []node
	yamls := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var root yaml.Node
		if err := yamls.Decode(&root); errors.Is(err, io.EOF) {
			return maps
		} else if err != nil {
			return nil
		}
		object := root.Content[0]
		if scalarUnder(object, "apiVersion") == "v1" && scalarUnder(object, "kind") == "ConfigMap" {
			maps = append(maps, node{Node: object})
		}
	}
}

// under returns the values of key in the mapping n. There are several if the key is duplicated.
func (n node) under(key string) []node {
	return slices.DeleteFunc(n.entries(), func(child node) bool { return child.name != key })
}

// names returns the keys of the mapping n, quoted for use in a message.
func (n node) names() []string {
	var names []string
	for _, child := range n.entries() {
		names = append(names, quote(child.name))
	}
	return names
}
