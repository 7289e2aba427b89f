package inspect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const allocationsHelp = `Show a cluster's pools, the allocated IPs, and the Services that wait for an IP.

It reads the Services and the active configuration, and changes nothing. So it also
works while no controller runs.

  SIZE     allocatable IPs of that family
  USED     IPs that are allocated to Services
  WAITING  Services that would get an IP if the pool had room for them

A waiting Service is listed with the reason of its condition ccm-baremetal.io/Allocated.
Pending means that no controller has handled it yet: check that one runs.
-o wide adds times and explanations.

` + ConnectionHelp + `
It needs permission to list Services, Nodes, Namespaces and the EndpointSlices
in the namespace default, and to get the ConfigMap ccm-baremetal-accepted.

With -o json or yaml the result is one object:

  {"hash": "5d0b...",
   "pools":   [{"name": "lan", "state": "active", "family": "IPv4",
                "size": 51, "used": 2, "free": 49, "waiting": 0}],
   "holders": [{"address": "192.0.2.100", "pool": "lan", "service": "shop/web",
                "since": "2026-01-31T12:00:00Z", "reason": "Allocated"}],
   "waiting": [{"service": "shop/db", "since": "2026-01-31T12:00:00Z",
                "reason": "PoolExhausted", "message": "...", "pools": ["lan"]}]}

Lists are never null. An address in no pool has "" for its pool. "since" is when it
was allocated, or when a waiting Service was created. Sizes are capped at
9223372036854775807.

Exit code: 0, or 1 if the cluster or the active configuration cannot be read, 2 if
the command line is wrong.`

const allocationsExamples = `  # how many IPs are free
  PROGRAM allocations

  # which Services wait for an IP, and why
  PROGRAM allocations -o wide

  # pools that are nearly full, for a script
  PROGRAM allocations -o json | jq '.pools[] | select(.free < 5)'

  # if the controller reads its configuration from a file
  PROGRAM allocations --cloud-config /etc/ccm-baremetal/config.yaml`

// NewAllocationsCommand returns the allocations command.
func NewAllocationsCommand(o Options) *cobra.Command {
	connection := o.Cluster()
	format := output.NewFlag(output.Text, output.Wide, output.JSON, output.YAML)
	var file string
	cmd := &cobra.Command{
		Use:     "allocations",
		Short:   "Show pools, allocated IPs, and Services that wait for an IP",
		Long:    o.withProgram(allocationsHelp),
		Example: o.withProgram(allocationsExamples),
		Args:    NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connection.Client()
			if err != nil {
				return err
			}
			a, err := ReadAllocations(cmd.Context(), client, connection.Namespace(), file)
			if err != nil {
				return err
			}
			return output.Write(cmd.OutOrStdout(), format.Format, a)
		},
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	cmd.Flags().StringVar(&file, "cloud-config", "", "the `file` from which the controller reads its configuration, if it has that flag")
	connection.AddFlags(cmd.Flags())
	return Quiet(cmd)
}

// Quiet stops cobra from printing cmd's errors and usage, because main prints errors. It also gives
// flag errors the code exit.Usage. It returns cmd.
func Quiet(cmd *cobra.Command) *cobra.Command {
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exit.With(exit.Usage, err) })
	return cmd
}

// NoArguments is like cobra.NoArgs, but its error has the code exit.Usage.
func NoArguments(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return exit.With(exit.Usage, fmt.Errorf("unexpected argument %q; see --help", args[0]))
	}
	return nil
}

// Allocations is the result of the allocations command.
type Allocations struct {
	Hash    string    `json:"hash"`
	Pools   []Pool    `json:"pools"`
	Holders []Holder  `json:"holders"`
	Waiting []Waiting `json:"waiting"`
}

// Pool is the utilization of one IP family of a pool.
type Pool struct {
	Name    string `json:"name"`
	State   string `json:"state"`
	Family  string `json:"family"`
	Size    uint64 `json:"size"`
	Used    int    `json:"used"`
	Free    uint64 `json:"free"`
	Waiting int    `json:"waiting"`
}

// Holder is an IP and a Service to which it is allocated.
type Holder struct {
	Address string    `json:"address"`
	Pool    string    `json:"pool"`
	Service string    `json:"service"`
	Since   time.Time `json:"since,omitzero"`
	Reason  string    `json:"reason"`
}

// Waiting is a Service that lacks at least one of the IPs that it requested.
type Waiting struct {
	Service string    `json:"service"`
	Since   time.Time `json:"since,omitzero"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Pools   []string  `json:"pools"`
}

// ErrNoActiveConfig means that the cluster has no active configuration.
var ErrNoActiveConfig = errors.New("no configuration is active")

// ReadAllocations returns a cluster's pool utilization, allocated IPs and waiting Services. The
// pools come from file if it is set, and otherwise from the accepted ConfigMap in namespace. If
// that does not exist, the error wraps ErrNoActiveConfig.
func ReadAllocations(ctx context.Context, client kubeclient.Client, namespace, file string) (Allocations, error) {
	c, err := ActiveConfig(ctx, client, namespace, file)
	if err != nil {
		return Allocations{}, err
	}
	if c == nil {
		return Allocations{}, fmt.Errorf("%w: there is no configmap %s/%s. If a controller has run, "+
			"name its namespace by --namespace, or the file that it reads by --cloud-config", ErrNoActiveConfig, namespace, config.AcceptedConfigMap)
	}
	surveyed, err := inventory.Read(ctx, client)
	if err != nil {
		return Allocations{}, err
	}
	return NewAllocations(c.Hash, surveyed.Allocations(*c, time.Now())), nil
}

// NewAllocations converts from to its printable form. hash identifies the configuration that
// defines the pools.
func NewAllocations(hash string, from balancer.Allocations) Allocations {
	a := Allocations{Hash: hash, Pools: []Pool{}, Holders: []Holder{}, Waiting: []Waiting{}}
	for _, p := range from.Pools {
		a.Pools = append(a.Pools, Pool{p.Pool, string(p.State), string(p.Family), p.Size, p.Held, p.Free, p.Waiting})
	}
	for _, h := range from.Holders {
		a.Holders = append(a.Holders, Holder{h.Address.String(), h.Pool, string(h.Service), h.Since, string(h.Reason)})
	}
	for _, w := range from.Waiting {
		a.Waiting = append(a.Waiting, Waiting{string(w.Service), w.Created, string(w.Reason), w.Message, append([]string{}, w.Pools...)})
	}
	return a
}
