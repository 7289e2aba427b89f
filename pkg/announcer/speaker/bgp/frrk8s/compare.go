package frrk8s

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// Live is an FRRConfiguration as read from the API server.
type Live struct {
	Metadata struct {
		Metadata
		UID        string `json:"uid"`
		Generation int64  `json:"generation"` // grows with each change of the spec
	} `json:"metadata"`
	Spec map[string]any `json:"spec"`
}

// ReadLive decodes an FRRConfiguration from JSON.
func ReadLive(text []byte) (*Live, error) {
	l := &Live{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("read an FRRConfiguration: %w", err)
	}
	return l, nil
}

// Has reports whether the live object has the labels of want, and the same owner references and
// spec. Extra keys in the spec are ignored if they are empty, because a later version of the API
// may add keys with defaults.
func (l *Live) Has(want Object) bool {
	for key, value := range want.Metadata.Labels {
		if l.Metadata.Labels[key] != value {
			return false
		}
	}
	if !reflect.DeepEqual(l.Metadata.OwnerReferences, want.Metadata.OwnerReferences) {
		return false
	}
	text, err := json.Marshal(want.Spec)
	if err != nil {
		return false
	}
	var spec map[string]any
	return json.Unmarshal(text, &spec) == nil && same(spec, l.Spec)
}

// same reports whether two decoded JSON values are equal. It ignores extra keys in have whose
// values are empty, and zero scalars in want that have lacks.
func same(want, have any) bool {
	switch want := want.(type) {
	case map[string]any:
		have, ok := have.(map[string]any)
		if !ok {
			return false
		}
		for key, value := range want {
			if !same(value, have[key]) {
				return false
			}
		}
		for key, value := range have {
			if _, known := want[key]; !known && !empty(value) {
				return false
			}
		}
		return true
	case []any:
		have, ok := have.([]any)
		return ok && slices.EqualFunc(want, have, same)
	}
	return want == have || empty(want) && have == nil
}

func empty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for _, value := range v {
			if !empty(value) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	}
	return v == nil || v == false || v == "" || v == float64(0)
}
