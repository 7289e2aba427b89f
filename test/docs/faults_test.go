package docs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const generatedFromFaults = "\n`make update` generates this page from `test/promises/faults.go`.\n"

func TestReferenceListsTheKnownFaults(t *testing.T) {
	page := `# Known faults

In these cases, a single failure or change is enough for ccm-baremetal to do worse than this manual
promises. Cases that need [several failures at once](../../test/simulator/known-faults.md) are
listed separately. [IP placement](../../pkg/announcer/plan/README.md#limits-of-placement) and the
handling of [dead nodes](failover.md#dead-nodes) also have limits by design.

The faults are grouped by how you announce IPs: [layer 2](#layer-2), [BGP](#bgp), and
[both](#layer-2-and-bgp). A *lasting outage* affects clients until the failure ends or you act. The
other faults end on their own, or do not affect clients.
` + generatedFromFaults
	for _, mode := range []promises.Mode{promises.Layer2, promises.BGP, promises.BothModes} {
		page += fmt.Sprintf("\n## %s\n", mode)
		page += faultTable("Lasting outage", singleFaults(mode, true))
		page += faultTable("Other fault", singleFaults(mode, false))
	}
	golden.Check(t, filepath.Join(root, promises.ReferencePage), page)
}

func singleFaults(mode promises.Mode, lasting bool) []promises.Fault {
	return slices.DeleteFunc(promises.Faults(), func(f promises.Fault) bool {
		return f.Combined || f.Mode != mode || f.Lasting != lasting
	})
}

// faultTable returns a table for operators, whose first column has the given title.
func faultTable(title string, faults []promises.Fault) string {
	if len(faults) == 0 {
		return ""
	}
	table := fmt.Sprintf("\n| %s | When | What happens |\n|---|---|---|\n", title)
	for _, f := range faults {
		table += faultRow(f) + "\n"
	}
	return table
}

func faultRow(f promises.Fault) string {
	return fmt.Sprintf("| <a id=%q></a>`%s` | %s | %s |", f.Name, f.Name, f.When, f.What)
}

// This page is for developers, so it also names each fault's test.
func TestSimulatorPageListsTheCombinedFaults(t *testing.T) {
	page := `# Known faults that need several failures

In these cases, two or three simultaneous failures make ccm-baremetal do worse than the manual
promises. [Rarer combinations](../../docs/development/testing.md#the-simulator) can cause longer
outages, which may last until a failure is repaired. The manual lists the cases in which
[a single failure is enough](../../docs/reference/known-faults.md).
` + generatedFromFaults + "\n| Name | When | What happens | Test |\n|---|---|---|---|\n"
	for _, f := range promises.Faults() {
		if !f.Combined {
			continue
		}
		test := "none"
		if dir, name, found := strings.Cut(f.Test, " "); found {
			test = fmt.Sprintf("`%s`, `%s`", dir, name)
		}
		page += fmt.Sprintf("%s %s |\n", faultRow(f), test)
	}
	golden.Check(t, filepath.Join(root, promises.CombinedPage), page)
}

// These pages mean the whole list when they link to it.
var linksToAllFaults = []string{"docs/README.md", "docs/promises.md", "docs/troubleshooting.md", promises.CombinedPage}

func TestLinksToKnownFaultsNameTheFault(t *testing.T) {
	for page, text := range pages(t) {
		if slices.Contains(linksToAllFaults, strings.TrimPrefix(page, root+"/")) {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if filepath.Join(filepath.Dir(page), m[2]) == filepath.Join(root, promises.ReferencePage) {
				t.Errorf("%s: add the fault's name as an anchor to %s", page, m[0])
			}
		}
	}
}
