// Package query has the commands that query one announcer: explain (who announces an address, and
// why), members, simulate (what would move after a change) and bgp. Both the announcer and the
// plugin offer them. A /debug/plan page goes in, and text, JSON or YAML comes out, so a saved
// page serves as well as a live announcer. Read page.go first.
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

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

const (
	pageTimeout = 10 * time.Second

	// MaxPageBytes is how many bytes of a page are read: ten times those of a
	// cluster with ten thousand Services and a hundred nodes.
	MaxPageBytes = 128 << 20
)

// Options is what a program supplies in order to offer these commands.
type Options struct {
	Program string // the command line without the command: announcer
	Asked   string // whom a command asks, as part of a sentence

	// Pages makes, for one command, what finds the announcer.
	Pages func() Pages

	// Names returns what a question may mean, as an address or NAMESPACE/SERVICE,
	// the likeliest first; nil: only what it says.
	Names func(question string) []string

	// Cluster is nil if the program can ask one announcer only.
	Cluster Cluster
}

// Cluster knows more than one page does. It is not asked about a saved page.
type Cluster interface {
	// Confirm adds to a page what the announcers that it misses say of themselves.
	Confirm(ctx context.Context, p debugapi.Plan) reports.Set

	// AddAllSummaries adds to f the summaries of all announcers that have not been asked yet.
	AddAllSummaries(ctx context.Context, f reports.Set)

	// Amend adds to what the page explains.
	Amend(ctx context.Context, f reports.Set, answer []Explanation)
}

// subject is what a command answers from.
type subject struct {
	reports.Set
	live    bool // Options.Cluster may be asked for more
	oneNode bool // the user has chosen the announcer
}

// Pages finds the page that a command is about.
type Pages interface {
	// AddFlags adds the flags that say which page it is.
	AddFlags(fs *pflag.FlagSet)

	// Open returns the page, a /debug/plan as JSON. The caller closes it.
	Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error)
}

// Commands returns the commands explain, members, simulate and bgp.
func Commands(o Options) []*cobra.Command {
	return []*cobra.Command{newExplainCommand(o), newMembersCommand(o), newSimulateCommand(o), newBGPCommand(o)}
}

// command completes cmd: it reads a page, passes it to answer, and prints the result.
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
			PrintTroubles(cmd.OutOrStdout(), s.Problems(time.Now()))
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

// PrintTroubles prints one line per node problem and then a blank line, or nothing if there are none.
func PrintTroubles(w io.Writer, troubles []reports.Problem) {
	if len(troubles) == 0 {
		return
	}
	for _, t := range reports.Merge(troubles) {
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

// NotSynced is the error of a page that shows nothing yet.
type NotSynced struct {
	Node string
	Why  reports.Waiting
}

func (s NotSynced) Error() string {
	return fmt.Sprintf("the announcer on %s has not synced yet: %s", s.Node, s.Why)
}

// Read reads a page. One that shows nothing yet is an error.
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

// Server is the Pages of one announcer that is reached by its debug address, or of a saved page.
type Server struct{ address, file string }

// AddFlags adds --server and --file.
func (s *Server) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&s.address, "server", "http://127.0.0.1:7958", "debug `address` of the announcer to ask")
	fs.StringVar(&s.file, "file", "", "read a saved /debug/plan instead; - is the standard input")
}

// Open returns the page that the flags name.
func (s *Server) Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error) {
	if s.file != "" {
		return OpenFile(s.file, stdin)
	}
	client := &http.Client{Timeout: pageTimeout, Transport: &http.Transport{}} // no proxy knows the way to this node
	page, err := Get(ctx, client, s.address, debugapi.PlanPath)
	if err != nil {
		return nil, fmt.Errorf("%w; is it running on this node?", err)
	}
	return page, nil
}

// OpenFile opens a saved page; - is stdin, which is never closed.
func OpenFile(name string, stdin io.Reader) (io.ReadCloser, error) {
	if name == "-" {
		return io.NopCloser(stdin), nil
	}
	return os.Open(name)
}

// Get asks the announcer with a debug address for a page. The caller closes it.
func Get(ctx context.Context, client *http.Client, address, path string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+path, nil)
	if err != nil {
		return nil, fmt.Errorf("the address of the announcer: %w", err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("ask the announcer: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("ask the announcer: %s says %s", request.URL, response.Status)
	}
	return response.Body, nil
}
