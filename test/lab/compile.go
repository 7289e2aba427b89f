package lab

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// progressInterval is how often a build prints its progress.
const progressInterval = 10 * time.Second

// compile builds a target from a copy of the sources. cgo is off, so that the
// result does not depend on a C compiler, and so that all builds share one set
// of compiled packages.
func (t target) compile(ctx context.Context, source, binary string, out io.Writer) error {
	args := append([]string{"build", "-v", "-o", binary}, t.flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, t.pkg)...)
	cmd.Dir = source
	// The compiler's temporary files for Kubernetes take gigabytes, and /tmp may be in memory.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOTMPDIR="+filepath.Dir(binary))
	cmd.WaitDelay = time.Second
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p := progress{name: t.name, begin: time.Now(), out: out}
	stop := p.report()
	words := p.follow(stderr)
	err = cmd.Wait()
	stop()
	if err != nil {
		return fmt.Errorf("%w:\n%s", err, words)
	}
	fmt.Fprintf(out, "%s: built in %s\n", t.name, p.elapsed())
	return nil
}

// progress shows that a build is alive.
type progress struct {
	name     string
	begin    time.Time
	out      io.Writer
	compiled atomic.Int64 // packages
}

// follow reads the stderr of go build -v until EOF. It counts the compiled packages, and returns
// all other lines.
func (p *progress) follow(stderr io.Reader) string {
	var complaints strings.Builder
	lines := bufio.NewScanner(stderr)
	for lines.Scan() {
		if line := lines.Text(); isPackage(line) {
			p.compiled.Add(1)
		} else {
			fmt.Fprintln(&complaints, line)
		}
	}
	return complaints.String()
}

// isPackage reports whether a line of go build's output is an import path.
func isPackage(line string) bool {
	return line != "" && !strings.ContainsAny(line, " :\t") && !strings.HasPrefix(line, "#")
}

// report prints the progress periodically until stop is called. Nothing is printed after stop
// returns.
func (p *progress) report() (stop func()) {
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(progressInterval)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				return
			case <-tick.C:
				fmt.Fprintf(p.out, "%s: building from Go modules, %d packages compiled after %s (first run only)\n",
					p.name, p.compiled.Load(), p.elapsed())
			}
		}
	}()
	return func() { close(quit); <-done }
}

func (p *progress) elapsed() time.Duration { return time.Since(p.begin).Round(time.Second) }
