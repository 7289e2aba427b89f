package cloudprovider

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	cloudapi "k8s.io/cloud-provider/api"
)

// setNodeIP updates a Node as its kubelet does after a restart with --node-ip=ips.
func (c *nodeCluster) setNodeIP(name, ips string) {
	c.t.Helper()
	n := c.get(name)
	n.Annotations[cloudapi.AnnotationAlphaProvidedIPAddr] = ips
	if _, err := c.client.CoreV1().Nodes().Update(c.ctx, n, metav1.UpdateOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

// wantIPs checks a Node's addresses, which must be ips followed by its hostname.
func (c *nodeCluster) wantIPs(name, ips string) {
	c.t.Helper()
	var got []string
	for _, a := range c.get(name).Status.Addresses {
		got = append(got, a.Address)
	}
	if want := ips + "," + name; strings.Join(got, ",") != want {
		c.t.Errorf("the addresses are %v, want %s", got, want)
	}
}

func (c *nodeCluster) wantWrites(want ...string) {
	c.t.Helper()
	if got := c.writes(); !slices.Equal(got, want) {
		c.t.Errorf("the writes are %q, want %q", got, want)
	}
}

func TestAddressesFollowTheNodeIP(t *testing.T) {
	inBubble(t, func(t *testing.T, c *nodeCluster) {
		c.configure("")
		c.writes()
		for _, ips := range []string{
			"198.51.100.62", "198.51.100.62,2001:db8:51::11", "2001:db8:51::11,198.51.100.62", "2001:db8:51::11", "198.51.100.11",
		} {
			c.setNodeIP("n1", ips)
			c.settle(time.Second)
			c.wantIPs("n1", ips)
			c.wantWrites("update", "patch status")
		}
		c.settle(time.Hour)
		c.wantWrites()
	}, registered("n1", "198.51.100.11"))
}

func TestNewNodeIPWaitsForTheConfiguration(t *testing.T) {
	changedWithoutLeader := joined("n2", "198.51.100.12")
	changedWithoutLeader.Annotations[cloudapi.AnnotationAlphaProvidedIPAddr] = "198.51.100.62"
	inBubble(t, func(_ *testing.T, c *nodeCluster) {
		c.setNodeIP("n1", "198.51.100.61")
		c.settle(time.Minute)
		c.wantIPs("n1", "198.51.100.11")
		c.configure("")
		c.wantIPs("n1", "198.51.100.61")
		c.wantIPs("n2", "198.51.100.62")
	}, joined("n1", "198.51.100.11"), changedWithoutLeader)
}

func TestNewNodeIPIsWrittenAfterTheAPIServerRecovers(t *testing.T) {
	inBubble(t, func(_ *testing.T, c *nodeCluster) {
		c.configure("")
		var failing atomic.Bool
		failing.Store(true)
		c.client.PrependReactor("patch", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
			return failing.Load(), nil, errors.New("connection refused")
		})
		c.setNodeIP("n1", "198.51.100.61")
		c.settle(5 * time.Second)
		c.wantIPs("n1", "198.51.100.11")
		failing.Store(false)
		c.settle(5 * time.Second)
		c.wantIPs("n1", "198.51.100.61")
	}, joined("n1", "198.51.100.11"))
}

func TestNewNodeIPLeavesForeignAndUninitializedNodesAlone(t *testing.T) {
	foreign, waiting := joined("n1", "198.51.100.11"), registered("n2", "198.51.100.12")
	foreign.Spec.ProviderID, waiting.Spec.ProviderID = "vsphere://1", "vsphere://2"
	inBubble(t, func(_ *testing.T, c *nodeCluster) {
		c.configure("")
		c.writes()
		c.setNodeIP("n1", "198.51.100.61")
		c.setNodeIP("n2", "198.51.100.62")
		c.settle(time.Minute)
		c.wantWrites("update", "update")
	}, foreign, waiting)
}

// Each change refreshes only its own Node. So n2, whose inventory entry is new, waits for the
// framework's periodic pass.
func TestJoiningNodesCauseNoPassAndDelayNoNewNodeIP(t *testing.T) {
	inBubble(t, func(_ *testing.T, c *nodeCluster) {
		c.configure("nodes: {inventory: [{name: n2, addresses: [203.0.113.7]}]}\n")
		for i := range 50 {
			c.create(registered(fmt.Sprint("new", i), fmt.Sprint("10.0.0.", i+1)))
			ip := fmt.Sprint("10.0.1.", i+1)
			c.setNodeIP("n1", ip)
			c.settle(100 * time.Millisecond)
			c.wantIPs("n1", ip)
		}
		c.wantIPs("n2", "198.51.100.12")
		c.settle(5 * time.Minute)
		c.wantIPs("n2", "203.0.113.7")
	}, joined("n1", "198.51.100.11"), joined("n2", "198.51.100.12"))
}
