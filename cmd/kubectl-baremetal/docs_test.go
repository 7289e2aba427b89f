package main

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/test/commands"
)

func TestCommandsInTheDocsAreOurs(t *testing.T) {
	commands.Check(t, "../..", "^[\\s`]*kubectl baremetal ", 40, func() *cobra.Command { return newCommand(t.Output()) })
}

func TestEveryCommandIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/kubectl-baremetal.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "\n## Commands\n\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, cmd := range newCommand(t.Output()).Commands() {
		if cmd.Example == "" || len(cmd.Long) < 80 {
			t.Errorf("the help of %s teaches nothing", cmd.Name())
		}
		if !strings.Contains(table, "`"+cmd.Name()+"`") {
			t.Errorf("the table of commands lacks %s", cmd.Name())
		}
	}
}
