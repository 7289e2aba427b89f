package main

import (
	"maps"
	"testing"
)

func TestParseGroups(t *testing.T) {
	for _, test := range []struct {
		name, text string
		want       map[string]string
	}{
		{"version 2", "0::/user.slice/session-3.scope\n", map[string]string{"": "/user.slice/session-3.scope"}},
		{"version 1", "3:name=systemd:/\n2:cpu,cpuacct:/a:b\n1:memory:/x\n", map[string]string{"name=systemd": "/", "cpu,cpuacct": "/a:b", "memory": "/x"}},
		{"version 1 with an empty hierarchy of version 2", "1:memory:/x\n0::/\n", map[string]string{"memory": "/x"}},
	} {
		if got := parseGroups(test.text); !maps.Equal(got, test.want) {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}
