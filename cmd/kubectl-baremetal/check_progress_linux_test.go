package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// stalledCheck returns a cluster of 200 Services whose announcers delay the probes of the last IP until
// resume is closed.
func stalledCheck(t *testing.T) (s *stage, resume chan struct{}) {
	s, resume = shopWith(t, 199), make(chan struct{})
	announcer := probing(s.plan, s.answer)
	s.pages = func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, debugapi.CheckPath) && strings.Contains(r.URL.RawQuery, "10.1.0.200") {
			select {
			case <-resume:
			case <-r.Context().Done():
			}
		}
		announcer(w, r)
	}
	return s, resume
}

// startCheck runs check with the shell words rest on a terminal.
func startCheck(t *testing.T, s *stage, rest string) session {
	return startSession(t, nil, "-c", fmt.Sprintf("exec kubectl-baremetal check '%s' %s", strings.Join(s.serve(), "' '"), rest))
}

func readFileIn(t *testing.T, s session, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, name))
	noError(t, err)
	return string(text)
}

func TestSlowCheckShowsItsProgressOnATerminal(t *testing.T) {
	t.Parallel()
	s, resume := stalledCheck(t)
	began := time.Now()
	check := startCheck(t, s, "-o json > out")
	line := check.readUntil(t, " of 200 IPs")
	if took := time.Since(began); took < 2*time.Second {
		t.Errorf("it shows %q after only %s", line, took)
	}
	for !regexp.MustCompile(`^\rProbed 1\d\d of`).MatchString(line) {
		line = check.readUntil(t, " of 200 IPs")
	}
	close(resume)
	if rest := check.wait(); !strings.HasSuffix(rest, "\r"+strings.Repeat(" ", len("Probed 200 of 200 IPs"))+"\r") {
		t.Errorf("it does not erase the line: %q", rest)
	}
	want, err := command(t, append(s.serve(), "check", "-o", "json")...)
	noError(t, err)
	if got := readFileIn(t, check, "out"); got != want {
		t.Errorf("the standard output is\n%s\nwant\n%s", got, want)
	}
}

func TestSlowCheckShowsNoProgressIfTheStandardErrorIsRedirected(t *testing.T) {
	t.Parallel()
	s, resume := stalledCheck(t)
	check := startCheck(t, s, "2> errors")
	time.Sleep(3 * time.Second)
	close(resume)
	if screen, stderr := check.wait(), readFileIn(t, check, "errors"); !strings.HasPrefix(screen, "10.1.0.1  shop/api") || stderr != "" {
		t.Errorf("on the standard error: %q, and on the terminal:\n%s", stderr, screen)
	}
}

func TestInterruptedCheckKeepsItsProgressOnTheTerminal(t *testing.T) {
	t.Parallel()
	s, _ := stalledCheck(t)
	check := startCheck(t, s, "")
	check.readUntil(t, " of 200 IPs")
	fmt.Fprint(check.screen, ctrlC)
	rest := check.wait()
	isKept := !strings.Contains(rest, "\r ") && strings.Contains(rest, "\r\nkubectl baremetal: interrupted")
	if !isKept || strings.Contains(rest, "200 of") || check.ProcessState.String() != "signal: interrupt" {
		t.Errorf("%s, after %q", check.ProcessState, rest)
	}
}
