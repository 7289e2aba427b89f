package main

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/commands"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestYAMLMatchesJSON(t *testing.T) {
	server := httptest.NewServer(samples.Serving(samples.Plan(t)))
	defer server.Close()
	args := map[string][]string{"explain": {"shop/s1"}, "simulate": {"--drain", "n2"}}
	commands.CheckYAML(t, newCommand(), args, func(t *testing.T, args ...string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), append(args, "--server", server.URL), &out, t.Output())
		return out.String(), err
	})
}
