package subnetsurvey

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var lan = []subnet.Subnet{{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.0/24"), Preferred: true}}

// A cluster has the Nodes n1 and n2, with in-memory announcers.
type cluster struct {
	*Collector
	announcers map[string]http.Handler // by address
	key        string                  // in the Secret
	refusal    error                   // returned by the API server
	reads      int                     // how often the Secret was read
}

func announcer(node, key string) http.Handler {
	return nodereport.SubnetServer{
		Report: func() (subnet.Report, error) { return subnet.Report{Node: node, Subnets: lan}, nil },
		Keys:   func() ([][]byte, error) { return [][]byte{[]byte(key)}, nil },
	}
}

func node(name string, addresses ...string) *v1.Node {
	n := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	for _, a := range addresses {
		n.Status.Addresses = append(n.Status.Addresses, v1.NodeAddress{Type: v1.NodeInternalIP, Address: a})
	}
	return n
}

func newCluster() *cluster {
	c := &cluster{key: "old"}
	c.announce(announcer("n1", "old"), announcer("n2", "old"))
	client := fake.NewClientset()
	client.PrependReactor("list", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		c.reads++
		return true, &v1.SecretList{Items: []v1.Secret{{Data: map[string][]byte{config.GossipSecretKey: []byte(c.key)}}}}, c.refusal
	})
	c.Collector = &Collector{
		Client: client, Namespace: "lb", Transport: c, AnnouncerPort: 7957, Log: slog.New(slog.DiscardHandler),
		Nodes: func(context.Context) ([]*v1.Node, error) {
			return []*v1.Node{node("n1", "192.0.2.1"), node("n2", "2001:db8::2", "192.0.2.2")}, nil
		},
	}
	return c
}

func (c *cluster) announce(n1, n2 http.Handler) {
	c.announcers = map[string]http.Handler{"192.0.2.1:7957": n1, "192.0.2.2:7957": n2}
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	h := c.announcers[r.URL.Host]
	if h == nil {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func (c *cluster) survey(t *testing.T) subnet.Survey {
	t.Helper()
	s, err := c.Survey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSurveyHasTheReportsOfAllNodes(t *testing.T) {
	c := newCluster()
	c.survey(t)
	s := c.survey(t)
	if !s.Complete || !slices.Equal(s.Nodes[0].Subnets, lan) || !slices.Equal(s.Nodes[1].Subnets, lan) || c.reads != 1 {
		t.Errorf("after %d reads of the Secret: %+v", c.reads, s)
	}
}

func TestSurveyExplainsWhyNoAnnouncerResponds(t *testing.T) {
	unsigned := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"node": "n1"}`)) })
	for want, change := range map[string]func(*cluster){
		"permission to list Secret lb/ccm-baremetal-gossip": func(c *cluster) {
			c.refusal = apierrors.NewForbidden(v1.Resource("secrets"), "", errors.New("no"))
		},
		"cannot read Secret":    func(c *cluster) { c.refusal = errors.New("etcd is down") },
		"do not use the key":    func(c *cluster) { c.announce(unsigned, nil) },
		"use the key in Secret": func(c *cluster) { c.key = "another" },
		"TCP port 7957":         func(c *cluster) { c.announce(nil, nil) },
		"no announcer reports":  func(c *cluster) { c.announce(announcer("n2", "old"), nil) },
	} {
		c := newCluster()
		change(c)
		if s := c.survey(t); !strings.Contains(s.Problem, want) || s.Nodes[0].Answered || s.Nodes[1].Answered {
			t.Errorf("want %q, got %+v", want, s)
		}
	}
}

func TestSurveyIsCompleteWithoutANodeAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.announce(announcer("n1", "old"), nil)
		if s := c.survey(t); s.Complete || s.Problem != "" {
			t.Errorf("at once: %+v", s)
		}
		time.Sleep(startupTimeout)
		if s := c.survey(t); !s.Complete || s.Nodes[1].Answered {
			t.Errorf("later: %+v", s)
		}
	})
}

func TestDeadNodeWithTwoAddressesDelaysASurveyByOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		silent := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		c.announce(announcer("n1", "old"), silent)
		c.announcers["[2001:db8::2]:7957"] = silent
		began := time.Now()
		if s := c.survey(t); !s.Nodes[0].Answered || time.Since(began) != 2*time.Second {
			t.Errorf("after %s: %+v", time.Since(began), s)
		}
	})
}

func TestSurveyFollowsANewKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.survey(t)
		time.Sleep(time.Minute)
		c.key = "new"
		c.announce(announcer("n1", "new"), announcer("n2", "new"))
		c.survey(t)
		if s := c.survey(t); !s.Complete {
			t.Errorf("got %+v", s)
		}
	})
}
