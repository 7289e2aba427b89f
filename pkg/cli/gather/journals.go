package gather

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

const (
	// wholeJournals is how many journals ReadJournals reads in full. Each covers the whole cluster,
	// so from the others it needs only the entries about their own node.
	wholeJournals = 8

	// recentJournals is how many journals are read, within recentJournalsTimeout, for a command in
	// which history is only a detail.
	recentJournals        = 5
	recentJournalsTimeout = 1500 * time.Millisecond

	// sessionJournals replaces recentJournals where BGP sessions are shown, because each node
	// records only its own.
	sessionJournals = 24
)

// Journals contains the journals that were read, sorted by node, and the errors of the other
// announcers.
type Journals struct {
	Read   []timeline.Journal
	Unread map[cluster.Target]error
}

// ReadJournals fetches the journals (the history of IP moves and BGP sessions) of targets. If since
// is not zero, entries about IPs that are older than since are omitted.
func ReadJournals(ctx context.Context, a *cluster.Announcers, targets []cluster.Target, since time.Duration) Journals {
	// Nodes with adjacent names often share a rack, so spread the full reads over the list.
	var whole, own []cluster.Target
	for i, t := range targets {
		if len(whole)*len(targets) <= i*wholeJournals {
			whole = append(whole, t)
		} else {
			own = append(own, t)
		}
	}
	out := Journals{Unread: map[cluster.Target]error{}}
	var mu sync.Mutex
	read := func(targets []cluster.Target, ownPart bool) {
		a.Each(ctx, targets, historyPath(since, ownPart), func(t cluster.Target, r cluster.Reply) {
			j, err := timeline.Journal{Received: r.Began}, r.Err
			if err == nil {
				err = json.Unmarshal(r.Page, &j.History)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Unread[t] = err
			} else {
				out.Read = append(out.Read, j)
			}
		})
	}
	cluster.Parallel(func() { read(whole, false) }, func() { read(own, true) })
	slices.SortFunc(out.Read, func(a, b timeline.Journal) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

func historyPath(since time.Duration, ownPart bool) string {
	var query []string
	if since > 0 {
		query = append(query, "since="+since.Round(time.Second).String())
	}
	if ownPart {
		query = append(query, debugapi.NodeScope)
	}
	return debugapi.HistoryPath + "?" + strings.Join(query, "&")
}

// recentHistory returns the merged journals of a few live announcers, read with a short timeout.
func (rd reading) recentHistory(ctx context.Context, a *cluster.Announcers) []debugapi.Entry {
	ctx, cancel := context.WithTimeout(ctx, rd.cluster.RequestTimeout(recentJournalsTimeout))
	defer cancel()
	limit := recentJournals
	if rd.scope.SessionHistory && len(rd.m.Reports.Snapshot.Config.BGP.Peers) > 0 {
		limit = sessionJournals
	}
	var targets []cluster.Target
	for _, m := range rd.m.Reports.Plan.World.Members {
		if len(targets) == limit {
			break
		}
		if t, ok := a.On(m.Name); ok && !m.Away && !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	return timeline.Merge(ReadJournals(ctx, a, targets, 0).Read)
}
