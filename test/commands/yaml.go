package commands

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"
)

// CheckYAML runs each subcommand of root that has the --output flag, and checks that its YAML has
// the same data as its JSON. args has the required arguments by command name. run executes a
// command line and returns its standard output.
func CheckYAML(t *testing.T, root *cobra.Command, args map[string][]string, run func(*testing.T, ...string) (string, error)) {
	for _, cmd := range root.Commands() {
		if cmd.Flags().Lookup("output") == nil {
			continue
		}
		t.Run(cmd.Name(), func(t *testing.T) {
			printed := func(format string) string {
				out, err := run(t, append([]string{cmd.Name(), "-o", format}, args[cmd.Name()]...)...)
				// A failed check is an error too, but the command still prints its result.
				if out == "" || json.Valid([]byte(out)) != (format == "json") {
					t.Fatalf("-o %s: %v\n%s", format, err, out)
				}
				return out
			}
			// Some results contain an age, which can change between two runs.
			var diff string
			for range 5 {
				want := decode(t, printed("json"))
				if cmd.Name() == "import" { // its YAML is the configuration without the report
					want = decode(t, want["document"].(string))
				}
				diff = cmp.Diff(want, decode(t, printed("yaml")))
				if diff == "" {
					return
				}
			}
			t.Errorf("-json +yaml\n%s", diff)
		})
	}
}

// decode parses a YAML or JSON object.
func decode(t *testing.T, text string) (data map[string]any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &data); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return data
}
