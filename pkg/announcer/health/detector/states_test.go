package detector

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

// sets has short names for long lists of states.
var sets = map[string]string{
	fmt.Sprint(anyProcess): "any", fmt.Sprint(liveProcess): "live",
	fmt.Sprint(anyHost): "any", fmt.Sprint(notDead): "any but Dead",
}

func rows[S interface {
	comparable
	fmt.Stringer
}](of string, table []row[S]) [][]string {
	var out [][]string
	for _, r := range table {
		from := strings.ReplaceAll(strings.Trim(fmt.Sprint(r.from), "[]"), " ", ", ")
		out, of = append(out, []string{of, cmp.Or(sets[fmt.Sprint(r.from)], from), string(r.on), r.when.text, r.to.String()}), ""
	}
	return out
}

func TestStateTableInTheReadmeIsCurrent(t *testing.T) {
	table := [][]string{{"Of", "From", "Event", "If", "To"}}
	table = append(table, rows("Process", processTable)...)
	table = append(table, rows("Host", hostTable)...)
	statetable.Check(t, "## Members", append(table, rows("Hold", holdTable)...))
}
