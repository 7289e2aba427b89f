package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

func TestWrongArgumentsAreAnsweredWithTheUsage(t *testing.T) {
	var screen strings.Builder
	for _, line := range []string{
		"explain", "explain service web", "drain", "drain n1 n2", "undrain", "services web", "status n1", "members n1",
		"check web db", "history web db", "bgp tor-a tor-b", "version client", "check-config", "import", "cleanup all",
	} {
		out, err := command(t, strings.Fields(line)...)
		fmt.Fprintf(&screen, "$ kubectl baremetal %s\n%s%v\nexit code %d\n\n", line, out, err, exit.Code(err))
	}
	golden.Check(t, "testdata/wrong-arguments.txt", screen.String())
}

func TestVersionCommandPrintsWhatTheFlagPrints(t *testing.T) {
	want, err := command(t, "--version")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := command(t, "version"); got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
