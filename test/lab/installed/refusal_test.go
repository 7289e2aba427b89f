package installed

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// refusedPods matches the finding about a program whose pods the quota refuses.
const refusedPods = `: its pods cannot be created\n.*failed quota: house-rules`

// The quota requires memory limits, which our pods lack. It does not affect the pods that run.
func TestQuotaRefusesARollout(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	r := c.newReader(t, helm4)
	r.Enter(t, r.home, "git clone "+r.origin)
	const deploy = "make deploy YES=true"
	const inNamespace = "kubectl -n " + product.Namespace + " "
	r.Enter(t, r.clone(), deploy+" REGISTRY="+r.registry+" VALUES="+configValues(t, quickConfiguration))
	r.Enter(t, r.home, inNamespace+"create quota house-rules --hard=limits.memory=64Gi")
	c.waitPrinted(t, "0/64Gi", "-n", product.Namespace, "get", "quota")

	// The Job's deadline saves the five minutes for which Helm would wait.
	step(t, "Hook", func(t *testing.T) {
		const job = "ccm-baremetal-check-config"
		output := r.Enter(t, r.clone(), "(! "+deploy+") &\n"+
			"until "+inNamespace+"get events --field-selector reason=FailedCreate | grep -q job/"+job+"; do kill -0 $!; sleep 1; done\n"+
			inNamespace+"patch job "+job+` -p '{"spec": {"activeDeadlineSeconds": 1}}'; wait $!`)
		wantInOrder(t, output, `cannot be created:\n.*failed quota: house-rules`)
	})

	// Helm fails for another reason, while the refused Job is left from the previous step.
	step(t, "OtherError", func(t *testing.T) {
		r.Enter(t, r.home, inNamespace+"get job ccm-baremetal-check-config")
		output := r.Enter(t, r.clone(), "! "+deploy+" SET=checkConfig=false,ccm.podLabels.team=not/valid")
		wantInOrder(t, output, "installing, and waiting", "not/valid")
		if strings.Contains(output, "cannot be created") {
			t.Error("the earlier refusal is blamed")
		}
	})

	var restart string
	step(t, "Deploy", func(t *testing.T) {
		output := r.Enter(t, r.clone(), "! "+deploy+" TIMEOUT=3s SET=checkConfig=false,ccm.podLabels.team=net,announcer.podLabels.team=net")
		wantInOrder(t, output, "timed out", "warn +controller"+refusedPods, "announcer"+refusedPods, `warn +1 of 2 ready \(see pods\)`, "The rollout is not complete")
		doctor := r.Enter(t, r.home, "kubectl baremetal doctor")
		wantInOrder(t, doctor, "controller"+refusedPods, "announcer"+refusedPods)
		restart = commandIn(t, doctor, inNamespace+"rollout restart")
	})

	// The Deployment still has its two older pods, but the announcer's pod stays missing.
	step(t, "Rollback", func(t *testing.T) {
		r.Enter(t, r.home, inNamespace+"rollout undo deployment/"+product.CCM+" daemonset/"+product.Announcer)
		r.Enter(t, r.home, "while kubectl baremetal status | grep 'controller: its pods'; do sleep 1; done")
		wantInOrder(t, r.Enter(t, r.home, "kubectl baremetal status"), "announcer"+refusedPods)
	})

	step(t, "Repair", func(t *testing.T) {
		r.Enter(t, r.home, inNamespace+"delete quota house-rules\n"+restart)
		r.Enter(t, r.home, inNamespace+"rollout status deployment/"+product.CCM+" daemonset/"+product.Announcer)
		wantInOrder(t, r.Enter(t, r.home, inNamespace+"get events --field-selector involvedObject.kind=DaemonSet"), "FailedCreate")
		if output := r.Enter(t, r.home, "kubectl baremetal status; kubectl baremetal doctor"); strings.Contains(output, "cannot be created") {
			t.Error("the refusal is still reported")
		}
	})
}
