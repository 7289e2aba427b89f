package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/migrate"
)

const importHelp = `Convert another load balancer's configuration to ccm-baremetal's format.

It reads, in any combination:

  MetalLB   custom resources, the older ConfigMap, Helm values, the speakers' DaemonSet
  kube-vip  its cloud provider's ConfigMap, and the environment of its pods
  Cilium    IP pools, layer 2 announcement policies, BGP policies and BGP resources
  PureLB    ServiceGroups, LBNodeAgents, BGPConfigurations

The load balancer resources of OpenELB, Calico and loxilb are reported, but not converted.

Each FILE contains YAML documents or Lists. For a directory, all YAML and JSON files
below it are read; - is the standard input. Helm values in a HelmRelease, an
Application or a HelmChart, and manifests in a ConfigMap, are found too. --cluster
reads from the cluster, instead of or in addition to files. It changes nothing, and
reads no Secrets.

The configuration goes to the standard output. A report goes to the standard error
output, or to the file that --report names:

  loss   a setting that was not carried over, with its location and what to do
  note   something that was carried over, and is worth knowing
  error  a mistake in the sources: no configuration is written

An unknown key is reported as a loss. The configuration always passes
check-config. Multihop BFD, BFD echo, VRFs and unnumbered sessions need an FRR
backend: the configuration then has bgp.backend, and a note explains the choice
and its requirements. Passwords are neither printed nor written: the
configuration names a Secret, and the report explains which to create.

With --cluster the report also lists the Services that would lose their address,
get another one, or have no Node selected to announce it.

  PROGRAM check-config FILE summarizes the new configuration.
  docs/migrate.md has the migration and rollback steps for each product.

Exit code: 0 if everything is carried over, 1 if there is no configuration, 2 if a
file or the cluster cannot be read or the command line is wrong, 3 if there
are losses (unless --allow-loss) or the report lists such a Service.

With -o json the result is one object; lists are never null:

  {"document": "apiVersion: ...",
   "losses": [{"source": "config.yaml", "line": 7, "path": "...", "message": "..."}],
   "notes": [...], "faults": [...],
   "services": [{"service": "shop/web", "address": "192.0.2.9", "fate": "Lost",
                 "to": "", "message": "..."}],
   "inUse": 12}`

const importExamples = `  # MetalLB, from the running cluster
  PROGRAM import --cluster > config.yaml

  # from a repository, with the report in a file
  PROGRAM import clusters/prod --report losses.txt > config.yaml

  # from the output of kustomize, Helm or SOPS
  kubectl kustomize overlays/prod | PROGRAM import -

  # values of an old chart
  helm get values metallb | PROGRAM import -

  # into the ConfigMap, after you have reviewed the configuration
  kubectl -n kube-system create configmap ccm-baremetal --from-file=config.yaml`

type importFlags struct {
	format             *output.Flag
	report             string
	cluster, allowLoss bool
}

// NewImportCommand returns the import command, which converts another load balancer's
// configuration. Its errors carry an exit code.
func NewImportCommand(o Options) *cobra.Command {
	f := importFlags{format: output.NewFlag(output.YAML, output.JSON)}
	connection := o.Cluster()
	cmd := &cobra.Command{
		Use:     "import [FILE...]",
		Short:   "Convert the configuration of MetalLB, kube-vip, Cilium or PureLB",
		Long:    o.withProgram(importHelp + "\n\n" + ConnectionHelp),
		Example: o.withProgram(importExamples),
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 && !f.cluster {
				return exit.With(exit.Usage, errors.New("name a file or folder, - for the standard input, or --cluster; see --help"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := input.Await(cmd.Context(), func() (imported, error) { return importAll(cmd, args, f.cluster, connection) })
			if err != nil {
				return exit.With(exit.IOError, err)
			}
			if err := found.show(cmd, f); err != nil {
				return exit.With(exit.IOError, fmt.Errorf("print the result: %w", err))
			}
			return found.exitError(f)
		},
	}
	cmd.Flags().VarP(f.format, "output", "o", f.format.Usage())
	cmd.Flags().StringVar(&f.report, "report", "", "write losses and notes to this `file`")
	cmd.Flags().BoolVar(&f.cluster, "cluster", false, "read the configuration, and the Services, of a cluster")
	cmd.Flags().BoolVar(&f.allowLoss, "allow-loss", false, "exit with 0 instead of 3 if there are losses")
	connection.AddFlags(cmd.Flags())
	return Quiet(cmd)
}

// imported is the result of the import command.
type imported struct {
	Document string           `json:"document"`
	Losses   []migrate.Remark `json:"losses"`
	Notes    []migrate.Remark `json:"notes"`
	Errors   []migrate.Remark `json:"faults"`
	Services []effect         `json:"services"` // the Services that would not keep their IP
	InUse    int              `json:"inUse"`    // the number of IPs in the status of Services

	surveyed bool
}

// importAll converts another load balancer's configuration from files. If cluster is true, it also
// reads that configuration from the cluster, and finds the Services that would not keep their IP.
// Errors in the sources are part of the result.
func importAll(cmd *cobra.Command, files []string, cluster bool, connection Cluster) (imported, error) {
	read, err := readSources(files, cmd.InOrStdin())
	if err != nil {
		return imported{}, err
	}
	sources := read.sources
	var surveyed balancer.Snapshot
	var live foreignObjects
	if cluster {
		client, err := connection.Client()
		if err != nil {
			return imported{}, err
		}
		if surveyed, err = inventory.Read(cmd.Context(), client); err != nil {
			return imported{}, err
		}
		if live, err = readForeign(cmd.Context(), client.Discovery().RESTClient(), surveyed.Services); err != nil {
			return imported{}, err
		}
		sources = append(append(sources, live.sources...), serviceSources(surveyed)...)
	}
	result, err := migrate.Import(sources)
	found := imported{
		Document: string(result.Document), Services: []effect{}, surveyed: cluster,
		Losses: append([]migrate.Remark{}, slices.Concat(live.unread, read.unread, result.Losses)...),
		Notes:  append([]migrate.Remark{}, slices.Concat(live.absent, read.notes(), result.Notes)...),
		Errors: []migrate.Remark{},
	}
	var faults migrate.Faults
	if errors.As(err, &faults) {
		found.Errors = faults
		return found, nil
	}
	if cluster {
		impact := surveyed.AdoptionImpact(result.Config, result.Staying, time.Now())
		found.Services, found.InUse = effects(append(impact.Effects, impact.NotAnnounced...)), impact.InUse
	}
	return found, nil
}

// serviceSources encodes each LoadBalancer Service in s as JSON input for migrate.Import.
func serviceSources(s balancer.Snapshot) []migrate.Source {
	var out []migrate.Source
	for _, svc := range s.Services {
		if svc.Spec.Type != "LoadBalancer" {
			continue
		}
		one := svc.DeepCopy()
		one.APIVersion, one.Kind = "v1", "Service"
		one.ManagedFields = nil
		if text, err := json.Marshal(one); err == nil { // encoding a decoded Service cannot fail
			out = append(out, migrate.Source{Name: migrate.Cluster, Text: text})
		}
	}
	return out
}

// show prints the converted configuration to stdout, and the report to stderr or the --report file.
// With -o json, stdout gets both in one object.
func (i imported) show(cmd *cobra.Command, f importFlags) error {
	if f.report != "" {
		if err := os.WriteFile(f.report, []byte(i.text()), 0o644); err != nil {
			return err
		}
	}
	if f.format.Format == output.JSON {
		return output.WriteJSON(cmd.OutOrStdout(), i)
	}
	if f.report == "" {
		fmt.Fprint(cmd.ErrOrStderr(), i.text())
	}
	_, err := io.WriteString(cmd.OutOrStdout(), i.Document)
	return err
}

// text formats the import's report: errors, lost settings, notes and affected Services, one per
// line.
func (i imported) text() string {
	var b strings.Builder
	for _, part := range []struct {
		kind string
		list []migrate.Remark
	}{{"error", i.Errors}, {"loss", i.Losses}, {"note", i.Notes}} {
		for _, r := range part.list {
			fmt.Fprintf(&b, "%s: %s\n", part.kind, r)
		}
	}
	for _, e := range i.Services {
		fmt.Fprintf(&b, "service: %s\n", e.Message)
	}
	if i.surveyed && len(i.Errors) == 0 {
		affected := i.countAffected(func(e effect) string { return e.Address })
		fmt.Fprintf(&b, "%s in use, %d would be lost, changed or unannounced\n", output.Addresses(i.InUse), affected)
	}
	return b.String()
}

// countAffected returns the number of distinct keys in i.Services, which has an entry for each pair
// of Service and IP.
func (i imported) countAffected(key func(effect) string) int {
	distinct := map[string]bool{}
	for _, e := range i.Services {
		distinct[key(e)] = true
	}
	return len(distinct)
}

// exitError returns a summary with an exit code if the import failed, a Service would not keep its
// IP, or settings were lost without --allow-loss. Otherwise it returns nil.
func (i imported) exitError(f importFlags) error {
	where := "above"
	if f.report != "" {
		where = "in " + f.report
	}
	switch {
	case len(i.Errors) > 0:
		return exit.With(exit.InvalidConfig, fmt.Errorf("no configuration was written: see the %s %s", output.Count(len(i.Errors), "error", "errors"), where))
	case len(i.Services) > 0:
		affected := i.countAffected(func(e effect) string { return e.Service })
		return exit.With(exit.LossyImport, fmt.Errorf("%s address, or nobody would announce it", output.Count(affected, "Service would not keep its", "Services would not keep their")))
	case len(i.Losses) > 0 && !f.allowLoss:
		return exit.With(exit.LossyImport, fmt.Errorf("not everything was carried over: see the %s %s; --allow-loss accepts that", output.Count(len(i.Losses), "loss", "losses"), where))
	}
	return nil
}
