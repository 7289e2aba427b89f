package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// TestMain runs the plugin instead of the tests if the test binary is called by the plugin's name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "kubectl-baremetal" {
		main()
	}
	m.Run()
}

// run executes the command in args in this process.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	_, err := execute(ctx, args, stdout, stderr)
	return err
}
