// Package cluster connects the plugin's commands to the API server and the announcers' debug pages,
// using kubectl's flags and the user's permissions. It reaches announcers by port-forward unless
// --announcer-url is set. Start with Cluster, then Announcers.
//
// Connections to a dead node hang, so announcers are queried in parallel, and each request has an
// idle timeout. The total duration has no limit, because a large page may take long.
//
// A plan covers the whole cluster, so the size of all plans grows with the square of the number of
// nodes. The plugin therefore reads one full plan, and only a short summary from the other nodes
// (debugapi.NodeScope).
//
// One announcer's plan may be wrong, because that announcer may be cut off. So the plugin also
// queries the announcers that the plan shows as down. If one of them runs, it queries all, and
// takes the owner of each IP from the nodes' own reports.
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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// Cluster gives the commands access to the cluster that kubectl's flags select.
type Cluster struct {
	flags            *genericclioptions.ConfigFlags
	installNamespace string // empty: Connect finds it
	announcerURL     string // empty: through the API server
	stderr           io.Writer

	found        atomic.Pointer[string] // the namespace of the installation; nil: Connect has found none
	loginFailure atomic.Pointer[loginFailure]
	lastResponse atomic.Pointer[time.Time] // see firstResponseTransport
}

// apiTimeout is the timeout for API requests, unless --request-timeout is set.
const apiTimeout = 30 * time.Second

var _ inspect.Cluster = (*Cluster)(nil)

// New returns a Cluster with the default flags. If Connect later finds the installation outside
// kube-system, it prints a notice to stderr.
func New(stderr io.Writer) *Cluster {
	return &Cluster{flags: genericclioptions.NewConfigFlags(true), stderr: stderr}
}

// AddGlobalFlags adds kubectl's flags, --install-namespace and --announcer-url to fs.
func (c *Cluster) AddGlobalFlags(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVar(&c.installNamespace, "install-namespace", "", "namespace in which ccm-baremetal is installed; default: kube-system, or else the only one that has it")
	fs.StringVar(&c.announcerURL, "announcer-url", "", "reach the debug pages of announcers at this `URL` instead of by port-forward; {node} in it stands for the name of a Node, {address} for its address")
	c.flags.AddFlags(fs)
}

// AddFlags implements inspect.Cluster. It adds nothing, because the plugin's connection flags are
// global.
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
	config = rest.CopyConfig(config)             // the flags cache the original
	config.ContentType = runtime.ContentTypeJSON // responses are small, and JSON is readable in a trace
	config.AcceptContentTypes = runtime.ContentTypeJSON
	config.UserAgent = "kubectl-baremetal"
	if config.Timeout == 0 {
		config.Timeout = apiTimeout
	}
	return config, nil
}

// SelectedNamespace returns the value of -n, or "" for all namespaces.
func (c *Cluster) SelectedNamespace() string {
	if c.flags.Namespace == nil {
		return ""
	}
	return *c.flags.Namespace
}

// currentNamespace returns the value of -n, or else the namespace of the kubeconfig context.
func (c *Cluster) currentNamespace() string {
	namespace, _, err := c.flags.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return metav1.NamespaceDefault
	}
	return namespace
}

// Ping returns an error unless the API server responds. A command that continues after errors calls
// it first, to avoid waiting for one timeout per request.
func Ping(ctx context.Context, client kubeclient.Client) error {
	if err := client.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Error(); err != nil {
		return fmt.Errorf("reach the API server: %w", err)
	}
	return nil
}

// Program is the plugin's name in messages.
const Program = "kubectl baremetal"
