package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// countWithin is how long a drain that does not wait for connections waits for their number.
const countWithin = 5 * time.Second

// lingering is what a drained node has left.
type lingering struct {
	known       bool
	connections int
	until       time.Time // when the last of them is reset
}

func lingeringOn(d *debugpage.Datapath, node string) lingering {
	l := lingering{known: !d.Starting && !d.Behind}
	for _, one := range d.Lingering {
		switch {
		case one.Node != node:
		case one.Connections == nil:
			l.known = false
		case *one.Connections > 0:
			if l.connections += *one.Connections; one.Until.After(l.until) {
				l.until = one.Until
			}
		}
	}
	return l
}

func (l lingering) String() string {
	switch {
	case !l.known:
		return "its connections are not counted yet"
	case l.connections == 0:
		return "no connection is left"
	case l.connections == 1:
		return "1 connection is left, and may last until " + ask.Clock(l.until, time.Now())
	}
	return fmt.Sprintf("%d connections are left, and may last until %s", l.connections, ask.Clock(l.until, time.Now()))
}

// watchConnections says how many connections a drained node has left, and waits for their
// end unless patience is zero. Without the table it says nothing.
func watchConnections(ctx context.Context, a *cluster.Announcers, node string, patience time.Duration, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(patience, countWithin))
	defer cancel()
	for last := (lingering{}); ; {
		p, err := a.Plan(ctx, node)
		switch d := p.Datapath; {
		case err != nil: // its announcer may be restarting
		case d == nil && patience == 0:
			return nil
		case d == nil:
			return errors.New("the node is drained, but its connections were reset: --wait-connections needs manifests/datapath")
		case d.Error != "" && patience > 0:
			return fmt.Errorf("node %s is drained, but its connections may be reset: %s", node, printable.Line(d.Error))
		case d.Error != "":
			fmt.Fprintf(w, "node %s: its connections may be reset: %s\n", node, printable.Line(d.Error))
			return nil
		default:
			l := lingeringOn(d, node)
			if l.known && l.String() != last.String() {
				fmt.Fprintf(w, "node %s: %s\n", node, l)
				last = l
			}
			if l.known && (l.connections == 0 || patience == 0) {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			if patience > 0 {
				return fmt.Errorf("node %s is drained, but %s", node, last)
			}
			fmt.Fprintf(w, "node %s: %s\n", node, last)
			return nil
		case <-time.After(drainPoll):
		}
	}
}
