package inspect

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ConnectionHelp says how the cluster is found.
const ConnectionHelp = `The cluster is found as kubectl finds it: --kubeconfig and --context, else
$KUBECONFIG, else ~/.kube/config, else the Pod that this runs in.`

// Options is what a program supplies in order to offer these commands.
type Options struct {
	Program string // the command line without the command: ccm-baremetal

	// Cluster makes, for one command, what reaches the cluster.
	Cluster func() Cluster
}

// withProgram returns a text for a program.
func (o Options) withProgram(text string) string {
	return strings.ReplaceAll(text, "PROGRAM", o.Program)
}

// A Cluster is how a command reaches a cluster.
type Cluster interface {
	// AddFlags adds the flags that say which cluster it is.
	AddFlags(fs *pflag.FlagSet)

	// Client returns a client. It does not connect.
	Client() (kubeclient.Client, error)

	// Connect is Client, and may search for the installation. Namespace then returns its own.
	Connect(ctx context.Context) (kubeclient.Client, error)

	// Namespace is where our own objects are.
	Namespace() string
}

// A Connection is how a command reaches a cluster: as whoever runs it, not as
// the controller.
type Connection struct {
	rules     *clientcmd.ClientConfigLoadingRules
	overrides clientcmd.ConfigOverrides
	namespace string // of our own objects
}

// AddFlags adds the flags of kubectl, as far as their names are free here:
// --namespace is that of our own objects, as it is for the controller.
func (c *Connection) AddFlags(fs *pflag.FlagSet) {
	c.rules = clientcmd.NewDefaultClientConfigLoadingRules()
	fs.StringVar(&c.rules.ExplicitPath, "kubeconfig", "", "the kubeconfig file to use")
	names := clientcmd.RecommendedConfigOverrideFlags("")
	names.ContextOverrideFlags.Namespace.LongName = ""
	names.ContextOverrideFlags.ClusterName.LongName = ""
	clientcmd.BindOverrideFlags(&c.overrides, fs, names)
	fs.StringVarP(&c.namespace, "namespace", "n", metav1.NamespaceSystem, "namespace of the ConfigMap ccm-baremetal")
}

// Namespace is where our own objects are.
func (c *Connection) Namespace() string { return c.namespace }

// Client returns a client for the API server. It does not connect.
func (c *Connection) Client() (kubeclient.Client, error) {
	rest, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(c.rules, &c.overrides).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	rest.UserAgent = "ccm-baremetal-command"
	client, err := kubeclient.New(rest)
	if err != nil {
		return nil, fmt.Errorf("find the cluster: %w", err)
	}
	return client, nil
}

// Connect does not search: --namespace says where the installation is.
func (c *Connection) Connect(context.Context) (kubeclient.Client, error) { return c.Client() }

// ActiveConfig returns the active configuration: that of the file if one is named, or else the
// accepted one. It returns nil if there is none.
func ActiveConfig(ctx context.Context, client kubeclient.Client, namespace, file string) (*config.Config, error) {
	c, _, err := activeConfigWithSubnets(ctx, client, namespace, file)
	return c, err
}

// activeConfigWithSubnets also returns what the controller has stored about the subnets of pools.
func activeConfigWithSubnets(ctx context.Context, client kubeclient.Client, namespace, file string) (_ *config.Config, stored string, _ error) {
	if file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, "", fmt.Errorf("read --cloud-config: %w", err)
		}
		c, err := config.Load(text)
		active, err := loaded(c, err, file)
		return active, "", err
	}
	name := config.AcceptedConfigMap
	m, err := client.CoreV1().ConfigMaps(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, "", nil
	case err != nil:
		return nil, "", fmt.Errorf("get configmap %s/%s: %w", namespace, name, err)
	}
	c, _, err := config.LoadAccepted([]byte(m.Data[config.ConfigMapKey]))
	active, err := loaded(c, err, "configmap "+namespace+"/"+name)
	return active, m.Data[config.SubnetsKey], err
}

func loaded(c config.Config, err error, where string) (*config.Config, error) {
	if err != nil {
		return nil, fmt.Errorf("read the active configuration from %s: %w", where, err)
	}
	return &c, nil
}
