package inspect

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestCheckConfigNamesTheAddressesThatAPreferenceMoves(t *testing.T) {
	var survey balancer.Snapshot
	for i, name := range []string{"n1", "n2", "n3", "n3"} {
		address := fmt.Sprint("192.0.2.", i+1)
		svc := fakeapi.AllocatedService(fmt.Sprint("s", i+1), address)
		svc.Status.Conditions = append(svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Message: "announcing " + address + " from " + name + ", eth0"})
		if survey.Services = append(survey.Services, svc); i == 3 {
			svc.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal // it has no pod on n1
			break
		}
		node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"name": name}}}
		node.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
		survey.Nodes = append(survey.Nodes, node)
	}
	load := func(more string) config.Config {
		c, err := config.Load([]byte(fakeapi.LAN + more))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	j := impactChecker{election: electionInput(survey, nil, load(""))}
	movesUnder := func(document string) []ownerMove {
		var i impact
		j.predictAnnouncements(&i, load(document), balancer.Impact{})
		return i.Moves
	}
	if moves := movesUnder("# a comment\n"); len(moves) > 0 {
		t.Errorf("a comment moves %v", moves)
	}
	var out strings.Builder
	moves := movesUnder("advertisements: [{layer2: {prefer: [{nodeSelector: name=n1, weight: 1}]}}]\n")
	impact{InUse: 4, Moves: moves}.write(&out, "f")
	for _, want := range []string{"shop/s2  192.0.2.2  n2    n1  preferred", "shop/s3  192.0.2.3  n3    n1  preferred", "and 2 would move to another node"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("does not say %q:\n%s", want, &out)
		}
	}
}
