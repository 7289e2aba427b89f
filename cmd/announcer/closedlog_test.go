package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestAnnouncerStopsCleanlyWithAClosedLog(t *testing.T) {
	r := startWithOutput(t, wire.ClosedPipe(t), newFakeAPI(t).URL, "--insecure-membership")
	r.waitForResponse(t, "/readyz", "200 OK ok")
	r.signal(t, syscall.SIGTERM)
	if err := r.waitForExit(t); err != nil {
		t.Errorf("exited with %v", err)
	}
}

func TestCommandsThatOnlyPrintEndQuietlyWithoutAReader(t *testing.T) {
	r := start(t, newFakeAPI(t).URL, "--insecure-membership")
	r.waitForResponse(t, "/readyz", "200 OK ok")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"members --server http://" + r.debug, "control-plane manifest --address 192.0.2.10"} {
		var stderr strings.Builder
		cmd := exec.Command(self, strings.Fields(args)...)
		cmd.Env = append(os.Environ(), asAnnouncer+"=1")
		cmd.Stdout, cmd.Stderr = wire.ClosedPipe(t), &stderr
		if err := cmd.Run(); fmt.Sprint(err) != "signal: broken pipe" || stderr.Len() > 0 {
			t.Errorf("announcer %s exited with %v, and printed %q", args, err, &stderr)
		}
	}
}
