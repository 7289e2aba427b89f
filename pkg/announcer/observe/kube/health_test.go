package kube

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
)

func TestReadyUnknownNeverCounts(t *testing.T) {
	for status, want := range map[corev1.ConditionStatus]bool{
		corev1.ConditionTrue: false, corev1.ConditionUnknown: false, corev1.ConditionFalse: true,
	} {
		o := newNode("n1", "192.0.2.11")
		o.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: status}}
		if n, _ := convertNode(o); n.notReady != want {
			t.Errorf("Ready %s: not ready is %v", status, n.notReady)
		}
	}
}

func TestChecksOfKubeProxyAreSummedUp(t *testing.T) {
	p, now := &proxyChecks{}, time.Now()
	for i, step := range []struct {
		seen         probeResult
		checks, news int
		want         selfstate.Proxy
	}{
		{probeHealthy, 100, 1, selfstate.Proxy{Port: selfstate.Answered}},
		{probeUnhealthy, 4, 4, selfstate.Proxy{Health: selfstate.Failing, For: 15 * time.Second, Port: selfstate.Answered}},
		{probeHealthy, 2, 2, selfstate.Proxy{Health: selfstate.Recovered, For: 5 * time.Second, Port: selfstate.Answered}},
		{probeUnknown, 100, 11, selfstate.Proxy{Health: selfstate.Recovered, For: time.Minute, Port: selfstate.Answered}}, // an inconclusive probe is not a failure
		{probeRefused, 100, 1, selfstate.Proxy{Health: selfstate.Recovered, For: time.Minute, Port: selfstate.Refused}},
		{probeUnhealthy, 1, 1, selfstate.Proxy{Health: selfstate.Failing, Port: selfstate.Answered}},
		{probeOtherUnhealthy, 1, 1, selfstate.Proxy{Health: selfstate.Failing, For: 5 * time.Second, Port: selfstate.OtherAnswered}},
		{probeOtherHealthy, 1, 1, selfstate.Proxy{Health: selfstate.Recovered, Port: selfstate.OtherAnswered}},
	} {
		news := 0
		for range step.checks {
			if now = now.Add(proxyProbeInterval); p.note(step.seen, now) {
				news++
			}
		}
		if got := p.read(); got != step.want || news != step.news {
			t.Errorf("after step %d: %+v with %d changes, want %+v", i, got, news, step)
		}
	}
}

func TestAnswersOfKubeProxy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code, body := 0, ""
		if _, err := fmt.Sscanf(r.Header.Get("Case"), "%d %q", &code, &body); err != nil {
			t.Error(err)
		}
		if r.URL.Path != "/healthz" {
			code = http.StatusNotFound
		}
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	}))
	defer server.Close()
	address := strings.TrimPrefix(server.URL, "http://")
	for _, c := range []struct {
		code int
		body string
		want probeResult
	}{
		{200, `{"lastUpdated": "now","currentTime": "now", "nodeEligible": true}`, probeHealthy},
		{503, `{"lastUpdated": "long ago","currentTime": "now", "nodeEligible": true}`, probeUnhealthy},
		{503, `{"lastUpdated": "now","currentTime": "now", "nodeEligible": false}`, probeHealthy},
		{200, `{"lastUpdated": "now","currentTime": "now"}`, probeOtherHealthy}, // Cilium's
		{503, `{"lastUpdated": "long ago","currentTime": "now"}`, probeOtherUnhealthy},
		{503, `it is raining`, probeOtherUnhealthy},
		{404, ``, probeUnknown},
		{500, ``, probeUnknown},
	} {
		client := &http.Client{Transport: withCase(fmt.Sprintf("%d %q", c.code, c.body))}
		if got := probeHealthz(context.Background(), client, address); got != c.want {
			t.Errorf("%d %s: %d, want %d", c.code, c.body, got, c.want)
		}
	}
	server.Close()
	if got := probeHealthz(context.Background(), http.DefaultClient, address); got != probeRefused {
		t.Errorf("nobody there: %d", got)
	}
}

func TestHealthPortIsRefusedOnlyOnAllAddresses(t *testing.T) {
	for onNodeIP, want := range map[error]probeResult{syscall.ECONNREFUSED: probeRefused, syscall.ETIMEDOUT: probeUnknown} {
		r := run(t, populated(t), func(o *Options) {
			o.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
				if strings.HasPrefix(address, "127.") {
					return nil, syscall.ECONNREFUSED
				}
				return nil, onNodeIP
			}
		}).known(t)
		if got := r.probeProxy(t.Context()); got != want {
			t.Errorf("%v on the Node's address: got %d, want %d", onNodeIP, got, want)
		}
	}
}

// A refusal on loopback proves nothing while the Node's IPs are unknown.
func TestFirstProbeNeedsNoAPIServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"nodeEligible": true}`) }))
	address := server.Listener.Addr().String()
	for _, want := range []selfstate.ProxyPort{selfstate.Answered, selfstate.Unchecked} {
		w := New(Options{Node: "n1", API: clientOf(t, populated(t)), Notify: func() {}, Log: (&logBuffer{}).logger(),
			Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return (&net.Dialer{}).DialContext(ctx, network, address)
			}})
		w.checkProxy(t.Context())
		if got := w.proxy.read().Port; got != want {
			t.Errorf("the port is %d, want %d", got, want)
		}
		server.Close()
	}
}

// withCase is a RoundTripper that sets a header to select the test server's response.
type withCase string

func (c withCase) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Case", string(c))
	return http.DefaultTransport.RoundTrip(r)
}

func TestSilenceOfTheAPIServer(t *testing.T) {
	here, there := net.Pipe()
	p := &apiActivity{started: time.Now().Add(-time.Hour)}
	c := activityConn{here, p}
	if since := p.silentSince(time.Now()); !since.IsZero() {
		t.Errorf("silent before it is known whether silence means anything: since %s", since)
	}
	p.usesHTTP2.Store(true)
	if p.silentSince(time.Now()).IsZero() {
		t.Error("an hour of silence is none")
	}
	go func() { _, _ = there.Write([]byte("x")) }()
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	lastRead := time.Now()
	if since := p.silentSince(lastRead.Add(apiSilenceTimeout - time.Second)); !since.IsZero() {
		t.Errorf("silent since %s", since)
	}
	since := p.silentSince(lastRead.Add(apiSilenceTimeout))
	if age := lastRead.Sub(since); since.IsZero() || age < 0 || age > time.Minute {
		t.Errorf("silent since %s, last read at %s", since, lastRead)
	}
	p.usesHTTP2.Store(false)
	if since := p.silentSince(lastRead.Add(time.Hour)); !since.IsZero() {
		t.Errorf("silence counts without pings: since %s", since)
	}
}

func TestSourceIncludesOwnHealth(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	own := newNode("n1", "192.0.2.11")
	own.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionFalse}}
	r.api.Put(own)
	eventually(t, "the inputs", func() string {
		if f, err := r.With(members{}).Inputs(); err != nil || !f.NotReady || !f.APILostAt.IsZero() {
			return fmt.Sprintf("say NotReady %t, API server lost at %s: %v", f.NotReady, f.APILostAt, err)
		}
		return ""
	})
}

func TestDataPathIsFollowedAsConfigured(t *testing.T) {
	api := populated(t)
	r := &running{api: api, log: &logBuffer{}}
	r.Watcher = New(Options{Node: "n1", API: clientOf(t, api), Notify: func() {}, Log: r.log.logger()})
	looks := make(chan struct{}, 1)
	r.probe = func(context.Context) probeResult {
		looks <- struct{}{}
		return probeUnhealthy
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	r.activeConfig.offer([]byte(configFor("192.0.2.0/24")), nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.watchProxy(ctx)
	}()
	<-looks
	cancel()
	<-done
	off, stop := context.WithCancel(context.Background())
	stop()
	r.activeConfig.offer([]byte(configFor("192.0.2.0/24")+"\ndataPathCheck: off\n"), nil)
	r.watchProxy(off)
	if r.proxy.read() != (selfstate.Proxy{}) || len(looks) > 0 {
		t.Error("it was looked at though that is switched off")
	}
}
