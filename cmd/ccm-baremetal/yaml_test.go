package main

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/commands"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestYAMLMatchesJSON(t *testing.T) {
	t.Setenv("KUBECONFIG", fakeapi.Many(t, 2))
	root, err := newCommand(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	args := map[string][]string{
		"check-config": {"--schema"}, // the plugin's test checks a file
		"import":       {fakeapi.File(t, "pool.yaml", samples.MetalLBPool)},
	}
	commands.CheckYAML(t, root, args, execute)
}
