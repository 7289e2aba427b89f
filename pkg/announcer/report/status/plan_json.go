package status

import (
	"bufio"
	"encoding/json"
	"reflect"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// writeJSON streams p to w as JSON, with one list item per line. Encoding it all at once would
// double the announcer's memory use, and a debug request must not get it OOM-killed.
func writeJSON(w *bufio.Writer, p Plan) { writeValue(w, reflect.ValueOf(p), 3) }

// writeValue streams v to w as JSON. Down to depth levels, it writes structs field by field and
// slices item by item. It marshals everything else in one piece. Write errors are reported by
// w.Flush.
func writeValue(w *bufio.Writer, v reflect.Value, depth int) {
	switch {
	case depth > 0 && v.Kind() == reflect.Struct && !isMarshaler(v):
		w.WriteString("{")
		separator := ""
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Type == reflect.TypeFor[config.Config]() {
				continue // the page has the configuration as its Document
			}
			w.WriteString(separator)
			separator = ",\n"
			writeWhole(w, field.Name)
			w.WriteString(":")
			writeValue(w, v.Field(i), depth-1)
		}
		w.WriteString("}")
	case depth > 0 && v.Kind() == reflect.Slice:
		w.WriteString("[")
		for i := range v.Len() {
			if i > 0 {
				w.WriteString(",\n")
			}
			writeWhole(w, v.Index(i).Interface())
		}
		w.WriteString("]")
	default:
		writeWhole(w, v.Interface())
	}
}

// isMarshaler reports whether v implements json.Marshaler, as time.Time does.
func isMarshaler(v reflect.Value) bool {
	_, ok := v.Interface().(json.Marshaler)
	return ok
}

// writeWhole marshals v as JSON in one piece, and writes it to w. It panics on a marshalling error,
// which no value in a Plan can cause.
func writeWhole(w *bufio.Writer, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		panic("status: encode the plan as JSON: " + err.Error())
	}
	w.Write(text)
}
