package cluster

import (
	"bytes"
	"context"
	"io"

	"github.com/spf13/pflag"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
)

// pages reads a /debug/plan page from one of a cluster's announcers, or from a file.
type pages struct {
	cluster    *Cluster
	node, file string
}

// NewPages returns a source of /debug/plan pages, which reads from the announcer or file that the
// flags --node and --file select.
func NewPages(c *Cluster) query.Pages { return &pages{cluster: c} }

// AddFlags adds --node and --file.
func (p *pages) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&p.node, "node", "", "query the announcer on this `node`; default: the first that answers")
	fs.StringVar(&p.file, "file", "", "read a saved /debug/plan instead; - is the standard input")
}

// Open returns the /debug/plan page from --file, or else from the announcer on --node, or else from
// any announcer.
func (p *pages) Open(ctx context.Context, stdin io.Reader) (io.ReadCloser, error) {
	if p.file != "" {
		return query.OpenFile(p.file, stdin)
	}
	a, err := p.cluster.Announcers(ctx)
	if err != nil {
		return nil, err
	}
	h := a.fetchFrom(ctx, p.node)
	return io.NopCloser(bytes.NewReader(h.Page)), h.Err
}
