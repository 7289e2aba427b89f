package inspect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestExitCodeOfThePreview(t *testing.T) {
	addPool := func(pool string) []string { return replace("pools:\n", "pools:\n- "+pool+"\n") }
	unadvertised := addPool("{name: spare, addresses: [192.0.2.200/30]}") // gets a warning
	wider := replace("192.0.2.100/30", "192.0.2.96/29")
	unmanaged := topLevel("services: {handleUnclassed: false}")
	withoutServices := func(c *runningCluster) { c.services, c.world.Services = nil, nil }
	labelAll := func(c *runningCluster) {
		for _, n := range c.nodes {
			n.Labels[config.LabelExclude] = ""
		}
	}
	manyServices := func(c *runningCluster) {
		for i := range 6 {
			c.addService(fmt.Sprint("s", i), fmt.Sprint("192.0.2.", 104+i))
		}
	}
	bothRequestPools := all(requestsLAN, requestsPublic)
	withNodeIPs := replace("192.0.2.100/30", "192.0.2.100/30, 192.0.2.8/29") // the pool lan gets a warning
	withClusterIP := replace("198.51.100.0/30", "198.51.100.0/30, 10.96.0.0/28")
	clusterIPs := func(c *runningCluster) {
		c.services[0].Spec.ClusterIP = "10.96.0.10"
		c.services[1].Spec.ClusterIP = "10.96.0.20"
	}
	for want, cases := range map[int][]editCase{
		0: {
			{"the active configuration", nil, nil, nil},
			{"the active configuration with a comment", slices.Concat(adKey("nodeSelector: name=n1"), peerKey("holdTime: 9s")), topLevel("# a comment"), forbidAnnouncers},
			{"the active configuration with a warning", unadvertised, nil, nil},
			{"a wider pool", nil, wider, nil},
			{"a move to another node", nil, adKey("nodeSelector: name=n2"), nil},
			{"an old warning", unadvertised, wider, nil},
			{"an old warning about the cluster", replace("192.0.2.100/30", "192.0.2.100/30, 192.0.2.8/29"), wider, nil},
			{"an old warning about all nodes", nil, wider, labelAll},
			{"an old warning in another position", unadvertised, append(addPool("{name: more, addresses: [192.0.2.208/30]}"), "[lan]", "[lan, more]"), nil},
			{"an old warning about a renamed pool", unadvertised, replace("spare", "unused"), nil},
			{"an old warning about a pool that had an advertisement's name", withNodeIPs, renameLAN, nil},
			{"an old warning about a pool that gets a peer's name", unadvertised, replace("spare", "tor"), nil},
			{"an old warning about a cluster IP", withClusterIP, wider, clusterIPs},
			{"an old warning about a pool that gains a cluster IP", withClusterIP, replace("10.96.0.0/28", "10.96.0.0/24"), clusterIPs},
			{"an old warning about a cluster IP in a renamed pool", withClusterIP, renamePublic, clusterIPs},
			{"an old warning about a request", renameLAN, wider, bothRequestPools},
			{"an old warning about a request for a pool that is renamed again", renameLAN, replace("office", "floor"), bothRequestPools},
			{"a reservation for another namespace", poolKey("namespaces: [web]"), replace("[web]", "[web], reservations: [{addresses: [192.0.2.100], service: shop/web}]"), nil},
			{"a corrected warning", unadvertised, replace("[lan]", "[lan, spare]"), nil},
			{"no announcers and no Services", nil, wider, all(withoutServices, forbidAnnouncers)},
		},
		exit.InvalidConfig: {{"an unknown key", nil, topLevel("colour: blue"), nil}},
		exit.ConfigRefused: {
			{"a mass change", replace("192.0.2.100/30", "192.0.2.96/28"), unmanaged, manyServices},
			{"a left-over IP with a new router", nil, shrinkLAN, nil},
		},
		4: {
			{"a lost IP", nil, unmanaged, nil},
			{"another IP", poolKey("onMismatch: reassign"), replace("192.0.2.100/30", "192.0.2.102/31"), nil},
			{"no selected node", nil, adKey("nodeSelector: a=b"), nil},
			{"a finding", nil, onInterfaces("[eno1]"), nil},
			{"a prerequisite", nil, topLevel("membership: {port: 8000}"), nil},
			{"a warning", nil, unadvertised, nil},
			{"a warning about the cluster", nil, replace("192.0.2.100/30", "192.0.2.100/30, 192.0.2.8/29"), nil},
			{"a warning about all nodes", topLevel("excludeLabel: ignore"), replace("ignore", "honour"), all(withoutServices, labelAll)},
			{"the same warning about a second pool", unadvertised, addPool("{name: more, addresses: [192.0.2.208/30]}"), nil},
			{"a pool with a cluster IP", nil, withClusterIP, clusterIPs},
			{"a second pool with a cluster IP", withClusterIP, replace("[public]", "[public, more]", "advertisements:", "- {name: more, addresses: [10.96.0.16/28]}\nadvertisements:"), clusterIPs},
			{"a request that could not be granted", nil, renameLAN, bothRequestPools},
			{"a second request that could not be granted", renameLAN, renamePublic, bothRequestPools},
			{"a warning that moves to another pool", unadvertised, replace("[lan]", "[spare]"), withoutServices},
			{"a finding and an unchecked key", nil, slices.Concat(wrongASN, topLevel("synCheck: off")), nil},
		},
		5: {
			{"an unchecked key", nil, topLevel("synCheck: off"), nil},
			{"an unchecked key and an old warning", unadvertised, topLevel("synCheck: off"), nil},
			{"one of two routers", addPeer(otherPeer), wrongASN, nil},
			{"no announcers", nil, wider, forbidAnnouncers},
		},
	} {
		for _, e := range cases {
			c, edited := e.cluster(t)
			out, code := c.preview(t, edited, "--exit-code")
			plainOut, plainCode := c.preview(t, edited)
			wantPlain := want
			if want > exit.ConfigRefused {
				wantPlain = 0
			}
			if code != want || plainCode != wantPlain || out != plainOut {
				t.Errorf("%s: exit code %d with the flag and %d without, want %d and %d, and equal output:\n%s\n%s", e.name, code, plainCode, want, wantPlain, out, plainOut)
			}
		}
	}
}

func TestExitCodeOfSeveralFiles(t *testing.T) {
	c, active := editCase{}.cluster(t)
	harmful := fakeapi.File(t, "harmful.yaml", fakeapi.Head+strings.NewReplacer(wrongASN...).Replace(active))
	unchecked := fakeapi.File(t, "unchecked.yaml", fakeapi.Head+active+"synCheck: off\n")
	invalid := fakeapi.File(t, "invalid.yaml", "pools: 1")
	for want, files := range map[int][]string{
		1: {harmful, invalid},
		2: {harmful, invalid + ".missing"},
		4: {unchecked, harmful, unchecked},
		5: {unchecked},
	} {
		if out, code := c.preview(t, active, append(files, "--exit-code")...); code != want {
			t.Errorf("%v: exit code %d, want %d:\n%s", files, code, want, out)
		}
	}
}

func TestExitCodeNeedsTheCluster(t *testing.T) {
	cmd := NewCheckConfigCommand(Options{Cluster: func() Cluster { return &Connection{} }})
	cmd.SetArgs([]string{"--exit-code", fakeapi.File(t, "config.yaml", fakeapi.LAN)})
	if err := cmd.Execute(); exit.Code(err) != exit.Usage || !strings.Contains(err.Error(), "needs --cluster") {
		t.Errorf("got %v with the exit code %d", err, exit.Code(err))
	}
}
