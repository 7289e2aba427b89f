// Package cluster connects the plugin's commands to the API server and the announcers. The flags
// of kubectl go in, and clients and debug pages come out. It uses the caller's permissions, and
// reaches announcers by port-forward unless --announcer-url is set. Read cluster.go first, then
// requests.go and fleet.go.
//
// A dead node refuses no connection, so announcers are asked in parallel, and each request has an
// idle timeout. The total duration has no limit, because a large page may take long.
//
// A plan covers the whole cluster, so all plans together grow with the square of the number of
// nodes. The plugin therefore reads one whole plan, and only a short summary of other nodes
// (debugapi.NodeScope). An announcer before v0.4.0 ignores that query, and the plugin shortens
// its page itself. The commands status and ui stop after 16 such pages. From then on they ask
// only the nodes that the plan misses or that have no BGP session. The command doctor asks all.
//
// One announcer's plan is not a fact, because that announcer may be cut off. So the plugin also
// asks the announcers that the plan misses. If one of them runs, it asks all, and the owner of an
// address is the node that says that it answers.
package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // kubeconfigs with auth-provider
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
)

// Cluster is how the commands reach a cluster: by the flags of kubectl.
type Cluster struct {
	flags            *genericclioptions.ConfigFlags
	installNamespace string // empty: Connect finds it
	announcerURL     string // empty: through the API server
	stderr           io.Writer

	found        atomic.Pointer[string] // the namespace of the installation; nil: Connect has found none
	loginFailure atomic.Pointer[loginFailure]
	lastResponse atomic.Pointer[time.Time] // see firstResponseTransport
}

// apiTimeout is how long the API server may take for an answer, unless
// --request-timeout says something else.
const apiTimeout = 30 * time.Second

var _ inspect.Cluster = (*Cluster)(nil)

// New returns a Cluster with the default flags. It names on stderr an installation that it has
// found outside kube-system.
func New(stderr io.Writer) *Cluster {
	return &Cluster{flags: genericclioptions.NewConfigFlags(true), stderr: stderr}
}

// AddGlobalFlags adds the flags of kubectl, and those that find the installation.
func (c *Cluster) AddGlobalFlags(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVar(&c.installNamespace, "install-namespace", "", "namespace in which ccm-baremetal is installed; default: kube-system, or else the only one that has it")
	fs.StringVar(&c.announcerURL, "announcer-url", "", "reach the debug pages of announcers at this `URL` instead of by port-forward; {node} in it stands for the name of a Node, {address} for its address")
	c.flags.AddFlags(fs)
}

// AddFlags adds nothing: the flags are those of every command.
func (c *Cluster) AddFlags(*pflag.FlagSet) {}

// Client returns a client for the API server. It logs in, but does not connect.
func (c *Cluster) Client() (kubeclient.Client, error) { return c.WrappedClient(nil) }

// WrappedClient returns a client whose requests go through wrap, unless that is nil.
func (c *Cluster) WrappedClient(wrap func(http.RoundTripper) http.RoundTripper) (kubeclient.Client, error) {
	if err := c.LogIn(); err != nil {
		return nil, err
	}
	config, err := c.RESTConfig()
	if err != nil {
		return nil, err
	}
	timeout := c.RequestTimeout(apiFirstResponseTimeout)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return firstResponseTransport{next, timeout, &c.lastResponse}
	})
	config.Wrap(wrap)
	client, err := kubeclient.New(config)
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	return client, nil
}

// RESTConfig returns a copy of the client's configuration.
func (c *Cluster) RESTConfig() (*rest.Config, error) {
	config, err := c.flags.ToRESTConfig()
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	config = rest.CopyConfig(config)             // the flags keep theirs
	config.ContentType = runtime.ContentTypeJSON // what is asked for is little, and can be read in a trace
	config.AcceptContentTypes = runtime.ContentTypeJSON
	config.UserAgent = "kubectl-baremetal"
	if config.Timeout == 0 {
		config.Timeout = apiTimeout
	}
	return config, nil
}

// SelectedNamespace returns the namespace that -n names; empty: all.
func (c *Cluster) SelectedNamespace() string {
	if c.flags.Namespace == nil {
		return ""
	}
	return *c.flags.Namespace
}

// currentNamespace returns the namespace of -n, or else that of the context.
func (c *Cluster) currentNamespace() string {
	namespace, _, err := c.flags.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return metav1.NamespaceDefault
	}
	return namespace
}

// Ping fails unless the API server answers. A command that goes on past errors
// calls it first, or it would wait once for each of its requests.
func Ping(ctx context.Context, client kubeclient.Client) error {
	if err := client.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Error(); err != nil {
		return fmt.Errorf("reach the API server: %w", err)
	}
	return nil
}

// Program is the plugin's name in messages.
const Program = "kubectl baremetal"
