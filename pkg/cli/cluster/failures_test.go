package cluster

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
)

func TestJoinFailuresShowsASharedErrorOnce(t *testing.T) {
	a := &Announcers{Targets: []Target{{Node: "a", pod: "announcer-x"}, {Node: "b", pod: "announcer-y"}, {Node: "c", pod: "announcer-z"}}}
	var failed []PageResult
	for i, cause := range []string{"connection refused", "timeout", "connection refused"} {
		target := a.Targets[i]
		err := target.WrapError(fmt.Errorf("%s at 127.0.0.1:4000%d: %s", target.pod, i, cause))
		failed = append([]PageResult{{Node: target.Node, Err: err}}, failed...)
	}
	const want = "the announcer on a: announcer-x at 127.0.0.1:40000: connection refused (the same on c)\n" +
		"the announcer on b: announcer-y at 127.0.0.1:40001: timeout"
	if got := a.joinFailures(failed); got.Error() != want {
		t.Errorf("got\n%v", got)
	}
}

func TestFailedReportsWhoLacksAPermission(t *testing.T) {
	if f := Failed(errors.New(`pods "a" is forbidden: User "me" cannot create resource "pods/portforward"`)); !f.Forbidden || f.Waiting != "" {
		t.Errorf("of the user: %+v", f)
	}
	if f := Failed(query.NotSynced{Node: "n1", Why: "waiting for Nodes (nodes is forbidden)"}); f.Forbidden || f.Waiting == "" {
		t.Errorf("of the announcer: %+v", f)
	}
}
