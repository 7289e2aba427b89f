// Package subnetsurvey queries the announcers on all Nodes for the subnets of their interfaces,
// verifies the responses with the gossip keys, and returns a subnet.Survey. It makes no decisions,
// and does no background work.
package subnetsurvey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// concurrency is how many announcers are queried at a time.
	concurrency = 128

	// nodeTimeout is divided among a node's IPs. A dead node delays each survey by this much, and a
	// renumbering by up to twice as much.
	nodeTimeout = 2 * time.Second

	// startupTimeout is how long to wait for the other announcers after the first response. Some
	// Nodes may never run an announcer.
	startupTimeout = 10 * time.Second

	// silentSubnetTimeout replaces startupTimeout for Nodes in a subnet from which no announcer has
	// responded, because their reports could make the first choice of a subnet ambiguous. It leaves
	// time to pull an image.
	silentSubnetTimeout = 5 * time.Minute

	// keyInterval is the minimum time between two reads of the gossip Secret.
	keyInterval = 5 * time.Second
	keyTimeout  = 5 * time.Second
)

// A Collector queries announcers for their subnets. All exported fields are required. It is not
// safe for concurrent use.
type Collector struct {
	Client        kubernetes.Interface
	Namespace     string
	Nodes         func(context.Context) ([]*v1.Node, error) // returns all Nodes, or an error
	Transport     http.RoundTripper
	AnnouncerPort uint16
	Log           *slog.Logger

	keys        [][]byte
	keysRead    time.Time // the last attempt to read the keys
	keysRefused bool      // an announcer had other keys in the last survey
	keyProblem  string    // why there are no keys

	firstAnswer time.Time // since when at least one announcer has responded; zero if none does
	problem     string    // the last survey's problem, so that it is logged once
}

// Survey queries every announcer once for its node's subnets. Unreachable announcers are reported
// in the result. It returns an error only if the Nodes cannot be listed or ctx is cancelled.
func (c *Collector) Survey(ctx context.Context) (subnet.Survey, error) {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return subnet.Survey{}, err
	}
	c.refreshKeys(ctx)
	survey := subnet.Survey{Nodes: balancer.SubnetNodes(nodes)}
	if len(c.keys) == 0 {
		return c.unanswered(survey, c.keyProblem, nil), nil
	}
	errs := c.queryAll(ctx, survey.Nodes)
	if err := ctx.Err(); err != nil {
		return subnet.Survey{}, err
	}
	all := errors.Join(errs...)
	c.keysRefused = errors.Is(all, nodereport.ErrSignature)
	if !slices.Contains(errs, nil) {
		return c.unanswered(survey, c.explain(all), cmp.Or(errs...)), nil
	}
	if c.firstAnswer.IsZero() {
		c.firstAnswer = time.Now()
	}
	c.problem = ""
	waited := time.Since(c.firstAnswer)
	survey.Complete = all == nil || waited >= startupTimeout
	if waited < silentSubnetTimeout && survey.HasUnreportedSubnet() {
		survey.Awaited = fmt.Sprintf("some Nodes are in a subnet from which no announcer reports: wait up to %.0f minutes", silentSubnetTimeout.Minutes())
	}
	return survey, nil
}

// queryAll queries the announcers concurrently and stores their subnets in nodes. It returns one
// error, possibly nil, per node.
func (c *Collector) queryAll(ctx context.Context, nodes []subnet.Node) []error {
	client := nodereport.Client{Transport: c.Transport, Keys: func() [][]byte { return c.keys }}
	errs := make([]error, len(nodes))
	var requests errgroup.Group
	requests.SetLimit(concurrency)
	for i := range nodes {
		requests.Go(func() error {
			errs[i] = c.query(ctx, client, &nodes[i])
			return nil
		})
	}
	_ = requests.Wait() // the errors are in errs
	return errs
}

// query queries n's announcer on each of the node's IPs until one responds, and stores the subnets
// in n.
func (c *Collector) query(ctx context.Context, client nodereport.Client, n *subnet.Node) error {
	err := errors.New("it has no InternalIP")
	for _, address := range n.Addresses {
		attempt, cancel := context.WithTimeout(ctx, nodeTimeout/time.Duration(len(n.Addresses)))
		n.Subnets, err = client.Subnets(attempt, n.Name, netip.AddrPortFrom(address, c.AnnouncerPort))
		cancel()
		if err == nil {
			n.Answered = true
			return nil
		}
	}
	return fmt.Errorf("node %s: %w", n.Name, err)
}

// explain returns the message for a survey in which no announcer responded. The message is stored,
// so it does not quote err, which may change with each attempt.
func (c *Collector) explain(err error) string {
	if errors.Is(err, nodereport.ErrSignature) {
		return "the announcers do not use the key in Secret " + c.secret()
	}
	return fmt.Sprintf("no announcer reports its subnets: check that announcers run with the gossip key, and that the controller reaches TCP port %d of the Nodes", c.AnnouncerPort)
}

func (c *Collector) unanswered(survey subnet.Survey, problem string, cause error) subnet.Survey {
	if problem != c.problem {
		c.Log.Warn("pools with host parts cannot follow the network, will retry", "why", problem, "err", cause)
	}
	c.problem = problem
	c.firstAnswer = time.Time{}
	survey.Problem = problem
	return survey
}

// refreshKeys reads the gossip Secret if there are no keys, or if they may have been replaced.
// After an error it keeps the keys that it has.
func (c *Collector) refreshKeys(ctx context.Context) {
	needed := len(c.keys) == 0 || c.keysRefused
	if !needed || time.Since(c.keysRead) < keyInterval {
		return
	}
	c.keysRead = time.Now()
	ctx, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	// The manifests grant list on this one name, and not get.
	byName := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, config.GossipSecret).String()}
	list, err := c.Client.CoreV1().Secrets(c.Namespace).List(ctx, byName)
	switch {
	case apierrors.IsForbidden(err):
		c.keyProblem = "the controller needs the gossip key to ask the announcers for their subnets: give it the permission to list Secret " + c.secret()
	case err != nil:
		c.keyProblem = "the controller cannot read Secret " + c.secret() + " from the API server"
	case len(list.Items) == 0 || len(list.Items[0].Data) == 0:
		c.keyProblem = "there is no gossip key in Secret " + c.secret() + " yet"
	default:
		c.keys = slices.Collect(maps.Values(list.Items[0].Data))
	}
}

func (c *Collector) secret() string { return c.Namespace + "/" + config.GossipSecret }
