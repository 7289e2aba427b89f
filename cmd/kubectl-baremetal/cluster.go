package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/kubernetes"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // kubeconfigs with auth-provider
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
)

// cluster is how the commands reach a cluster: by the flags of kubectl.
type cluster struct {
	flags        *genericclioptions.ConfigFlags
	installed    string // namespace of our own objects
	announcerURL string // empty: through the API server

	answered atomic.Pointer[time.Time] // see firstAnswer
}

// answerWithin is how long the API server may take for an answer, unless
// --request-timeout says something else.
const answerWithin = 30 * time.Second

var _ inspect.Cluster = (*cluster)(nil)

func newCluster() *cluster { return &cluster{flags: genericclioptions.NewConfigFlags(true)} }

func (c *cluster) addFlags(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVar(&c.installed, "install-namespace", "kube-system", "namespace in which ccm-baremetal is installed")
	fs.StringVar(&c.announcerURL, "announcer-url", "", "reach the debug pages of announcers at this `URL` instead of by port-forward; {node} in it stands for the name of a Node, {address} for its address")
	c.flags.AddFlags(fs)
}

// AddFlags adds nothing: the flags are those of every command.
func (c *cluster) AddFlags(*pflag.FlagSet) {}

// Namespace is where our own objects are.
func (c *cluster) Namespace() string { return c.installed }

// Client returns a client that is as fast as a command may be.
func (c *cluster) Client() (kubernetes.Interface, error) { return c.client(nil) }

// client returns a client whose requests go through wrap, unless that is nil.
func (c *cluster) client(wrap func(http.RoundTripper) http.RoundTripper) (kubernetes.Interface, error) {
	config, err := c.config()
	if err != nil {
		return nil, err
	}
	patience := c.patience(apiSilentAfter)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return firstAnswer{next, patience, &c.answered} })
	config.Wrap(wrap)
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	return client, nil
}

// readAllocations goes by the document in force. In a rehearsal, where none is
// written down as such, it goes by the one that is offered.
func readAllocations(ctx context.Context, client kubernetes.Interface, namespace string) (inspect.Allocations, error) {
	a, err := inspect.ReadAllocations(ctx, client, namespace, "")
	if !errors.Is(err, inspect.ErrNotInForce) {
		return a, err
	}
	offered, otherwise := inspect.ReadOffered(ctx, client, namespace)
	if otherwise != nil {
		return a, fmt.Errorf("%w: %w", inspect.ErrNotInForce, otherwise) // err advises flags of the controller
	}
	offered.Hash += " (not accepted by a controller)"
	return offered, nil
}

func (c *cluster) config() (*rest.Config, error) {
	config, err := c.flags.ToRESTConfig()
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	config = rest.CopyConfig(config) // the flags keep theirs
	config.QPS, config.Burst = 50, 100
	config.ContentType = runtime.ContentTypeJSON // what is asked for is little, and can be read in a trace
	config.AcceptContentTypes = runtime.ContentTypeJSON
	config.UserAgent = "kubectl-baremetal"
	if config.Timeout == 0 {
		config.Timeout = answerWithin
	}
	return config, nil
}

// selected returns the namespace that -n names; empty: all.
func (c *cluster) selected() string {
	if c.flags.Namespace == nil {
		return ""
	}
	return *c.flags.Namespace
}

// current returns the namespace of -n, or else that of the context.
func (c *cluster) current() string {
	namespace, _, err := c.flags.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return metav1.NamespaceDefault
	}
	return namespace
}

// ping fails unless the API server answers. A command that goes on past errors
// calls it first, or it would wait once for each of its requests.
func ping(ctx context.Context, client kubernetes.Interface) error {
	if err := client.Discovery().RESTClient().Get().AbsPath("/version").Do(ctx).Error(); err != nil {
		return fmt.Errorf("reach the API server: %w", err)
	}
	return nil
}

// pages are the pages of the announcers of a cluster, and saved ones.
type pages struct {
	cluster    *cluster
	node, file string
}

// AddFlags adds --node and --file.
func (p *pages) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&p.node, "node", "", "ask the announcer on this `node`; default: the first that answers")
	fs.StringVar(&p.file, "file", "", "read a saved /debug/plan instead; - is the standard input")
}

// Open returns the page that the flags name.
func (p *pages) Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error) {
	if p.file != "" {
		return ask.OpenFile(p.file, stdin)
	}
	a, err := p.cluster.announcers(ctx)
	if err != nil {
		return nil, err
	}
	h := a.one(ctx, p.node)
	return io.NopCloser(bytes.NewReader(h.page)), h.err
}
