package output

import (
	"bytes"
	"encoding/json"
	"io"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// WriteJSON writes value as indented JSON, with terminal control characters escaped.
func WriteJSON(w io.Writer, value any) error {
	encoder := json.NewEncoder(sanitize.NewWriter(w))
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(value)
}

// WriteYAML writes the same data as WriteJSON, as YAML with sorted keys.
//
// It does not use sigs.k8s.io/yaml, which fails on some control characters, and leaves others in
// unquoted strings, where escaping them would change the value.
func WriteYAML(w io.Writer, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // a float64 would round the size of an IPv6 pool
	var data any
	if err := decoder.Decode(&data); err != nil {
		return err
	}
	encoder := yaml.NewEncoder(sanitize.NewWriter(w))
	encoder.SetIndent(2)
	encoder.CompactSeqIndent()
	if err := encoder.Encode(forYAML(data)); err != nil {
		return err
	}
	return encoder.Close()
}

// forYAML prepares decoded JSON for the YAML encoder, in place. Numbers keep their digits. Strings
// with control characters get double quotes, the only YAML style that has escapes.
func forYAML(data any) any {
	switch v := data.(type) {
	case map[string]any:
		for key := range v {
			v[key] = forYAML(v[key])
		}
	case []any:
		for i := range v {
			v[i] = forYAML(v[i])
		}
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: v.String()}
	case string:
		if sanitize.Line(v) != v {
			return &yaml.Node{Kind: yaml.ScalarNode, Value: v, Style: yaml.DoubleQuotedStyle}
		}
	}
	return data
}
