package inspect

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Encode prints a value as JSON for people and tools.
func Encode(w io.Writer, value any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(value)
}

func printAllocationsJSON(w io.Writer, a Allocations) error { return Encode(w, a) }

func printAllocations(w io.Writer, a Allocations) error { return a.print(w, false) }

func printAllocationsWide(w io.Writer, a Allocations) error { return a.print(w, true) }

// print shows three tables; those of holders and of waiting Services only if
// there are any.
func (a Allocations) print(w io.Writer, wide bool) error {
	var b strings.Builder
	output.Table(&b, "POOL\tSTATE\tFAMILY\tSIZE\tUSED\tFREE\tWAITING", a.Pools, func(p Pool) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s\t%d", p.Name, p.State, p.Family, FormatCount(p.Size), p.Used, FormatCount(p.Free), p.Waiting)
	})
	if len(a.Holders) > 0 {
		head := "\nADDRESS\tPOOL\tSERVICE" + IfWide(wide, "\tSINCE\tREASON")
		output.Table(&b, head, a.Holders, func(h Holder) string {
			return fmt.Sprintf("%s\t%s\t%s", h.Address, OrNone(h.Pool), h.Service) + IfWide(wide, "\t"+FormatTime(h.Since)+"\t"+h.Reason)
		})
	}
	if len(a.Waiting) > 0 {
		head := "\nWAITS\tREASON\tPOOLS" + IfWide(wide, "\tSINCE\tMESSAGE")
		output.Table(&b, head, a.Waiting, func(s Waiting) string {
			return fmt.Sprintf("%s\t%s\t%s", s.Service, s.Reason, OrNone(strings.Join(s.Pools, ","))) + IfWide(wide, "\t"+FormatTime(s.Since)+"\t"+s.Message)
		})
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// IfWide returns the text, or none.
func IfWide(wide bool, text string) string {
	if wide {
		return text
	}
	return ""
}

// OrNone returns the text, or a dash.
func OrNone(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

// FormatTime formats a time, or returns "-" for the zero time.
func FormatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}
