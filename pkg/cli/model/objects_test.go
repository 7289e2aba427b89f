package model

import (
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestFlag(t *testing.T) {
	for _, c := range []struct {
		args     []string
		value    string
		given    bool
		observes bool
	}{
		{nil, "", false, false},
		{[]string{"--observe-only"}, "", true, true},
		{[]string{"--observe-only", "--leader-elect"}, "", true, true},
		{[]string{"--observe-only=true"}, "true", true, true},
		{[]string{"--observe-only", "--observe-only=false"}, "false", true, false},
		{[]string{"--observe-only-not"}, "", false, false},
	} {
		template := v1.PodTemplateSpec{Spec: v1.PodSpec{Containers: []v1.Container{{Args: c.args}}}}
		if value, given := Flag(template, "observe-only"); value != c.value || given != c.given || IsObserveOnly(template) != c.observes {
			t.Errorf("%q: %q, %t, observes: %t", c.args, value, given, IsObserveOnly(template))
		}
	}
}
