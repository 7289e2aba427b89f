// Package cleanup implements the cleanup command, which removes the leftovers of an uninstall: our
// conditions and finalizers on Services, and the objects that the controller created. Without --yes
// it only lists them. cleaner.go has the API calls.
package cleanup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
)

const cleanupHelp = `Remove what ccm-baremetal has left in a cluster, after it was uninstalled.

Without --yes it changes nothing, and only shows what it would remove.

  Services   the ccm-baremetal.io/... conditions, and the finalizer
             service.kubernetes.io/load-balancer-cleanup, which an earlier cloud
             controller manager may have left and which blocks deletion. The
             finalizer stays if the Service's reason is ForeignAddress.
             --release-addresses also removes the IPs that ccm-baremetal allocated
             from the status. IPs from other controllers stay.
  objects    the ConfigMap ccm-baremetal-accepted and the Secret
             ccm-baremetal-gossip, if the controller created them, and the Lease
             ccm-baremetal. Your own ConfigMap ccm-baremetal stays.

It changes only Services that have one of these conditions or ccm-baremetal's
loadBalancerClass. It looks for the objects in kube-system, unless you name the
installation's namespace: cleanup never searches for it.

Stop the controller and the announcers first: they would restore what is removed,
and an announcer withdraws the address of a Service without the condition. So
--yes is refused while either runs; --wait gives them time to exit. A terminating pod
on an unreachable Node does not block the cleanup. It is listed, and stays until that
Node returns or is deleted.

The pods are found in all namespaces, by the label app.kubernetes.io/name. Outside the
installation's namespace, an announcer counts only if it uses the host's network.

cleanup makes --pace writes per second, one at a time. It reports each failure and
continues, and you can run it again.

To undo, install again. A Service keeps the IP in its status. If that IP was
released, the Service gets a new one.

` + inspect.ConnectionHelp + `
You need permission to list and get Services, to patch services/status, to list
Pods and Nodes, to get ConfigMaps, Secrets and Leases, and to delete the three
objects above.

With -o json or yaml the result is one object. "error" is empty unless a removal
failed:

  {"done": true, "running": [],
   "unreachable": [{"pod": "kube-system/announcer-x7k2p", "node": "n3"}],
   "services": [{"service": "shop/web", "conditions": ["ccm-baremetal.io/Allocated"],
                 "finalizer": false, "released": ["192.0.2.100"], "kept": [], "error": ""}],
   "objects":  [{"kind": "Lease", "name": "kube-system/ccm-baremetal", "error": ""}]}

Exit code: 0 if everything was removed or, without --yes, listed; 1 if something could
not be read or removed, or if a running controller or announcer blocks --yes; 2 if the
command line is invalid.`

const cleanupExamples = `  # 1. stop the controller and the announcers
  helm -n kube-system uninstall ccm-baremetal

  # 2. what would be removed?
  PROGRAM cleanup

  # 3. remove it; Services keep their addresses, for another product to adopt
  PROGRAM cleanup --yes --wait 2m

  # or: leave no address behind either
  PROGRAM cleanup --release-addresses --yes`

// NewCommand returns the cleanup command for the given program.
func NewCommand(program inspect.Options) *cobra.Command {
	cluster := program.Cluster()
	o := options{}
	format := output.NewFlag(output.Text, output.JSON, output.YAML)
	cmd := &cobra.Command{
		Use:     "cleanup",
		Short:   "Remove what is left in a cluster after an uninstall",
		Long:    cleanupHelp,
		Example: strings.ReplaceAll(cleanupExamples, "PROGRAM", program.Program),
		Args:    inspect.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.pace < 1 {
				return exit.With(exit.Usage, fmt.Errorf("--pace %d: must be at least 1", o.pace))
			}
			client, err := cluster.Client()
			if err != nil {
				return err
			}
			o.namespace = cluster.Namespace()
			c := &cleaner{client: client, options: o}
			result, err := c.run(cmd.Context())
			return errors.Join(output.Write(cmd.OutOrStdout(), format.Format, result), err)
		},
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	cmd.Flags().BoolVar(&o.yes, "yes", false, "make the changes")
	cmd.Flags().BoolVar(&o.release, "release-addresses", false, "also remove the IPs that ccm-baremetal allocated from the status of Services")
	cmd.Flags().DurationVar(&o.wait, "wait", 0, "with --yes: how long to wait for the controller and the announcers to exit")
	cmd.Flags().IntVar(&o.pace, "pace", 10, "maximum writes per second")
	cluster.AddFlags(cmd.Flags())
	return inspect.Quiet(cmd)
}

type options struct {
	namespace    string
	yes, release bool
	pace         int
	wait         time.Duration
}

// report lists the items that were removed or, if Done is false, would be removed.
type report struct {
	Done        bool             `json:"done"`
	Running     []string         `json:"running"` // the pods and the Lease holder that block the cleanup
	Unreachable []strandedPod    `json:"unreachable"`
	Services    []cleanedService `json:"services"`
	Objects     []cleanedObject  `json:"objects"`

	releases      bool
	namespace     string        // the namespace that was searched for objects
	unread        bool          // a read failed, so the lists may be incomplete
	terminatingOn []string      // the Nodes of the running pods, if all these pods are terminating
	waited        time.Duration // the time spent waiting for the pods to exit
}

// A strandedPod is stuck terminating, because its Node is unreachable and no kubelet confirms that
// it has stopped.
type strandedPod struct {
	Pod  string `json:"pod"`
	Node string `json:"node"`
}

type cleanedService struct {
	Service    string   `json:"service"`
	Conditions []string `json:"conditions"`
	Finalizer  bool     `json:"finalizer"`
	Released   []string `json:"released"`
	Kept       []string `json:"kept"`
	Error      string   `json:"error"`
}

type cleanedObject struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Error string `json:"error"`
}

// run finds the leftovers in the cluster. It removes them if --yes was given and no controller or
// announcer is running. The report is valid even if run returns an error.
func (c *cleaner) run(ctx context.Context) (report, error) {
	result := report{Services: []cleanedService{}, Objects: []cleanedObject{}, releases: c.release, namespace: c.namespace, unread: true}
	began := time.Now()
	left, err := c.waitForExit(ctx)
	result.waited = time.Since(began)
	result.Running, result.Unreachable = left.running, left.stranded
	if !left.installed {
		result.terminatingOn = left.terminatingOn
	}
	if err != nil {
		return result, err
	}
	traces, err := c.traces(ctx)
	if err != nil {
		return result, err
	}
	objects, err := c.objects(ctx)
	if err != nil {
		return result, err
	}
	result.unread = false
	for _, t := range traces {
		result.Services = append(result.Services, c.describe(t))
	}
	for _, o := range objects {
		result.Objects = append(result.Objects, cleanedObject{Kind: o.kind, Name: c.namespace + "/" + o.name})
	}
	switch {
	case !c.yes:
		return result, nil
	case len(result.Running) > 0:
		return result, errors.New("the controller or an announcer still runs, so nothing was changed")
	}
	result.Done = true
	return result, c.remove(ctx, &result, traces, objects)
}

// waitForExit returns the controllers and announcers that still run. With --yes, it first polls
// for up to --wait for them to exit.
func (c *cleaner) waitForExit(ctx context.Context) (activity, error) {
	for began := time.Now(); ; {
		left, err := c.activity(ctx, time.Now())
		if err != nil || len(left.running) == 0 || !c.yes || time.Since(began) >= c.wait {
			return left, err
		}
		if err := wait(ctx, time.After(time.Second)); err != nil {
			return left, err
		}
	}
}
