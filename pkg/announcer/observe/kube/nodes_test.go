package kube

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// newNode returns a Node with InternalIPs.
func newNode(name string, internal ...string) *corev1.Node {
	o := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelOSStable: "linux"}}}
	o.Status.Addresses = append(o.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: name})
	for _, a := range internal {
		o.Status.Addresses = append(o.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
	}
	return o
}

func TestConvertNode(t *testing.T) {
	now := metav1.Now()
	o := newNode("n1", "192.0.2.11", "2001:db8::11")
	o.DeletionTimestamp = &now
	o.Spec.Taints = []corev1.Taint{{Key: "z", Effect: "NoExecute"}, {Key: "a", Effect: "NoSchedule"}, {Key: "z", Effect: "NoSchedule"}}
	o.Status.Addresses = append(o.Status.Addresses,
		corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: "198.51.100.11"},
		corev1.NodeAddress{Type: corev1.NodeExternalDNS, Address: "n1.example.org"},
		corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: "not an address"})
	o.Status.Conditions = []corev1.NodeCondition{
		{Type: corev1.NodeReady, Status: corev1.ConditionTrue},
		{Type: corev1.NodeNetworkUnavailable, Status: corev1.ConditionTrue},
	}
	o.UID, o.Status.NodeInfo.BootID = "u1", "b1"
	want := node{
		Node: plan.Node{
			Name:               "n1",
			Labels:             map[string]string{corev1.LabelOSStable: "linux"},
			Addresses:          addrs("192.0.2.11", "2001:db8::11", "198.51.100.11"),
			Taints:             []string{"a", "z"},
			Deleting:           true,
			NetworkUnavailable: true,
			Ready:              true,
		},
		internal: addrs("192.0.2.11", "2001:db8::11"),
		boot:     settling.Boot{ID: "b1", NodeUID: "u1"},
	}
	got, ok := convertNode(o)
	if !ok {
		t.Fatal("dropped")
	}
	if diff := cmp.Diff(want, got, compareNet, cmp.AllowUnexported(node{})); diff != "" {
		t.Error(diff)
	}
}

func TestHeartbeatOfANodeIsNoChange(t *testing.T) {
	beat := func(at time.Time) node {
		o := newNode("n1", "192.0.2.11")
		o.ResourceVersion = at.String()
		o.Annotations = map[string]string{"example.org/seen": at.String()}
		o.Status.Conditions = []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.NewTime(at)},
			{Type: corev1.NodeNetworkUnavailable, Status: corev1.ConditionFalse, LastHeartbeatTime: metav1.NewTime(at)},
		}
		o.Status.Images = []corev1.ContainerImage{{Names: []string{at.String()}}}
		n, _ := convertNode(o)
		return n
	}
	if diff := cmp.Diff(beat(created), beat(created.Add(time.Minute)), compareNet, cmp.AllowUnexported(node{})); diff != "" {
		t.Error(diff)
	}
}

func TestGossipAddress(t *testing.T) {
	n, _ := convertNode(newNode("n1", "192.0.2.11", "10.9.0.11", "2001:db8::11"))
	none, _ := convertNode(newNode("n2"))
	rented := newNode("n3")
	rented.Status.Addresses = append(rented.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: "198.51.100.11"})
	external, _ := convertNode(rented)
	tests := []struct {
		name      string
		n         node
		advertise string
		want      string // or the error
	}{
		{"the first InternalIP", n, "", "192.0.2.11"},
		{"the one inside the prefix", n, "10.9.0.0/16", "10.9.0.11"},
		{"the one inside an IPv6 prefix", n, "2001:db8::/64", "2001:db8::11"},
		{"none inside the prefix", n, "10.8.0.0/16", "node n1 has no address inside membership.advertise 10.8.0.0/16"},
		{"no address yet", none, "", "node n2 has no InternalIP yet"},
		{"only an ExternalIP", external, "", "node n3 has an ExternalIP but no InternalIP: to gossip over ExternalIPs, set membership.advertise to a prefix that contains them"},
		{"the ExternalIP inside the prefix", external, "198.51.100.0/24", "198.51.100.11"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var advertise netip.Prefix
			if tt.advertise != "" {
				advertise = netip.MustParsePrefix(tt.advertise)
			}
			address, err := tt.n.gossipAddress(advertise)
			got := address.String()
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestAllGossipByOneFamilyWhateverTheOrder(t *testing.T) {
	tests := []struct {
		name  string
		nodes [][]string // InternalIPs
		want  []string
	}{
		{"both orders", [][]string{{"2001:db8::1", "192.0.2.1"}, {"192.0.2.2", "2001:db8::2"}}, []string{"192.0.2.1", "192.0.2.2"}},
		{"only IPv6", [][]string{{"2001:db8::1"}, {"2001:db8::2"}}, []string{"2001:db8::1", "2001:db8::2"}},
		{"one has no IPv4", [][]string{{"192.0.2.1", "2001:db8::1"}, {"2001:db8::2"}}, []string{"2001:db8::1", "2001:db8::2"}},
		{"one has no IPv6", [][]string{{"2001:db8::1", "192.0.2.1"}, {"192.0.2.2"}}, []string{"192.0.2.1", "192.0.2.2"}},
		{"one has no address yet", [][]string{{"2001:db8::1", "192.0.2.1"}, {}}, []string{"2001:db8::1", ""}},
		{"all list IPv6 first", [][]string{{"2001:db8::1", "192.0.2.1"}, {"2001:db8::2", "192.0.2.2"}}, []string{"2001:db8::1", "2001:db8::2"}},
		{"the second IPv4 address is not asked for", [][]string{{"192.0.2.1", "10.9.0.1"}, {"2001:db8::2", "192.0.2.2"}}, []string{"192.0.2.1", "192.0.2.2"}},
		{"nothing in common", [][]string{{"192.0.2.1"}, {"2001:db8::2"}}, []string{"192.0.2.1", "2001:db8::2"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			nodes := map[string]node{"w": {Node: plan.Node{Labels: map[string]string{corev1.LabelOSStable: "windows"}}, internal: addrs("198.51.100.1")}}
			for i, internal := range tt.nodes {
				nodes[fmt.Sprint(i)], _ = convertNode(newNode(fmt.Sprint(i), internal...))
			}
			for i, want := range tt.want {
				got, err := nodes[fmt.Sprint(i)].prefer(gossipFamily(nodes)).gossipAddress(netip.Prefix{})
				if (err == nil) != (want != "") || err == nil && got.String() != want {
					t.Errorf("node %d: %s, %v, want %q", i, got, err, want)
				}
			}
		})
	}
}

func TestDrainAnnotation(t *testing.T) {
	for value, want := range map[string]bool{"true": true, " True ": true, "1": true, "false": false, "": false, "yes": false} {
		o := newNode("n1", "192.0.2.11")
		o.Annotations = map[string]string{"ccm-baremetal.io/drain": value}
		if n, _ := convertNode(o); n.Drain != want {
			t.Errorf("%q: drain %t, want %t", value, n.Drain, want)
		}
	}
}
