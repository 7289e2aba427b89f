package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"

	"golang.org/x/term"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// wantsColour tells whether w is a terminal whose user has not refused colour.
func wantsColour(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd())) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// verdicts says for the text of a table's cell whether it is good or bad.
type verdicts map[string]diagnose.Verdict

// cell matches words with single spaces between them.
var cell = regexp.MustCompile(`\S+( \S+)*`)

// paint colours the cells of finished tables, so the columns stay aligned.
func (v verdicts) paint(text string) string {
	const red, green, yellow = 31, 32, 33
	colours := map[diagnose.Verdict]int{diagnose.Fail: red, diagnose.OK: green, diagnose.Warn: yellow, diagnose.Unknown: yellow}
	return cell.ReplaceAllStringFunc(text, func(cell string) string {
		if colour, ok := colours[v[cell]]; ok {
			return fmt.Sprintf("\x1b[%dm%s\x1b[0m", colour, cell)
		}
		return cell
	})
}

func (diagnosis) verdicts() verdicts {
	v := verdicts{}
	for _, verdict := range []diagnose.Verdict{diagnose.OK, diagnose.Warn, diagnose.Fail, diagnose.Unknown} {
		v[string(verdict)] = verdict
	}
	return v
}

func (l serviceList) verdicts() verdicts {
	v, ofStatus := verdicts{}, verdicts{"True": diagnose.OK, "False": diagnose.Fail, "Unknown": diagnose.Unknown}
	for _, s := range l.Services {
		v[s.Allocated.Reason], v[s.Announced.Reason] = ofStatus[s.Allocated.Status], ofStatus[s.Announced.Status]
	}
	return v
}

func (s summary) verdicts() verdicts {
	v := serviceList{Services: s.Trouble}.verdicts()
	maps.Copy(v, diagnosis{}.verdicts())
	return v
}

func (l poolList) verdicts() verdicts {
	v := verdicts{}
	for _, w := range l.Waiting {
		v[w.Reason] = diagnose.Fail
	}
	return v
}
