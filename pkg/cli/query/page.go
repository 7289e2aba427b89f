// Package query implements the commands that query one announcer: explain (which node announces an
// IP, and why), members, simulate (which IPs a change would move) and bgp. Both the announcer and
// the plugin offer them. Their input is the announcer's report at /debug/plan, so they also work on
// a saved copy of that page. Start with page.go.
package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

const (
	pageTimeout = 10 * time.Second

	// MaxPageBytes limits the size of a debug page. It is ten times the size for a cluster with
	// 10,000 Services and 100 nodes.
	MaxPageBytes = 128 << 20
)

// Options adapts the commands to the program that offers them.
type Options struct {
	Program string // the program's name in help texts, such as "announcer"
	Source  string // describes the source of the data in help texts

	// Pages returns the source of the /debug/plan page. It is called once per command.
	Pages func() Pages

	// Names returns the interpretations of a command-line argument, each an IP or
	// NAMESPACE/SERVICE, the likeliest first. If Names is nil, the argument is taken literally.
	Names func(arg string) []string

	// Cluster is nil if the program can query only one announcer.
	Cluster Cluster
}

// Cluster supplies data beyond one announcer's report. It is not used with a saved page.
type Cluster interface {
	// Confirm returns p together with the reports of the announcers that are missing from p.
	Confirm(ctx context.Context, p debugapi.Plan) reports.Set

	// AddAllSummaries adds to f the summaries of all announcers that have not been queried yet.
	AddAllSummaries(ctx context.Context, f reports.Set)

	// Amend extends the explanations in place, with data from the API server and other announcers.
	Amend(ctx context.Context, f reports.Set, answer []Explanation)
}

// subject is the input from which a command computes its result.
type subject struct {
	reports.Set
	live    bool // Options.Cluster may be used
	oneNode bool // the user chose the announcer with --node
}

// Pages is the source of the /debug/plan page that a command reads.
type Pages interface {
	// AddFlags registers the flags that select the announcer or file.
	AddFlags(fs *pflag.FlagSet)

	// Open returns the page's JSON. The caller must close it.
	Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error)
}

// Commands returns the commands explain, members, simulate and bgp.
func Commands(o Options) []*cobra.Command {
	return []*cobra.Command{newExplainCommand(o), newMembersCommand(o), newSimulateCommand(o), newBGPCommand(o)}
}

// command adds the shared flags and a RunE to cmd, and returns it. The RunE reads an announcer's
// report, passes it to answer, and prints the result.
func (o Options) command(cmd *cobra.Command, answer func(context.Context, subject, []string) (output.Printer, error)) *cobra.Command {
	pages, format := o.Pages(), output.NewFlag()
	cmd.Long, cmd.Example = o.expand(cmd.Long), o.expand(cmd.Example)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, err := read(cmd, pages)
		if err != nil {
			return err
		}
		if p.ObserveOnly && format.IsText() {
			fmt.Fprintf(cmd.OutOrStdout(), "The announcer on %s only observes: it announces nothing, and this is what it would do.\n\n", p.World.Node)
		}
		s := subject{live: o.Cluster != nil && !cmd.Flags().Changed("file"), oneNode: cmd.Flags().Changed("node")}
		if s.live {
			s.Set = o.Cluster.Confirm(cmd.Context(), p)
		} else {
			s.Set = reports.FromPlan(p)
		}
		if format.IsText() {
			PrintProblems(cmd.OutOrStdout(), s.Problems(time.Now()))
		}
		out, err := answer(cmd.Context(), s, args)
		if err != nil {
			return err
		}
		return output.Write(cmd.OutOrStdout(), format.Format, out)
	}
	fs := cmd.Flags()
	fs.SortFlags = false
	pages.AddFlags(fs)
	fs.VarP(format, "output", "o", format.Usage())
	return cmd
}

// PrintProblems prints one line per node problem and then a blank line, or nothing if there are none.
func PrintProblems(w io.Writer, problems []reports.Problem) {
	if len(problems) == 0 {
		return
	}
	for _, t := range reports.Merge(problems) {
		fmt.Fprintln(w, sanitize.Line(t.Text))
	}
	fmt.Fprintln(w)
}

func read(cmd *cobra.Command, pages Pages) (debugapi.Plan, error) {
	page, err := pages.Open(cmd.Context(), cmd.InOrStdin())
	if err != nil {
		return debugapi.Plan{}, err
	}
	defer page.Close()
	return Read(page)
}

// NotSynced is the error for an announcer that has not finished its initial sync.
type NotSynced struct {
	Node string
	Why  reports.Waiting
}

func (s NotSynced) Error() string {
	return fmt.Sprintf("the announcer on %s has not synced yet: %s", s.Node, s.Why)
}

// Read decodes an announcer's /debug/plan page. It returns a NotSynced error if the announcer has
// not finished its initial sync.
func Read(page io.Reader) (debugapi.Plan, error) {
	var p debugapi.Plan
	text, err := input.Limited(page, "the page of the announcer", MaxPageBytes)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err != nil {
		return p, fmt.Errorf("read the plan: %w", err)
	}
	if why := p.Waiting(); why != "" {
		return p, NotSynced{p.World.Node, reports.Waiting(why)}
	}
	if p.World.Node == "" {
		return p, errors.New("read the plan: this is not a /debug/plan page")
	}
	return p, nil
}

// Server implements Pages. It reads from one announcer's debug address, or from a file.
type Server struct{ address, file string }

// AddFlags adds --server and --file.
func (s *Server) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&s.address, "server", "http://127.0.0.1:7958", "debug `address` of the announcer to query")
	fs.StringVar(&s.file, "file", "", "read a saved /debug/plan instead; - is the standard input")
}

// Open returns the /debug/plan page from --file if that is set, and otherwise from the announcer at
// --server.
func (s *Server) Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error) {
	if s.file != "" {
		return OpenFile(s.file, stdin)
	}
	client := &http.Client{Timeout: pageTimeout, Transport: &http.Transport{}} // bypass any HTTP proxy, which cannot reach this node
	page, err := Get(ctx, client, s.address, debugapi.PlanPath)
	if err != nil {
		return nil, fmt.Errorf("%w; is it running on this node?", err)
	}
	return page, nil
}

// OpenFile opens the named file, or returns stdin if name is "-". Closing the result does not close
// stdin.
func OpenFile(name string, stdin io.Reader) (io.ReadCloser, error) {
	if name == "-" {
		return io.NopCloser(stdin), nil
	}
	return os.Open(name)
}

// Get fetches path from the announcer whose debug server has the base URL address. Any status other
// than 200 is an error. The caller must close the returned body.
func Get(ctx context.Context, client *http.Client, address, path string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+path, nil)
	if err != nil {
		return nil, fmt.Errorf("the address of the announcer: %w", err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("query the announcer: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("query the announcer: %s returned %s", request.URL, response.Status)
	}
	return response.Body, nil
}
