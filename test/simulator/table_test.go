package simulator

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/ratchet"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// outageTable is a table of outages in testdata, with the results of this run.
type outageTable struct {
	file          string
	noise         ratchet.Noise
	cells         ratchet.Table
	rows, columns []string // in the order of their checks
}

func openOutageTable(t *testing.T, file string, noise ratchet.Noise) *outageTable {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	cells, err := ratchet.Parse(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return &outageTable{file: file, noise: noise, cells: cells}
}

// check measures one cell in a subtest. It keeps a new or better result, and fails for a worse one.
func (table *outageTable) check(t *testing.T, row, column string, run func(*testing.T) ratchet.Cell) {
	if !slices.Contains(table.rows, row) {
		table.rows = append(table.rows, row)
	}
	if !slices.Contains(table.columns, column) {
		table.columns = append(table.columns, column)
	}
	t.Run(row+"/"+column, func(t *testing.T) {
		measure := func() ratchet.Cell {
			cell := run(t)
			t.Log("measured", cell)
			return cell
		}
		key := ratchet.Key{Row: row, Column: column}
		stored, found := table.cells[key]
		if !found {
			table.cells[key] = ratchet.Initial(measure)
			return
		}
		check := table.noise.QuickCheck
		if suite.Soak() {
			check = table.noise.Check
		}
		got, change := check(stored, measure)
		if change == ratchet.Worse {
			t.Errorf("the cell has worsened from %v to %v. If that is intended, edit %s by hand, and name the case in CHANGELOG.md", stored, got, table.file)
			return
		}
		table.cells[key] = got
	})
}

// compareHosts fails if a host that removes its addresses makes a cell worse by more than the given delay,
// or adds a move.
func (table *outageTable) compareHosts(t *testing.T, delay time.Duration) {
	for key, cell := range table.cells {
		row, removes := strings.CutSuffix(key.Row, dhcpSuffix)
		kept := table.cells[ratchet.Key{Row: row, Column: key.Column}]
		isWorse := cell.Moves > kept.Moves || cell.Outage > kept.Outage+delay+table.noise.Tolerance
		if removes && isWorse {
			t.Errorf("%s/%s is %v, and %v if the host keeps its addresses", key.Row, key.Column, cell, kept)
		}
	}
}

// compareWithFile fails if the file is out of date, or rewrites it for make update.
func (table *outageTable) compareWithFile(t *testing.T, legend string) {
	golden.Check(t, table.file, legend+table.cells.Format(table.rows, table.columns))
}
