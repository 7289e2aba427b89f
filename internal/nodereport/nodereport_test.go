package nodereport

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var somewhere = netip.MustParseAddrPort("192.0.2.1:7957") // never dialled

// A transport serves requests in memory.
type transport func(*http.Request) *http.Response

func (tr transport) RoundTrip(r *http.Request) (*http.Response, error) { return tr(r), nil }

func serve(h http.Handler) transport {
	return func(r *http.Request) *http.Response {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Result()
	}
}

func keys(names ...string) func() [][]byte {
	return func() (all [][]byte) {
		for _, name := range names {
			all = append(all, []byte(name))
		}
		return all
	}
}

type announcer struct {
	*Server
	mu   sync.Mutex
	dead map[string]Finding
}

func newAnnouncer(names ...string) *announcer {
	a := &announcer{dead: map[string]Finding{}}
	a.Server = &Server{
		Changed: new(Signal),
		Keys:    func() ([][]byte, error) { return keys(names...)(), nil },
		Dead: func() (map[string]Finding, error) {
			a.mu.Lock()
			defer a.mu.Unlock()
			return maps.Clone(a.dead), nil
		},
	}
	return a
}

func (a *announcer) find(node string) {
	a.mu.Lock()
	a.dead[node] = Finding{Since: time.Now(), Silent: true}
	a.mu.Unlock()
	a.Changed.Notify()
}

func TestNextWaitsForAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, begin := newAnnouncer("key"), time.Now()
		c := Client{serve(a), keys("key")}
		a.find("n1")
		time.Sleep(time.Minute)
		time.AfterFunc(11*time.Second, a.Changed.Notify) // the report has not changed
		time.AfterFunc(13*time.Second, func() { a.find("n2") })
		n1, n2 := begin, begin.Add(73*time.Second)
		var report Report
		for _, want := range []struct {
			at   time.Duration
			dead map[string]time.Time
		}{
			{60 * time.Second, map[string]time.Time{"n1": n1}},
			{70 * time.Second, map[string]time.Time{"n1": n1}},
			{73 * time.Second, map[string]time.Time{"n1": n1, "n2": n2}},
		} {
			var err error
			report, err = c.Next(t.Context(), somewhere, report)
			if err != nil || time.Since(begin) != want.at || !maps.EqualFunc(report.Dead, want.dead, func(f Finding, since time.Time) bool { return f.Since.Equal(since) }) {
				t.Fatalf("after %s: %v, %v; want %v", time.Since(begin), report.Dead, err, want)
			}
		}
	})
}

// A controller would misinterpret other findings than Silent under the key "dead".
func TestFindingsOfEachKindTravel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, since := newAnnouncer("key"), time.Now().Add(-time.Second)
		a.dead = map[string]Finding{"n1": {Since: since, Silent: true}, "n2": {Since: since}, "n3": {Since: since, Alone: true}}
		if report, err := (Client{serve(a), keys("key")}).Next(t.Context(), somewhere, Report{}); err != nil || !maps.Equal(report.Dead, a.dead) {
			t.Errorf("got %v, %v; want %v", report.Dead, err, a.dead)
		}
		body, _ := io.ReadAll(serve(a)(httptest.NewRequest(http.MethodGet, Path, nil)).Body)
		if want := `"dead":{"n1":-1000000000},`; !bytes.Contains(body, []byte(want)) {
			t.Errorf("got %s, want %s in it", body, want)
		}
	})
}

// If a finding were dated too late, earlier replies from the node's port would be ignored.
func TestDelayedAnswerMakesNoFindingLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, found := newAnnouncer("key"), time.Now()
		a.find("n1")
		slow := func(r *http.Request) *http.Response {
			defer time.Sleep(time.Second)
			return serve(a)(r)
		}
		report, err := Client{transport(slow), keys("key")}.Next(t.Context(), somewhere, Report{})
		if err != nil || !report.Dead["n1"].Since.Equal(found) {
			t.Errorf("got %v, %v; want %v", report.Dead, err, found)
		}
	})
}

func TestOneCommonKeyIsEnough(t *testing.T) {
	for _, c := range []struct {
		announcer, controller []string
		want                  error
	}{
		{[]string{"new", "old"}, []string{"old"}, nil},
		{[]string{"old"}, []string{"new", "old"}, nil},
		{[]string{"other"}, []string{"key"}, ErrSignature},
		{nil, []string{"key"}, ErrSignature},
		{[]string{"key"}, nil, ErrSignature},
		{[]string{""}, []string{"key", ""}, ErrSignature},
	} {
		_, err := Client{serve(newAnnouncer(c.announcer...)), keys(c.controller...)}.Next(t.Context(), somewhere, Report{})
		if !errors.Is(err, c.want) {
			t.Errorf("announcer %q, controller %q: %v, want %v", c.announcer, c.controller, err, c.want)
		}
	}
}

func TestRecordedAndEditedAnswersAreRefused(t *testing.T) {
	a := newAnnouncer("key")
	a.find("n1")
	var first *http.Request
	replayed := func(r *http.Request) *http.Response {
		if first == nil {
			first = r.Clone(t.Context())
		}
		return serve(a)(first)
	}
	c := Client{transport(replayed), keys("key")}
	if _, err := c.Next(t.Context(), somewhere, Report{}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Next(t.Context(), somewhere, Report{}); !errors.Is(err, ErrSignature) {
		t.Errorf("the answer to an earlier request: %v", err)
	}
	c.Transport = transport(func(r *http.Request) *http.Response {
		response := serve(a)(r)
		body, _ := io.ReadAll(response.Body)
		response.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte("n1"), []byte("n2"), 1)))
		return response
	})
	if _, err := c.Next(t.Context(), somewhere, Report{}); !errors.Is(err, ErrSignature) {
		t.Errorf("an edited answer: %v", err)
	}
}

func TestErrorsExplainWhyThereIsNoReport(t *testing.T) {
	starting := &Server{Changed: new(Signal), Dead: func() (map[string]Finding, error) { return nil, errors.New("starting") }}
	for want, h := range map[string]http.Handler{
		"status 404": http.NotFoundHandler(),
		"starting":   starting,
		"status 302": http.RedirectHandler("/elsewhere", http.StatusFound),
	} {
		if _, err := (Client{serve(h), keys("key")}).Next(t.Context(), somewhere, Report{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Releases that run side by side must agree on these bytes.
func TestSignatureIsStable(t *testing.T) {
	const want = "50204786230398c7ba31148fa46e2f22fe01457463cbad629e70ec7828f67d57"
	if got, err := sign([]byte("key"), "nonce", []byte("{}")); got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestReportFromTheFutureIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAnnouncer("key")
		a.dead["n1"] = Finding{Since: time.Now().Add(time.Hour)}
		const want = `the report about node "n1" is dated 1h0m0s in the future`
		if report, err := (Client{serve(a), keys("key")}).Next(t.Context(), somewhere, Report{}); err == nil || err.Error() != want {
			t.Errorf("got %v, %v; want the error %s", report.Dead, err, want)
		}
	})
}

func FuzzSignedReport(f *testing.F) {
	f.Add([]byte(`{"version":"a","dead":{"n1":-1000000000}}`))
	f.Add([]byte(`{"dead":{"n1":9223372036854775807,"n2":-9223372036854775808}}`))
	f.Add([]byte(`{"gone":{"n1":{"since":9223372036854775807,"alone":true}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		signed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			signature, err := sign([]byte("key"), r.URL.Query().Get(nonceParameter), body)
			if err != nil {
				t.Fatal(err)
			}
			w.Header().Set(signatureHeader, signature)
			_, _ = w.Write(body) // an in-memory write cannot fail
		})
		report, _ := Client{serve(signed), keys("key")}.Next(t.Context(), somewhere, Report{})
		for node, f := range report.Dead {
			if since := f.Since; since.After(time.Now().Add(clockSlack)) {
				t.Errorf("%s is silent since %s", node, since)
			}
		}
	})
}
