package config_test

import (
	"reflect"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The accepted copy of a configuration with host parts is rewritten, so it could gain or lose a key.
func TestAcceptedCopyKeepsEnforceNamespaces(t *testing.T) {
	for key, want := range map[string]*bool{"": nil, "enforceNamespaces: true": new(true), "enforceNamespaces: false": new(false)} {
		document := head + "pools: [{hostParts: [0.0.0.200], namespaces: [shop], " + key + "}]\n"
		_, accepted, err := config.Resolve([]byte(document), someSubnets)
		if err != nil {
			t.Fatal(err)
		}
		c, _, err := config.LoadAccepted(accepted)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(c.Pools[0].EnforceNamespaces, want) {
			t.Errorf("a pool with %q is accepted as:\n%s", key, accepted)
		}
	}
}
