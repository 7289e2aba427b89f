// Package inspect implements the read-only commands that ccm-baremetal and the plugin can both
// offer: check-config, allocations and import. They read configuration files and the API server.
// cluster.go defines the interface that a program must supply.
package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const checkConfigHelp = `Validate configurations. With --cluster, also preview their effect on Services.

Each FILE is a configuration, or a manifest with a ConfigMap that contains one under
the key config.yaml; - is the standard input. All errors are shown at once, one per
line:

  FILE:LINE: path: the error and how to fix it

For a valid configuration it shows the pools with their sizes, the advertisements
and peers, and warnings about likely mistakes. The controller and the announcers
report the same hash for the configuration that they use, unless it has hostParts:
then their hash changes with the subnets.

Only --cluster contacts a cluster, and it changes nothing there. It compares each
configuration with the active one, and shows:

  - which Services would lose their address, get another one, or keep one that no
    Node is selected to announce
  - which Services would keep their address, but request an address or a pool that they
    would not get again if they were recreated
  - which addresses would move to another node, lose layer 2 or BGP, or no longer get
    ARP or NDP replies in their subnet
  - which addresses outside the pools would get other interfaces, peers or communities
  - which routers would gain addresses
  - which addresses would keep no working BGP session as it is
  - which addresses would lose egress, or reply via another gateway
  - new prerequisites, such as an interface, a port, a Secret or FRR. It reads no Secret
  - after "not checked": edited keys that could cut clients off; routers or
    interfaces that would lose an address which is still announced elsewhere; and
    routers that would gain an address through an advertisement that lists no peers,
    if any advertisement has or had such a list
  - whether any Node would announce anything
  - whether the controller would refuse the configuration: it does if more than
    20 %, and more than 5, of the addresses in use change, or if an address in use
    is in no pool and gets a new BGP router, unless services.allowMassChange is true
  - which subnets the pools with hostParts would use
  - layer 2 pools outside the nodes' subnets, and BGP-only pools inside them.
    kubectl baremetal gets the subnets from an announcer. Without one, it guesses
    them from the Nodes' addresses
  - pools with a cluster IP, or with the address by which the API server is reached
  - if announcers respond: pools with an address that a node has on an interface, and
    pools that lie in one interface's subnet and are announced only on others

kubectl baremetal uses the state that the announcers report. Without it, the preview
assumes an announcer, a suitable interface and working sessions on each Ready Node.

Exit code: 0 if all configurations are valid, 1 if one has errors, 2 if a file or
the cluster cannot be read or the command line is wrong, 3 if the controller would
refuse one. With --cluster, --exit-code adds two codes for scripts:

  4  a Service would lose its address or its announcement, or get another address,
     or the edit adds a warning. A warning counts as added if the active
     configuration does not get it with the same text.
  5  the only objection is "not checked"

The active configuration gets neither code, and moving an address to another node is
no objection. If several codes apply, 2 comes first, then 1, 3, 4 and 5.

With -o json or yaml the result is one object:

  {"files": [{
    "file": "config.yaml", "ok": true, "hash": "5d0b...",
    "faults":   [{"path": "pools[0] (lan).addresses[1]", "line": 5, "message": "..."}],
    "warnings": [{"path": "pools[1] (dmz)", "line": 0, "message": "..."}],
    "pools": [{"name": "lan", "state": "active", "autoAssign": true, "priority": 0,
               "ipv4": 51, "ipv6": 0, "ranges": ["192.0.2.100-192.0.2.150"]}],
    "advertisements": [{"name": "default", "pools": [], "layer2": true, "bgp": false}],
    "peers": [{"name": "tor-a", "address": "192.0.2.1", "port": 179, "asn": 65001}],
    "impact": {"inForce": "9c1f...", "inUse": 26, "affected": 1, "refused": "",
      "nobodyAnnounces": "", "notChecked": "",
      "findings": [{"kind": "LosesBGP", "addresses": ["192.0.2.8"],
                    "path": "advertisements", "message": "..."}],
      "effects": [{"service": "shop/web", "address": "192.0.2.100", "fate": "Moved",
                   "to": "192.0.2.7", "message": "..."}],
      "silent":  [{"service": "shop/db", "address": "192.0.2.9", "fate": "Unannounced",
                   "to": "", "message": "..."}],
      "gains":   [{"router": "192.0.2.2", "peer": "edge", "addresses": ["192.0.2.8"],
                   "message": "..."}],
      "moves":   [{"address": "192.0.2.101", "services": ["shop/api"], "from": "n1",
                   "to": "n2", "cause": "preferred"}]}}]}

Lists are never null. "faults" has the errors, or why the file cannot be read; then
there are no pools, advertisements or peers. An advertisement without pools selects
all pools. Line 0 means unknown. Pool sizes are capped at 9223372036854775807.

A pool with host parts also has "hostParts": [{"family": "IPv6", "ranges":
["::100-::1ff"], "subnet": "2001:db8:1::/64", "waiting": ""}]. The subnet needs
--cluster. "waiting" is why the pool would wait for one.

"impact" needs --cluster and a valid configuration. A fate is Lost, Moved or
Unannounced. "inUse" and "affected" count addresses. "refused" is why the controller
would refuse the configuration. "inForce" is the hash of the active configuration;
if there is none, it is "" and the Services' current addresses are the baseline.
"nobodyAnnounces" is ExcludeLabel or NotSelected if no Node would announce any pool.
"notChecked" is what the preview only assumes, the edited keys that it does not check,
the routers and interfaces that would lose an address, and the routers that may gain
one by mistake. "findings" are also in "warnings". Their kind is Unannounced,
NoInterface, LeavesSubnet, LosesLayer2, LosesBGP, SessionsAtRisk, Redirected,
LosesEgress, ChangesGateway or Prerequisite.`

const checkConfigExamples = `  # a file in a repository, as a step of a pipeline
  PROGRAM check-config deploy/ccm-baremetal/configmap.yaml

  # what an edit would do to the cluster, before it is applied
  PROGRAM check-config --cluster deploy/ccm-baremetal/configmap.yaml

  # apply an edit only if the preview has no objection
  PROGRAM check-config --cluster --exit-code configmap.yaml && kubectl apply -f configmap.yaml

  # what is in the cluster now
  kubectl -n kube-system get configmap ccm-baremetal -o yaml | PROGRAM check-config -

  # only the errors, for a script
  PROGRAM check-config -o json config.yaml | jq -r '.files[].faults[].message'

  # completion and checks while typing, in editors that support JSON Schema
  PROGRAM check-config --schema > ccm-baremetal.schema.json`

// NewCheckConfigCommand returns the check-config command. The command prints the errors that it
// finds, and returns a summary of them with an exit code.
func NewCheckConfigCommand(o Options) *cobra.Command {
	connection := o.Cluster()
	format := output.NewFlag(output.Text, output.JSON, output.YAML)
	var activeFile string
	var schema, cluster, exitCode bool
	cmd := &cobra.Command{
		Use:     "check-config FILE...",
		Short:   "Validate configurations, and preview their effect on a cluster",
		Long:    o.withProgram(checkConfigHelp),
		Example: o.withProgram(checkConfigExamples),
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 && !schema {
				return exit.With(exit.Usage, errors.New("name a file, or - for the standard input; see --help"))
			}
			if exitCode && !cluster {
				return exit.With(exit.Usage, errors.New("--exit-code needs --cluster; see --help"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if schema && format.Format == output.YAML {
				return output.WriteYAML(cmd.OutOrStdout(), json.RawMessage(config.Schema()))
			}
			if schema {
				_, err := cmd.OutOrStdout().Write(config.Schema())
				return err
			}
			checkImpact := func(*checkedFile) {}
			if cluster {
				j, err := newImpactChecker(cmd.Context(), connection, activeFile)
				if err != nil {
					return exit.With(exit.IOError, err)
				}
				checkImpact = j.check
			}
			files, err := checkConfig(cmd, args, checkImpact, format.Format)
			if err == nil && exitCode {
				return objection(files)
			}
			return err
		},
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON schema of the configuration and check nothing")
	cmd.Flags().BoolVar(&cluster, "cluster", false, "preview each configuration's effect on the cluster's Services")
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "with --cluster: exit with 4 if an edit may do harm, and with 5 if it is not fully checked")
	cmd.Flags().StringVar(&activeFile, "cloud-config", "", "with --cluster: the `file` from which the controller reads its configuration, if it has that flag")
	connection.AddFlags(cmd.Flags())
	return Quiet(cmd)
}

// checkedFile is the result of checking one file.
type checkedFile struct {
	File           string                 `json:"file"`
	OK             bool                   `json:"ok"`
	Hash           string                 `json:"hash"`
	Errors         []config.Error         `json:"faults"`
	Warnings       []config.Error         `json:"warnings"`
	Pools          []checkedPool          `json:"pools"`
	Advertisements []checkedAdvertisement `json:"advertisements"`
	Peers          []checkedPeer          `json:"peers"`
	Impact         *impact                `json:"impact,omitempty"` // nil without --cluster, or if there are errors

	unreadable bool
	config     config.Config // set only if OK

	document    []byte
	linesBefore int // the number of lines in the file before the configuration starts
}

type checkedPool struct {
	Name       string           `json:"name"`
	State      config.PoolState `json:"state"`
	AutoAssign bool             `json:"autoAssign"`
	Priority   int              `json:"priority"`
	IPv4       uint64           `json:"ipv4"`
	IPv6       uint64           `json:"ipv6"`
	Ranges     []string         `json:"ranges"`

	HostParts []checkedHostParts `json:"hostParts,omitempty"`
}

type checkedAdvertisement struct {
	Name   string   `json:"name"`
	Pools  []string `json:"pools"`
	Layer2 bool     `json:"layer2"`
	BGP    bool     `json:"bgp"`
}

// protocols returns the advertisement's protocols for display: layer 2, BGP or both.
func (a checkedAdvertisement) protocols() string {
	switch {
	case a.Layer2 && a.BGP:
		return "layer 2, BGP"
	case a.BGP:
		return "BGP"
	default:
		return "layer 2"
	}
}

type checkedPeer struct {
	Name    string          `json:"name"`
	Address string          `json:"address"`
	Port    int             `json:"port"`
	ASN     uint32          `json:"asn"` // 0 if the peer is configured by Kind
	Kind    config.PeerKind `json:"kind,omitempty"`
}

func (p checkedPeer) row() string {
	asn := fmt.Sprint(p.ASN)
	if p.ASN == 0 {
		asn = string(p.Kind)
	}
	return fmt.Sprintf("  %s\t%s\t%d\t%s", p.Name, p.Address, p.Port, asn)
}

// checkConfig validates the named files, calls checkImpact for each valid one, and prints and
// returns the results. If a file is unreadable or invalid, or the controller would refuse it,
// checkConfig returns a summary as an error with the matching exit code.
func checkConfig(cmd *cobra.Command, names []string, checkImpact func(*checkedFile), format output.Format) ([]checkedFile, error) {
	var files []checkedFile
	errorCount, invalid, unreadable, refused := 0, 0, 0, 0
	for _, name := range names {
		f, err := input.Await(cmd.Context(), func() (checkedFile, error) { return checkFile(name, cmd.InOrStdin()), nil })
		if err != nil {
			return nil, exit.With(exit.IOError, err)
		}
		if f.OK {
			checkImpact(&f)
		}
		switch {
		case f.unreadable:
			unreadable++
		case !f.OK:
			errorCount += len(f.Errors)
			invalid++
		case f.Impact != nil && f.Impact.Refused != "":
			refused++
		}
		files = append(files, f)
	}
	if err := output.Write(cmd.OutOrStdout(), format, checkedFiles{files}); err != nil {
		return nil, exit.With(exit.IOError, fmt.Errorf("print the result: %w", err))
	}
	switch {
	case unreadable > 0:
		return nil, exit.With(exit.IOError, fmt.Errorf("cannot read %s", someOf(unreadable, names)))
	case invalid > 0:
		return nil, exit.With(exit.InvalidConfig, fmt.Errorf("%s in %s", output.Count(errorCount, "error", "errors"), someOf(invalid, names)))
	case refused > 0:
		return nil, exit.With(exit.ConfigRefused, fmt.Errorf("the controller would refuse %s", someOf(refused, names)))
	}
	return files, nil
}

// someOf describes count of the named files for an error message: "2 of 3 files", or the file's
// name if there is only one.
func someOf(count int, names []string) string {
	switch {
	case len(names) > 1:
		return fmt.Sprintf("%d of %d files", count, len(names))
	case names[0] == "-":
		return "the standard input"
	}
	return names[0]
}

// checkFile reads and validates the configuration in the named file, or in stdin if name is "-".
// The file may be a ConfigMap manifest. Errors are recorded in the result.
func checkFile(name string, stdin io.Reader) checkedFile {
	text, err := readFile(name, stdin)
	if err != nil {
		f := newCheckedFile(name, nil, 0)
		f.unreadable = true
		f.fail(err)
		return f
	}
	document, before, err := config.Unwrap(text)
	f := newCheckedFile(name, document, before)
	if err == nil {
		var c config.Config
		if c, err = config.Load(document); err == nil {
			f.describe(c)
			return f
		}
	}
	f.fail(err)
	return f
}

func newCheckedFile(name string, document []byte, linesBefore int) checkedFile {
	return checkedFile{
		File: name, Errors: []config.Error{}, Warnings: []config.Error{},
		Pools: []checkedPool{}, Advertisements: []checkedAdvertisement{}, Peers: []checkedPeer{},
		document: document, linesBefore: linesBefore,
	}
}

// fail adds the errors in err to f.Errors, with line numbers relative to the whole file.
func (f *checkedFile) fail(err error) {
	var errs config.Errors
	if !errors.As(err, &errs) {
		errs = config.Errors{{Message: err.Error()}}
	}
	for _, e := range errs {
		e.Line += f.linesBefore
		f.Errors = append(f.Errors, e)
	}
}

// maxFileBytes limits the size of an input file. It is generous, because a manifest may contain
// other objects besides the configuration.
const maxFileBytes = 16 << 20

func readFile(name string, stdin io.Reader) ([]byte, error) {
	return input.Read(name, stdin, maxFileBytes)
}

// describe marks f as valid, and fills in the hash, warnings, pools, advertisements and peers of c.
func (f *checkedFile) describe(c config.Config) {
	f.OK, f.config = true, c
	f.Hash = c.WrittenHash()
	f.Warnings = append(f.Warnings, config.Warnings(c)...)
	for _, p := range c.Pools {
		ranges := []string{}
		for _, r := range p.Ranges {
			ranges = append(ranges, r.String())
		}
		f.Pools = append(f.Pools, checkedPool{
			Name: p.Name, State: p.State, AutoAssign: p.AutoAssign, Priority: p.Priority,
			IPv4: p.Size(config.IPv4), IPv6: p.Size(config.IPv6), Ranges: ranges, HostParts: checkedHostPartsOf(p),
		})
	}
	for _, a := range c.Advertisements {
		f.Advertisements = append(f.Advertisements, checkedAdvertisement{
			Name: a.Name, Pools: append([]string{}, a.Pools...), Layer2: a.Layer2 != nil, BGP: a.BGP != nil,
		})
	}
	for _, p := range c.BGP.Peers {
		f.Peers = append(f.Peers, checkedPeer{p.Name, p.Router(), p.Port, p.ASN, p.Kind})
	}
}

// checkedFiles is the result of check-config.
type checkedFiles struct {
	Files []checkedFile `json:"files"`
}

func (c checkedFiles) Print(w io.Writer) {
	for _, f := range c.Files {
		f.write(w)
	}
}

// write prints the file's errors as text or, if it is valid, a summary of its configuration, its
// warnings and its impact on the cluster.
func (f checkedFile) write(w io.Writer) {
	for _, e := range f.Errors {
		text, example := strings.CutSuffix(formatError(e), "\n"+config.Smallest)
		fmt.Fprintln(w, sanitize.Line(f.File+":"+text))
		if example { // our own text, so its line breaks are safe
			fmt.Fprint(w, config.Smallest)
		}
	}
	if !f.OK {
		return
	}
	fmt.Fprintf(w, "%s: no errors, hash %s\n", f.File, f.Hash)
	output.Table(w, "  POOL\tSTATE\tAUTO\tPRIORITY\tIPV4\tIPV6", f.Pools, func(p checkedPool) string {
		return fmt.Sprintf("  %s\t%s\t%t\t%d\t%s\t%s", p.Name, p.State, p.AutoAssign, p.Priority, output.PoolSize(p.IPv4), output.PoolSize(p.IPv6))
	})
	output.Table(w, "  ADVERTISEMENT\tPOOLS\tBY", f.Advertisements, func(a checkedAdvertisement) string {
		return fmt.Sprintf("  %s\t%s\t%s", a.Name, output.ListOr(a.Pools, "all"), a.protocols())
	})
	if len(f.Peers) > 0 {
		output.Table(w, "  PEER\tADDRESS\tPORT\tAS", f.Peers, checkedPeer.row)
	}
	f.writeHostParts(w)
	for _, warning := range f.Warnings {
		fmt.Fprintf(w, "%s: warning: %v\n", f.File, warning)
	}
	if f.Impact != nil {
		f.Impact.write(w, f.File)
	}
}

// formatError formats e as "LINE: path: message", to be printed after "FILE:". An unknown line is
// omitted.
func formatError(e config.Error) string {
	text := " " + config.Error{Path: e.Path, Message: e.Message}.Error()
	if e.Line > 0 {
		text = fmt.Sprintf("%d:%s", e.Line, text)
	}
	return text
}
