package inspect

import (
	"net/netip"
	"slices"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestElectionWithoutReportsPrefersTheFirstNamespace(t *testing.T) {
	ip := netip.MustParseAddr("192.0.2.100")
	var survey balancer.Snapshot
	for _, name := range []string{"n1", "n2"} {
		survey.Nodes = append(survey.Nodes, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	for joined, namespace := range []string{"shop", "copy"} {
		svc := fakeapi.AllocatedService("web", ip.String())
		svc.Namespace, svc.Spec.ExternalTrafficPolicy = namespace, v1.ServiceExternalTrafficPolicyLocal
		svc.Status.Conditions[0].Message = condition.Confirmation{Address: ip, Pool: "lan", Joined: joined}.String()
		svc.Status.Conditions = append(svc.Status.Conditions, metav1.Condition{Type: config.ConditionAnnounced, Status: metav1.ConditionTrue})
		survey.Services = append(survey.Services, svc)
	}
	pods := map[string][]string{"shop/web": {"n1"}, "copy/web": {"n2"}}
	v := plan.Decide(electionInput(survey, pods, loadDocument(t, twoProtocols)))[0]
	if v.Owner != "n1" || !slices.Equal(v.Unserved, []string{"copy/web"}) {
		t.Errorf("%s owns the IP, and does not serve %v", v.Owner, v.Unserved)
	}
}
