package liveness

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

func rows[S interface {
	comparable
	fmt.Stringer
}](of string, table []transition[S]) [][]string {
	var out [][]string
	for _, row := range table {
		var from []string
		for _, state := range row.from {
			from = append(from, state.String())
		}
		out, of = append(out, []string{of, strings.Join(from, ", "), string(row.on), row.to.String()}), ""
	}
	return out
}

func TestStateTableOfTheDesignIsTheCode(t *testing.T) {
	table := [][]string{{"Of", "From", "When", "To"}}
	table = append(table, rows("Process", processTable)...)
	table = append(table, rows("Machine", machineTable)...)
	statetable.Check(t, "### Members", append(table, rows("Hold", holdTable)...))
}
