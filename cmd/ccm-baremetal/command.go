package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	cloud "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/app"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/options"
	cliflag "k8s.io/component-base/cli/flag"
	controllerapp "k8s.io/controller-manager/app"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cleanup"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/usage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// flags contains the flags that this program adds to the cloud-controller-manager framework.
type flags struct {
	namespace     string
	observeOnly   bool
	announcerPort uint16
}

func (f *flags) set() *pflag.FlagSet {
	fs := pflag.NewFlagSet("baremetal", pflag.ContinueOnError)
	fs.StringVar(&f.namespace, "namespace", metav1.NamespaceSystem,
		"Namespace of the ConfigMaps ccm-baremetal and ccm-baremetal-accepted, the Secret ccm-baremetal-gossip and, unless "+
			"--leader-elect-resource-namespace is set, the Lease ccm-baremetal.")
	fs.BoolVar(&f.observeOnly, "observe-only", false,
		"Write nothing and skip leader election. Log each skipped write and count it in ccm_baremetal_withheld_writes_total. "+
			"Use it for a dry run beside the current controller.")
	fs.Uint16Var(&f.announcerPort, "announcer-port", 7957, "The announcers' --metrics-port.")
	return fs
}

// newCommand returns the root command with all its subcommands. The controller manager stops when
// ctx is cancelled.
func newCommand(ctx context.Context) (*cobra.Command, error) {
	o, err := newOptions()
	if err != nil {
		return nil, fmt.Errorf("set the defaults of the framework: %w", err)
	}
	f := &flags{}
	controllers := cloudprovider.Controllers()
	var p *cloudprovider.Provider
	initialize := func(c *appconfig.CompletedConfig) cloud.Interface {
		// The framework has already validated --controllers against the full list.
		maps.DeleteFunc(controllers, cloudprovider.Disabled(c))
		p = cloudprovider.New(c, cloudprovider.Options{
			Namespace: f.namespace, ObserveOnly: f.observeOnly, Pod: os.Getenv("POD_NAME"), AnnouncerPort: f.announcerPort,
		})
		if c.SecureServing != nil && o.SecureServing.PermitPortSharing {
			c.SecureServing.Listener = p.PreferLeader(c.SecureServing.Listener)
		}
		go runStartup(ctx, c)
		go p.RunReplica(ctx)
		return p
	}
	cmd := app.NewCloudControllerManagerCommand(o, initialize, controllers, cloudprovider.Aliases(),
		cliflag.NamedFlagSets{}, ctx.Done())
	own := f.set()
	cmd.Flags().AddFlagSet(own)
	runManager := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("version") {
			fmt.Fprintln(cmd.OutOrStdout(), "ccm-baremetal", version.String())
			return nil
		}
		if err := prepare(cmd, o, f); err != nil {
			return err
		}
		// In a reboot, containerd's shim exits together with the container, so nothing reads the log.
		// The next line would kill the controller before it has released its Lease.
		signal.Ignore(syscall.SIGPIPE)
		if err := runManager(cmd, args); err != nil || p == nil {
			return err
		}
		p.Resign(context.WithoutCancel(ctx))
		return nil
	}
	inspectOptions := inspect.Options{Program: "ccm-baremetal", Cluster: func() inspect.Cluster { return &inspect.Connection{} }}
	cmd.AddCommand(inspect.NewCheckConfigCommand(inspectOptions), inspect.NewAllocationsCommand(inspectOptions), inspect.NewImportCommand(inspectOptions), cleanup.NewCommand(inspectOptions))
	cmd.AddCommand(newProbeCommand(), usage.NewVersionCommand(inspectOptions.Program))
	setHelp(cmd, own)
	return cmd, nil
}

// newOptions returns the framework's options with our defaults, which flags may override.
func newOptions() (*options.CloudControllerManagerOptions, error) {
	o, err := options.NewCloudControllerManagerOptions()
	if err != nil {
		return nil, err
	}
	o.KubeCloudShared.CloudProvider.Name = cloudprovider.Name
	o.Generic.LeaderElection.ResourceName = config.LeaseName
	// These limits let the controller write a burst of Services within two seconds.
	o.Generic.ClientConnection.QPS = 100
	o.Generic.ClientConnection.Burst = 200
	o.ServiceController.ConcurrentServiceSyncs = 8
	// A thousand Nodes that join at once are initialized within a minute.
	o.NodeController.ConcurrentNodeSyncs = 8
	// Clients of /metrics authenticate with a token, which the API server reviews. Client
	// certificates would need RBAC permission to read another ConfigMap.
	o.Authentication.SkipInClusterLookup = true
	return o, nil
}

// prepare validates the flags and sets the options that derive from them: the Lease's namespace,
// whether to run leader election, and the kubeconfigs.
func prepare(cmd *cobra.Command, o *options.CloudControllerManagerOptions, f *flags) error {
	if err := checkProvider(o.KubeCloudShared.CloudProvider.Name); err != nil {
		return err
	}
	if err := checkControllers(o.Generic.Controllers); err != nil {
		return err
	}
	if file := o.KubeCloudShared.CloudProvider.CloudConfigFile; file != "" {
		if err := checkFile(file); err != nil {
			return err
		}
	}
	if !cmd.Flags().Changed("leader-elect-resource-namespace") {
		o.Generic.LeaderElection.ResourceNamespace = f.namespace
	}
	if f.observeOnly {
		o.Generic.LeaderElection.LeaderElect = false // a dry run must not take the Lease from the active controller
	}
	if o.Generic.ClientConnection.Kubeconfig == "" {
		o.Generic.ClientConnection.Kubeconfig = podKubeconfig(o.Master)
	}
	// Token and access reviews use the main kubeconfig too. Their default is the cluster IP.
	for _, file := range []*string{&o.Authentication.RemoteKubeConfigFile, &o.Authorization.RemoteKubeConfigFile} {
		if *file == "" {
			*file = o.Generic.ClientConnection.Kubeconfig
		}
	}
	return nil
}

// checkProvider returns an error unless name, the value of --cloud-provider, is "baremetal".
func checkProvider(name string) error {
	switch {
	case name == cloudprovider.Name:
		return nil
	case cloud.IsExternal(name):
		return errors.New("--cloud-provider=external is for the kubelet: it means that a separate cloud controller manager runs; " +
			"this is that cloud controller manager, so leave the flag out here")
	}
	return fmt.Errorf("--cloud-provider=%s: the only provider here is %s, which is the default", name, cloudprovider.Name)
}

// checkControllers returns an error if wanted, the value of --controllers, disables the
// configuration controller. The other controllers would wait for a configuration forever.
func checkControllers(wanted []string) error {
	if controllerapp.IsControllerEnabled(configsync.ControllerName, app.ControllersDisabledByDefault, wanted) {
		return nil
	}
	return fmt.Errorf("--controllers=%s: without %s the other controllers wait for a configuration for ever: add it", strings.Join(wanted, ","), configsync.ControllerName)
}

// checkFile returns an error if the --cloud-config file at path is unreadable, is invalid or uses
// host parts. That is fatal at startup, when there is no last good configuration to fall back on.
func checkFile(path string) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read --cloud-config: %w", err)
	}
	c, err := config.Load(document)
	if err != nil {
		return fmt.Errorf("--cloud-config %s:\n%w", path, err)
	}
	if c.HasHostParts() {
		return fmt.Errorf("%s: %w", path, config.ErrHostPartsInFile)
	}
	return nil
}
