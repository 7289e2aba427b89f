package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestControlPlaneHostsWithDifferentAddressesAreNamed(t *testing.T) {
	const differ = "the hosts have different addresses: "
	for name, c := range map[string]struct {
		args []string // of the static pod on n1, n2 and so on
		want string   // empty if the addresses are the same
	}{
		"one host": {args: []string{"--address=192.0.2.10"}},
		"another order and spelling": {args: []string{
			"--address=192.0.2.10,2001:db8::a", "--address 2001:DB8:0::A --address=192.0.2.10",
		}},
		"a typo": {
			args: []string{"--address=192.0.2.10", "--address=192.0.2.20", "--address=192.0.2.10"},
			want: "192.0.2.10 on n1 and n3; 192.0.2.20 on n2",
		},
		"a missing family": {
			args: []string{"--address=192.0.2.10,2001:db8::a", "--address=192.0.2.10"},
			want: "192.0.2.10 on n2; 192.0.2.10, 2001:db8::a on n1",
		},
	} {
		for _, subcommand := range []string{"status", "doctor"} {
			t.Run(name+"/"+subcommand, func(t *testing.T) {
				a := newAPI(t)
				var pods v1.PodList
				for i, args := range c.args {
					node := fmt.Sprint("n", i+1)
					pod := v1.Pod{ObjectMeta: meta("kube-system", "control-plane-address-"+node), Spec: runs(strings.Fields(args)...).Spec}
					pod.Labels, pod.Spec.NodeName = map[string]string{"app.kubernetes.io/name": "control-plane-address"}, node
					pod.Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}
					pods.Items = append(pods.Items, pod)
				}
				a.objects["/api/v1/namespaces/kube-system/pods"] = pods

				out, _ := command(t, subcommand, "-o", "json", "--kubeconfig", a.serve(t)) // other checks fail
				type check struct{ Name, Verdict, Seen, Do string }
				var report struct{ Checks []check }
				if err := json.Unmarshal([]byte(out), &report); err != nil {
					t.Fatalf("%v:\n%s", err, out)
				}
				checks := map[string]check{}
				for _, found := range report.Checks {
					checks[found.Name] = found
				}
				got, ok := checks["control-plane"]
				warned := got.Verdict == "warn" && strings.Contains(got.Seen+"\n", differ+c.want+"\n") && strings.Contains(got.Do, "the same --address")
				if !ok || c.want != "" && !warned || c.want == "" && strings.Contains(got.Seen, differ) {
					t.Errorf("got %+v, want the addresses %q", got, c.want)
				}
			})
		}
	}
}
