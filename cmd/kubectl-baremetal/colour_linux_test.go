package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openTerminal returns the user's and the program's end of a pseudo-terminal. The caller closes
// terminal.
func openTerminal(t *testing.T) (screen, terminal *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	noError(t, err)
	t.Cleanup(func() { screen.Close() })
	noError(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	noError(t, err)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	noError(t, err)
	return screen, terminal
}

// onTerminal runs a command on a pseudo-terminal, and returns its output.
func onTerminal(t *testing.T, args ...string) string {
	t.Helper()
	screen, terminal := openTerminal(t)
	ended := make(chan error, 1)
	go func() { ended <- errors.Join(run(t.Context(), args, terminal, io.Discard), terminal.Close()) }()
	out, _ := io.ReadAll(screen) // reading a closed terminal returns EIO
	noError(t, <-ended)
	return string(out)
}

func TestColourOutputDropsForeignEscapes(t *testing.T) {
	a := newAPI(t)
	a.objects["/api/v1/services"].(v1.ServiceList).Items[1].Status.Conditions[0].Message = "\x1b[2J"
	t.Setenv("KUBECONFIG", a.serve(t))
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	coloured := onTerminal(t, "status")
	for _, want := range []string{"\x1b[32mok\x1b[0m", "\x1b[31mfail\x1b[0m", "\x1b[31mPoolExhausted\x1b[0m", `\u001b[2J`} {
		if !strings.Contains(coloured, want) {
			t.Errorf("no %q in %q", want, coloured)
		}
	}
	t.Setenv("NO_COLOR", "1")
	if plain := onTerminal(t, "status"); plain != regexp.MustCompile("\x1b\\[\\d+m").ReplaceAllString(coloured, "") {
		t.Errorf("with NO_COLOR: %q", plain)
	}
}
