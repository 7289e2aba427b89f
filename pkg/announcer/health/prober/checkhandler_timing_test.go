package prober

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// silentPodProber returns a Prober, and a request for which it waits for one silent pod.
func silentPodProber(ctx context.Context) (*Prober, *http.Request) {
	pods := []plan.Endpoint{{Address: netip.MustParseAddr("10.244.1.2"), Node: "n2", TCPPort: 8080}}
	p := New(Options{TCP: NewTCP(newFakePorts().dial), ReadyPods: func(string, uint16) []plan.Endpoint { return pods }})
	d := webDecision(1)
	p.Observe(d.Snapshot, d.verdicts)
	query := debugapi.CheckQuery([]debugapi.Question{{Address: webAddress, PodsOn: []string{"n2"}}})
	return p, httptest.NewRequestWithContext(ctx, http.MethodGet, debugapi.CheckPath+"?"+query.Encode(), nil)
}

func TestCheckServesFourRequestsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, request := silentPodProber(t.Context())
		began, took := time.Now(), make([]time.Duration, 5)
		var requests sync.WaitGroup
		for i := range took {
			requests.Go(func() {
				p.ServeHTTP(httptest.NewRecorder(), request)
				took[i] = time.Since(began)
			})
		}
		requests.Wait()
		slices.Sort(took)
		one := limits()[RequestedPod].timeout
		if want := []time.Duration{one, one, one, one, 2 * one}; !slices.Equal(took, want) {
			t.Errorf("the requests took %v, want %v", took, want)
		}
	})
}

func TestCheckThatIsCancelledStopsWaitingForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, request := silentPodProber(t.Context())
		var requests sync.WaitGroup
		defer requests.Wait()
		for range maxRequests {
			requests.Go(func() { p.ServeHTTP(httptest.NewRecorder(), request) })
		}
		synctest.Wait()
		const patience = 100 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		began := time.Now()
		p.ServeHTTP(httptest.NewRecorder(), request.WithContext(ctx))
		if took := time.Since(began); took != patience {
			t.Errorf("it has returned after %s", took)
		}
	})
}

func TestCheckOfAnOpenNodePortDoesNotWaitForASilentClusterIP(t *testing.T) {
	a, b, address := listeningPair(t, `table inet t { chain c { type filter hook input priority 0; tcp dport 82 drop; }; }`)
	target := targetAt(b.link.MAC, webAddress, 443)
	target.NodePort, target.ClusterIP = netip.AddrPortFrom(address, 80), netip.AddrPortFrom(address, 82)
	var got debugapi.CheckedPort
	began := time.Now()
	a.probePort(t.Context(), &got, target, nil)
	took := time.Since(began)
	t.Logf("it took %s", took)
	if got.Opened != synsPerPort || took >= replyTimeout {
		t.Errorf("got %+v after %s", got, took)
	}
}
