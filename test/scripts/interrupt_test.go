package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Bash runs a trap with the redirections of the function that the signal interrupts.
func TestDeployReportsAnInterruptWhileItDiscardsOutput(t *testing.T) {
	bin := t.TempDir()
	for name, script := range map[string]string{
		"helm":    "echo --reset-then-reuse-values",
		"kubectl": `case "$*" in *"get --raw"*) kill -TERM $PPID ;; esac`,
		"rm":      `/bin/rm "$@"; echo cleaned up`, // like the undo, it prints from the exit trap
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "../../scripts/deploy")
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "REGISTRY=", "ARCHITECTURES="}
	output, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(output), "Interrupted") || !strings.Contains(string(output), "cleaned up") {
		t.Errorf("%v:\n%s", err, output)
	}
}
