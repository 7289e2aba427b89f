package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestCommandsRejectInvalidArguments(t *testing.T) {
	kubeconfig := fakeapi.Many(t, 1)
	for _, args := range [][]string{
		{"allocations", "-o", "xml"}, {"allocations", "shop"}, {"allocations", "--bogus"},
		{"cleanup", "-o", "wide"}, {"cleanup", "--pace", "0"}, {"cleanup", "now"},
	} {
		if _, err := execute(t, append(args, "--kubeconfig", kubeconfig)...); exit.Code(err) != exit.Usage {
			t.Errorf("%v: %v", args, err)
		}
	}
}

func TestCommandsFindTheClusterAsKubectlDoes(t *testing.T) {
	kubeconfig := fakeapi.Many(t, 2)
	t.Setenv("KUBECONFIG", kubeconfig)
	if out, err := execute(t, "allocations"); err != nil || !strings.Contains(out, "shop/s1") {
		t.Errorf("%v: %s", err, out)
	}
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "none"))
	if out, err := execute(t, "allocations", "--kubeconfig", kubeconfig, "--context", "here", "-o", "json"); err != nil || !strings.Contains(out, "shop/s1") {
		t.Errorf("%v: %s", err, out)
	}
}
