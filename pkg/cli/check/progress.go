package check

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
)

const (
	progressDelay  = 2 * time.Second // a faster check shows no progress
	redrawInterval = 250 * time.Millisecond
)

// showProgress keeps a line about p up to date on stderr, if that is a terminal. Call stop before
// printing anything else.
func showProgress(ctx context.Context, stderr io.Writer, p *gather.Progress) (stop func()) {
	file, isFile := sanitize.Raw(stderr).(*os.File) // the sanitizer would escape each \r
	if !isFile || !term.IsTerminal(int(file.Fd())) {
		return func() {}
	}
	stopped := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { drawProgress(ctx, file, func() string { return describeProgress(p) }, stopped) })
	return func() {
		close(stopped)
		wg.Wait()
	}
}

// drawProgress rewrites one line of terminal with the result of describe, which must never get
// shorter. It erases the line when stopped is closed. After an interrupt, it keeps the line instead.
func drawProgress(ctx context.Context, terminal io.Writer, describe func() string, stopped <-chan struct{}) {
	var shown string
	for wait := progressDelay; ; wait = redrawInterval {
		select {
		case <-stopped:
			switch {
			case shown == "":
			case ctx.Err() != nil:
				fmt.Fprintln(terminal)
			default:
				fmt.Fprintf(terminal, "\r%*s\r", len(shown), "")
			}
			return
		case <-time.After(wait):
		}
		// After an interrupt, all remaining requests return at once without a probe.
		if text := describe(); text != shown && ctx.Err() == nil {
			fmt.Fprint(terminal, "\r", text)
			shown = text
		}
	}
}

// describeProgress returns the text of the progress line. It is empty until the probes start, so
// that the line does not overwrite a login prompt.
func describeProgress(p *gather.Progress) string {
	repeated, timedOut := p.Repeated.Get() // first, so that the first round is complete if it is set
	probed, total := p.First.Get()
	if total == 0 {
		return ""
	}
	text := fmt.Sprintf("Probed %d of %d IPs", probed, total)
	if timedOut > 0 {
		text += fmt.Sprintf("; repeating timeouts: %d of %d", repeated, timedOut)
	}
	return text
}
