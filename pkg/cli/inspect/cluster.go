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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ConnectionHelp is the help paragraph on how a command finds its kubeconfig.
const ConnectionHelp = `The cluster is found as kubectl finds it: --kubeconfig and --context, else
$KUBECONFIG, else ~/.kube/config, else the Pod that this runs in.`

// Options adapts the commands to the program that offers them.
type Options struct {
	Program string // the program's name in help texts, such as "ccm-baremetal"

	// Cluster returns the connection to the cluster. It is called once per command.
	Cluster func() Cluster
}

// withProgram replaces the placeholder PROGRAM in a help text with the program's name.
func (o Options) withProgram(text string) string {
	return strings.ReplaceAll(text, "PROGRAM", o.Program)
}

// A Cluster gives a command access to the API server.
type Cluster interface {
	// AddFlags registers the flags that select the cluster.
	AddFlags(fs *pflag.FlagSet)

	// Client returns an API client, without sending a request.
	Client() (kubeclient.Client, error)

	// Connect is like Client, but may search the cluster for the installation. Namespace then
	// returns the namespace that it found.
	Connect(ctx context.Context) (kubeclient.Client, error)

	// Namespace returns the namespace in which ccm-baremetal is installed.
	Namespace() string
}

// A Connection is a Cluster that uses the kubeconfig of the user who runs the command, rather than
// the controller's credentials.
type Connection struct {
	rules     *clientcmd.ClientConfigLoadingRules
	overrides clientcmd.ConfigOverrides
	namespace string // where ccm-baremetal is installed
}

// AddFlags registers kubectl's connection flags, except for two whose names are taken. --cluster
// belongs to the commands, and --namespace is the installation's namespace, as it is for the
// controller.
func (c *Connection) AddFlags(fs *pflag.FlagSet) {
	c.rules = clientcmd.NewDefaultClientConfigLoadingRules()
	fs.StringVar(&c.rules.ExplicitPath, "kubeconfig", "", "the kubeconfig file to use")
	names := clientcmd.RecommendedConfigOverrideFlags("")
	names.ContextOverrideFlags.Namespace.LongName = ""
	names.ContextOverrideFlags.ClusterName.LongName = ""
	clientcmd.BindOverrideFlags(&c.overrides, fs, names)
	fs.StringVarP(&c.namespace, "namespace", "n", metav1.NamespaceSystem, "namespace of the ConfigMap ccm-baremetal")
}

// Namespace returns the namespace in which ccm-baremetal is installed, from --namespace.
func (c *Connection) Namespace() string { return c.namespace }

// Client returns an API client, without sending a request.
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

// Connect is the same as Client. It does not search for the installation, because --namespace names
// it.
func (c *Connection) Connect(context.Context) (kubeclient.Client, error) { return c.Client() }

// ActiveConfig returns the configuration that the controller uses. It reads file if that is set,
// and otherwise the accepted ConfigMap in namespace. It returns nil if the ConfigMap does not
// exist.
func ActiveConfig(ctx context.Context, client kubeclient.Client, namespace, file string) (*config.Config, error) {
	c, _, err := activeConfigWithSubnets(ctx, client, namespace, file)
	return c, err
}

// activeConfigWithSubnets is like ActiveConfig, but also returns the serialized subnets that the
// controller chose for pools with hostParts. stored is empty if the configuration comes from a
// file.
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
