package main

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/commands"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestYAMLMatchesJSON(t *testing.T) {
	t.Setenv("KUBECONFIG", newAPI(t).serve(t))
	pages := samples.PagesOf(samples.Plan(t), samples.Night(time.Now()))
	url := samples.ByNode(t, pages, pages, pages)
	args := map[string][]string{
		"explain":      {"shop/s1"},
		"simulate":     {"--drain", "n2"},
		"check-config": {"--cluster", fakeapi.File(t, "config.yaml", fakeapi.LAN)},
		"import":       {fakeapi.File(t, "pool.yaml", samples.MetalLBPool), "--report", fakeapi.File(t, "report", "")},
	}
	commands.CheckYAML(t, newCommand(t.Output()), args, func(t *testing.T, args ...string) (string, error) {
		return command(t, append(args, "--announcer-url", url)...)
	})
}
