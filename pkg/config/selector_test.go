package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A selector may be empty, a single string, or a list.
func TestSelectorMatchesIfAnyOfTheListDoes(t *testing.T) {
	web, edge, none := map[string]string{"tier": "web"}, map[string]string{"team": "edge"}, map[string]string(nil)
	for selector, want := range map[string][3]bool{
		`""`:                       {true, true, true},
		`"tier in (web, db)"`:      {true, false, false},
		`["tier=web"]`:             {true, false, false},
		`["tier=web","team=edge"]`: {true, true, false},
		`"!tier"`:                  {false, true, true},
		`"tier=web,team=edge"`:     {false, false, false},
	} {
		c := load(t, head+fmt.Sprintf("pools: [{addresses: [192.0.2.1], serviceSelector: %s}]\n", selector))
		s := c.Pools[0].ServiceSelector
		if got := [3]bool{s.Matches(web), s.Matches(edge), s.Matches(none)}; got != want {
			t.Errorf("%s: got %v, want %v", selector, got, want)
		}
	}
}

func TestSelectorInKubernetesStyleIsRefusedWithTheEquivalentString(t *testing.T) {
	const expressions = "matchExpressions: [{key: a, operator: In, values: [x, w]}, {key: b, operator: NotIn, values: [1]}, " +
		"{key: c, operator: Exists}, {key: d, operator: DoesNotExist}]"
	for _, c := range []struct{ selector, want string }{
		{"{matchLabels: {rack: a}}", `"rack=a"`},
		{"{rack: a, edge: true}", `"edge=true,rack=a"`},
		{`{matchLabels: {node-role.kubernetes.io/worker: ""}, ` + expressions + "}", `"a in (w,x),b notin (1),c,!d,node-role.kubernetes.io/worker="`},

		// These have no equivalent, and a partial one would select too much.
		{"{}", ""},
		{"{matchLabel: {rack: a}}", ""},
		{"{matchLabels: a, " + expressions + "}", ""},
		{"{matchLabels: {rack: 'a,b', edge: x}}", ""},
		{"{matchLabels: {rack: [a]}}", ""},
		{"{matchLabels: {rack: a}, matchExpressions: [{key: a, operator: Like}]}", ""},
		{"{key: a, operator: Exists}", ""},
		{"{nodeSelector: edge, weight: 1}", ""},
	} {
		for _, place := range []string{"layer2: {}, nodeSelector: %s", "layer2: {}, serviceSelector: [a=b, %s]", "layer2: {prefer: %s}"} {
			format := head + "pools: [{addresses: [192.0.2.1]}]\nadvertisements: [{" + place + "}]\n"
			_, err := config.Load(fmt.Appendf(nil, format, c.selector))
			if err == nil {
				t.Fatalf("%s is accepted in %s", c.selector, place)
			}
			_, advice, found := strings.Cut(err.Error(), "; write ")
			if found != (c.want != "") || !strings.HasSuffix(advice, c.want) {
				t.Errorf("%s: got %v, want the advice %s", c.selector, err, c.want)
			}
			if found {
				load(t, fmt.Sprintf(format, c.want))
			}
		}
	}
}
