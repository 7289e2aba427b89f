package main

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestCommandsNameAnIPThatItsPoolWouldNotGrant(t *testing.T) {
	const note = `kept though pool "lan" is not for namespace shop (namespaces: blog)`
	a, svc := healthyCluster(t)
	svc.Status.Conditions[0].Message += ", " + note
	p := samples.Plan(t)
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	for _, line := range []string{"services", "services -o wide", "explain shop/s1"} {
		says(t, flags, line, note)
	}
}
