package cloudprovider

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

// interfere simulates another writer that edits the Node n1 just before our first request with the
// given verb and subresource. The request then fails if it names a resourceVersion, as it would on
// a real API server.
func (c *nodeCluster) interfere(verb, subresource string, edit func(*v1.Node)) {
	done := false
	c.client.PrependReactor(verb, "nodes", func(a clienttesting.Action) (bool, runtime.Object, error) {
		if done || a.GetSubresource() != subresource {
			return false, nil, nil
		}
		done = true
		n, err := c.client.Tracker().Get(a.GetResource(), "", "n1")
		if err != nil {
			return true, nil, err
		}
		edit(n.(*v1.Node))
		if err := c.client.Tracker().Update(a.GetResource(), n, ""); err != nil {
			return true, nil, err
		}
		return hasPrecondition(a), nil, apierrors.NewConflict(v1.Resource("nodes"), "n1", errors.New("modified"))
	})
}

// hasPrecondition reports whether a write names a resourceVersion. An update always does.
func hasPrecondition(a clienttesting.Action) bool {
	patch, ok := a.(clienttesting.PatchAction)
	if !ok {
		return true
	}
	var n v1.Node
	return json.Unmarshal(patch.GetPatch(), &n) == nil && n.ResourceVersion != ""
}

func TestNodeAddressesWithAConcurrentWriter(t *testing.T) {
	var (
		internal      = v1.NodeAddress{Type: v1.NodeInternalIP, Address: "198.51.100.11"}
		fromK3s       = v1.NodeAddress{Type: v1.NodeExternalIP, Address: "203.0.113.99"}
		fromInventory = v1.NodeAddress{Type: v1.NodeExternalIP, Address: "203.0.113.7"}
		hostname      = v1.NodeAddress{Type: v1.NodeHostName, Address: "n1"}
	)
	k3s := func(n *v1.Node) {
		n.Spec.Taints = nil
		n.Status.Addresses = []v1.NodeAddress{internal, fromK3s, hostname}
	}
	relabel := func(n *v1.Node) { n.Labels["team"] = "web" }
	for name, test := range map[string]struct {
		config, verb, subresource string
		edit                      func(*v1.Node)
		want                      []v1.NodeAddress
	}{
		"an IP added before the taint is removed stays": {
			verb: "update", edit: k3s,
			want: []v1.NodeAddress{internal, fromK3s, hostname},
		},
		"an IP added before the addresses are patched stays": {
			verb: "patch", subresource: "status", edit: k3s,
			want: []v1.NodeAddress{internal, fromK3s, hostname},
		},
		"an unrelated edit does not delay the addresses": {
			verb: "patch", subresource: "status", edit: relabel,
			want: []v1.NodeAddress{internal, hostname},
		},
		"the inventory takes precedence": {
			config: inventoryConfig, verb: "patch", subresource: "status", edit: k3s,
			want: []v1.NodeAddress{internal, fromInventory, hostname},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n1 := registered("n1", internal.Address)
			n1.ResourceVersion = "1"
			n1.Status.Addresses = []v1.NodeAddress{hostname}
			inBubble(t, func(t *testing.T, c *nodeCluster) {
				c.interfere(test.verb, test.subresource, test.edit)
				c.configure(test.config)
				if got := c.get("n1").Status.Addresses; !slices.Equal(got, test.want) {
					t.Errorf("addresses are %v, want %v", got, test.want)
				}
				c.writes()
				c.settle(time.Hour)
				if writes, events := c.writes(), c.emitted(); len(writes) > 0 || len(events) > 0 {
					t.Errorf("in the next hour: writes %v, events %q", writes, events)
				}
			}, n1)
		})
	}
}
