package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestHostPartsShowTheSubnetAndTheVerdict(t *testing.T) {
	const text = "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools: [{name: lan, hostParts: ['::100-::1ff'], subnet: {within: ['2001:db8::/40']}}]\n"
	written, err := config.Load([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	survey := func(prefixes ...string) subnet.Survey {
		n := subnet.Node{Name: "n1", Answered: true, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
		for _, p := range append(prefixes, "192.0.2.0/24") {
			n.Subnets = append(n.Subnets, subnet.Subnet{Interface: "eth0", Prefix: netip.MustParsePrefix(p), Preferred: true})
		}
		return subnet.Survey{Nodes: []subnet.Node{n}, Complete: true}
	}
	r, err := subnet.Resolution{}.Edit(written, []byte(text), subnet.Survey{})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		survey   subnet.Survey
		verdict  finding.Verdict
		seen, do string
	}{
		{subnet.Survey{Problem: "no permission"}, finding.Fail, "not known yet\nno permission", "shows why"},
		{survey("2001:db8:a::/64"), finding.OK, "pool lan has host parts ::100-::1ff in 2001:db8:a::/64", ""},
		{survey("2001:db8:a::/64", "2001:db8:b::/64"), finding.Warn, "two preferred prefixes", "undo that edit afterwards"},
		{survey("2001:db8:f00::/64"), finding.Warn, "rules out 2001:db8:f00::/64", "remove the pool's subnet.within"},
		{survey(), finding.Warn, "agree on no other", "check the router"},
	} {
		r = r.Follow(step.survey)
		s := healthy(t)
		s.Written.Value = model.Configuration{Config: written, ConfigMap: &v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: text}}}
		stored := map[string]string{config.ConfigMapKey: string(r.Accepted), config.SubnetsKey: r.Stored()}
		s.Accepted.Value = model.Configuration{Config: r.Config, ConfigMap: &v1.ConfigMap{Data: stored}}
		obs := observed.New(&s.Cluster)
		got := hostParts(obs)
		if len(got) != 1 || got[0].Verdict != step.verdict || !strings.Contains(got[0].Seen, step.seen) || !strings.Contains(got[0].Do, step.do) {
			t.Errorf("want %s with %q and %q, got %+v", step.verdict, step.seen, step.do, got)
		}
		if c := activeConfiguration(obs); c.Verdict != finding.OK {
			t.Errorf("the resolved configuration is not taken for the written one: %+v", c)
		}
	}
}
