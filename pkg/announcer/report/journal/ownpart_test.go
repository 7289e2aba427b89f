package journal

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestNodeScopeOmitsClusterWideEntries(t *testing.T) {
	j, stop := start(t, filepath.Join(t.TempDir(), "journal"))
	defer stop()
	j.Observe(atRest(), nil)
	drained := atRest()
	for i := range drained.Snapshot.Nodes {
		drained.Snapshot.Nodes[i].Drain = true
	}
	j.Observe(drained, nil)
	whole, own := served(t, j, ""), served(t, j, "?since=1h&"+debugapi.NodeScope)
	if strings.Count(whole, "drain") < 2 || strings.Count(own, "drain") != 1 || !strings.Contains(own, "drain "+j.o.Node) {
		t.Errorf("the whole journal is %q, and its own part %q", whole, own)
	}
}
