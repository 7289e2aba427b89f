package inspect

import (
	"fmt"
	"io"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Print prints the pools, the allocated IPs and the waiting Services.
func (a Allocations) Print(w io.Writer) { a.print(w, false) }

// PrintWide is like Print, but adds times and explanations.
func (a Allocations) PrintWide(w io.Writer) { a.print(w, true) }

// print prints the table of pools and, unless they are empty, the tables of allocated IPs and
// waiting Services.
func (a Allocations) print(w io.Writer, wide bool) {
	output.Table(w, "POOL\tSTATE\tFAMILY\tSIZE\tUSED\tFREE\tWAITING", a.Pools, func(p Pool) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s\t%d", p.Name, p.State, p.Family, output.PoolSize(p.Size), p.Used, output.PoolSize(p.Free), p.Waiting)
	})
	if len(a.Holders) > 0 {
		head := "\nADDRESS\tPOOL\tSERVICE" + output.If(wide, "\tSINCE\tREASON")
		output.Table(w, head, a.Holders, func(h Holder) string {
			return fmt.Sprintf("%s\t%s\t%s", h.Address, output.Cell(h.Pool), h.Service) + output.If(wide, "\t"+output.Timestamp(h.Since)+"\t"+h.Reason)
		})
	}
	if len(a.Waiting) > 0 {
		head := "\nWAITS\tREASON\tPOOLS" + output.If(wide, "\tSINCE\tMESSAGE")
		output.Table(w, head, a.Waiting, func(s Waiting) string {
			return fmt.Sprintf("%s\t%s\t%s", s.Service, s.Reason, output.Cell(s.Pools...)) + output.If(wide, "\t"+output.Timestamp(s.Since)+"\t"+s.Message)
		})
	}
}
