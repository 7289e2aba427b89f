package config

import (
	"errors"
	"strings"
	"testing"
)

func TestPastedAndForeignTextsAreNamed(t *testing.T) {
	const metalLB = "{apiVersion: metallb.io/v1beta1, kind: IPAddressPool}\n"
	for name, tt := range map[string]struct {
		text string
		line int
		want string
	}{
		"no-break space after the first key": {strings.Replace(Smallest, ": ", ":\u00a0", 1), 1, `after "apiVersion:" there is a no-break space`},
		"the same before a comment":          {strings.Replace(Smallest, ": ", ":\u00a0", 1) + "# end\n", 1, "no-break space"},
		"em space after the second key":      {strings.Replace(Smallest, "kind: ", "kind:\u2003", 1), 2, "U+2003"},
		"no-break space in a comment":        {"# note:\u00a0x\n" + Smallest + "a: b: c\n", 6, "invalid YAML"},
		"fence":                              {"```yaml\n" + Smallest + "```\n", 1, "Markdown code fence"},
		"closing fence":                      {Smallest + "```\n", 5, "Markdown code fence"},
		"fence of tildes":                    {"~~~yaml\n" + Smallest + "~~~\n", 1, "Markdown code fence"},
		"host parts without quotes":          {Smallest + "  hostParts: [::100-::1ff]\n  name: lan\n", 5, `quote it, as in ["::100-::1ff"]`},
		"the second without quotes":          {Smallest + "  hostParts: [0.0.0.9, ::9]\n", 5, `quote it, as in ["::9"]`},
		"one a line without quotes":          {Smallest + "  hostParts: [\n    ::9\n  ]\n", 6, `quote it, as in ["::9"]`},
		"MetalLB's objects":                  {metalLB + "---\n" + metalLB, 1, "import FILE"},
		"the same after others":              {"kind: Namespace\n---\nkind: Secret\n---\n" + metalLB, 1, "import FILE"},
		"the same in a List":                 {"apiVersion: v1\nkind: List\nitems:\n- " + metalLB, 1, "import FILE"},
		"the same after ours":                {Smallest + "---\n" + metalLB, 5, "a second YAML document"},
		"keepalived":                         {"global_defs {\n}\nvrrp_instance api {\n  state MASTER\n}\n", 1, "docs/control-plane.md"},
	} {
		var errs Errors
		_, err := Load([]byte(tt.text))
		if !errors.As(err, &errs) || len(errs) != 1 || errs[0].Line != tt.line || !strings.Contains(errs[0].Message, tt.want) {
			t.Errorf("%s: got %v, want %q in line %d", name, err, tt.want, tt.line)
		}
	}
}
