package config

import (
	"encoding/json"
	"maps"
)

// Schema returns the configuration's JSON Schema (draft 2020-12), for editors and CI. It covers
// keys, types, enumerations and bounds. Only Load checks rules that span several values, such as
// overlaps and references to pools.
func Schema() []byte {
	schema := documentShape.json()
	schema["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	schema["title"] = "Configuration of ccm-baremetal, " + APIVersion
	text, err := json.MarshalIndent(schema, "", "  ")
	if err != nil {
		panic(err) // shapes contain only JSON-encodable values
	}
	return append(text, '\n')
}

// json returns the JSON Schema of s, including nested items and keys.
func (s spec) json() map[string]any {
	schema := map[string]any{}
	maps.Copy(schema, s.schema)
	if s.item != nil {
		schema["items"] = s.item.json()
	}
	if s.keys == nil {
		return schema
	}
	properties := map[string]any{}
	var required []string
	for _, k := range s.keys {
		properties[k.name] = k.json()
		if k.required && k.unless == "" {
			required = append(required, k.name)
		}
	}
	schema["properties"] = properties
	schema["additionalProperties"] = false
	if required != nil {
		schema["required"] = required
	}
	return schema
}

// json returns the JSON Schema of the key's value, with its description and default.
func (k keySpec) json() map[string]any {
	schema := k.spec.json()
	schema["description"] = k.doc
	if k.initial != nil {
		schema["default"] = k.initial
	}
	return schema
}
