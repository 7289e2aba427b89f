package frrhost_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrhost"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// shared is the directory that a Speaker shares with a fake reload.py, in simulated time.
type shared struct {
	t     *testing.T
	dir   string
	log   wire.Log
	links [][]netip.Prefix
}

func (sh *shared) path(name string) string { return filepath.Join(sh.dir, name) }

func (sh *shared) speaker(password func(context.Context, string) (string, error)) *frrhost.Speaker {
	s := frrhost.New(frrhost.Options{
		Node: "n1", Dir: sh.dir, Password: password, Log: slog.New(slog.NewTextHandler(&sh.log, nil)),
		LinkAddresses: func() ([][]netip.Prefix, error) { return sh.links, nil },
	})
	sh.t.Cleanup(s.Close)
	return s
}

// warnings returns the number of warnings logged.
func (sh *shared) warnings() int { return strings.Count(sh.log.String(), "level=WARN") }

func (sh *shared) conf() string {
	text, err := os.ReadFile(sh.path("frr.conf"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		sh.t.Fatal(err)
	}
	return string(text)
}

// answer writes a successful result for the current frr.conf, as reload.py would.
func (sh *shared) answer() {
	sum := sha256.Sum256([]byte(sh.conf()))
	text, err := json.Marshal(map[string]string{"hash": hex.EncodeToString(sum[:]), "error": ""})
	if err == nil {
		err = os.WriteFile(sh.path("result.json.new"), text, 0o644)
	}
	if err == nil {
		err = os.Rename(sh.path("result.json.new"), sh.path("result.json"))
	}
	if err != nil {
		sh.t.Error(err)
	}
}

// follow acknowledges every frr.conf in the background, until the test ends.
func (sh *shared) follow() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			sh.answer()
			time.Sleep(100 * time.Millisecond)
		}
	}()
	sh.t.Cleanup(func() { cancel(); <-done })
}

// pass advances the simulated time by d, and waits until all goroutines are idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func bubble(t *testing.T, test func(t *testing.T, d *shared)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { test(t, &shared{t: t, dir: dir}) })
}

func given(context.Context, string) (string, error) { return password, nil }

// hang is a password lookup that blocks until ctx is done, like an unresponsive API server.
func hang(ctx context.Context, _ string) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestMissingDirectoryIsLoggedOnce(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		d.dir = d.path("mount")
		s := d.speaker(given)
		s.Set(peerings(routes("203.0.113.1/32")))
		pass(10 * time.Minute)
		if got := d.warnings(); got != 1 {
			t.Errorf("%d warnings:\n%s", got, d.log.String())
		}
		if x := session(s, "bird"); !strings.Contains(x.Why, "no such file or directory") {
			t.Errorf("the session says %q", x.Why)
		}
		if err := os.Mkdir(d.dir, 0o777); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		d.answer()
		pass(time.Second)
		if got := d.log.String(); d.warnings() != 1 || !strings.Contains(got, "sync recovered") || s.Writes() != 1 {
			t.Errorf("%d writes after the directory is there:\n%s", s.Writes(), got)
		}
	})
}

func TestConfigurationFileIsPrivate(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		victim := d.path("victim")
		if err := errors.Join(os.WriteFile(victim, []byte("mine"), 0o666), os.Symlink(victim, d.path(".frr.conf.new"))); err != nil {
			t.Fatal(err)
		}
		s := d.speaker(given)
		s.Set(peerings(nil))
		pass(time.Second)
		if !strings.Contains(d.conf(), password) {
			t.Errorf("the file has %q:\n%s", d.conf(), d.log.String())
		}
		if got, err := os.ReadFile(victim); string(got) != "mine" {
			t.Errorf("the symbolic link was followed (%v)", err)
		}
		if info, err := os.Lstat(d.path("frr.conf")); err != nil || info.Mode() != 0o600 {
			t.Errorf("its mode is %v (%v)", info.Mode(), err)
		}
	})
}

func TestUnappliedFileIsLoggedOnce(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		s := d.speaker(given)
		s.Set(peerings(nil))
		pass(14 * time.Second)
		if got := d.log.String(); got != "" {
			t.Errorf("too early: %s", got)
		}
		pass(10 * time.Minute)
		if x := session(s, "tor"); d.warnings() != 1 || !strings.Contains(x.Why, "FRR's configuration was not applied") {
			t.Errorf("the session says %q, and the log\n%s", x.Why, d.log.String())
		}
		d.answer()
		pass(time.Second)
		if got := d.log.String(); d.warnings() != 1 || !strings.Contains(got, "sync recovered") {
			t.Errorf("after an answer the log is\n%s", got)
		}
	})
}

func TestHangingAPIServerBlocksNothing(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		d.follow()
		var reads atomic.Int64
		s := d.speaker(func(ctx context.Context, name string) (string, error) {
			if reads.Add(1) == 1 {
				return password, nil
			}
			return hang(ctx, name)
		})
		all := routes("203.0.113.1/32", "203.0.113.2/32")
		s.Set(peerings(all))
		pass(time.Minute)
		for i, some := range [][]plan.Route{all[:1], all, all[:1], all} { // one is withdrawn, and comes back
			s.Set(peerings(some))
			pass(0)
			if got := strings.Count(d.conf(), "  network "); got != len(some) {
				t.Errorf("change %d: %d networks, want %d", i, got, len(some))
			}
			pass(1300 * time.Millisecond)
		}
		pass(5 * time.Minute)
		if got := reads.Load(); got < 5 || got > 12 {
			t.Errorf("the Secret was asked for %d times in 6 minutes, want once in 30 s at most", got)
		}
		before, began := reads.Load(), time.Now()
		s.Leave(t.Context())
		if took := time.Since(began); took > 4*time.Second { // the pause of 1 s, FRR's propagation delay, and one poll
			t.Errorf("the leave took %s", took)
		}
		if got := reads.Load(); got != before {
			t.Errorf("at the end the Secret was asked for %d times", got-before)
		}
		if strings.Contains(d.log.String(), password) {
			t.Error("the password is in the log")
		}
	})
}

func TestUnknownPasswordDelaysNoOtherSession(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		d.follow()
		s := d.speaker(hang)
		s.Set(peerings(routes("203.0.113.1/32")))
		pass(0)
		if got := d.conf(); !strings.Contains(got, "description bird") || strings.Contains(got, "description tor") {
			t.Errorf("the file is\n%s", got)
		}
		if x := session(s, "tor"); !strings.Contains(x.Why, "has not been read yet") {
			t.Errorf("the session says %q", x.Why)
		}
		pass(6 * time.Second)
		if x := session(s, "tor"); !strings.Contains(x.Why, "deadline exceeded") {
			t.Errorf("the session says %q", x.Why)
		}
	})
}

// After a restart, the passwords in frr.conf stay valid until the Secret can be read.
func TestARestartWithoutTheAPIServerKeepsSessionsWithPasswords(t *testing.T) {
	none := bgp.NoPasswordError{Why: "there is no Secret"}
	for name, test := range map[string]struct {
		value string
		err   error
		has   string // the peer's final line in the file; empty if the peer is removed
	}{
		"Unchanged": {value: password, has: "password " + password + "\n"},
		"Changed":   {value: "other", has: "password other\n"},
		"Absent":    {err: none},
		"Unfit":     {value: "with a blank"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, d *shared) {
				d.follow()
				want := peerings(routes("203.0.113.1/32"))
				want[0].Peer.VRF = "red" // neighbour names are scoped to a VRF
				first := d.speaker(given)
				first.Set(want)
				pass(time.Second)
				first.Close()
				before := d.conf()

				var back atomic.Bool
				s := d.speaker(func(ctx context.Context, name string) (string, error) {
					if back.Load() {
						return test.value, test.err
					}
					if time.Now().Second()%2 == 0 {
						return "", errors.New("connection refused")
					}
					return hang(ctx, name)
				})
				s.Set(want)
				pass(time.Minute)
				if got := d.conf(); got != before || s.Writes() != 0 || !strings.Contains(got, "password "+password) {
					t.Fatalf("%d writes while the API server is away, of\n%s", s.Writes(), got)
				}
				back.Store(true)
				pass(10 * time.Second)
				got := d.conf()
				if strings.Contains(got, "description tor") != (test.has != "") || !strings.Contains(got, test.has) || !strings.Contains(got, "description bird") {
					t.Errorf("with the API server back the file is\n%s", got)
				}
				if test.has == "" && !strings.HasPrefix(session(s, "tor").Why, "the password: ") {
					t.Errorf("the session says %q", session(s, "tor").Why)
				}
			})
		})
	}
}

func TestOversizedStateOfFRRIsRefusedAndStopsNoRoute(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		if err := os.WriteFile(d.path("state.json"), []byte("{}"+strings.Repeat(" ", 16<<20)), 0o644); err != nil {
			t.Fatal(err)
		}
		s := d.speaker(given)
		s.Set(bothFamilies())
		synctest.Wait()
		if why := session(s, "tor").Why; !strings.Contains(why, "state.json has more than the 16 MiB") {
			t.Errorf("the session says %q", why)
		}
		if !strings.Contains(d.conf(), "203.0.113.1/32") {
			t.Errorf("the route is missing in\n%s", d.conf())
		}
	})
}

func TestSessionIsUnknownOnlyOnceFRRHasStoppedReporting(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		s := d.speaker(given)
		s.Set(bothFamilies())
		wantUnknown := func(when string, after time.Duration, want bool) {
			t.Helper()
			if pass(after); session(s, "tor").Unknown != want {
				t.Errorf("%s: got %+v", when, session(s, "tor"))
			}
		}
		wantUnknown("without a sidecar", time.Minute, false)
		if err := os.WriteFile(d.path("state.json"), fmt.Appendf(nil, `{"at": %d}`, time.Now().Unix()), 0o644); err != nil {
			t.Fatal(err)
		}
		wantUnknown("after a report", 5*time.Second, false)
		wantUnknown("long after it", time.Minute, true)
	})
}

func TestUnusableNewPasswordIsReportedAndKeepsTheOld(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		d.follow()
		type read struct {
			value string
			err   error
		}
		var secret atomic.Value
		secret.Store(read{value: password})
		s := d.speaker(func(context.Context, string) (string, error) {
			r := secret.Load().(read)
			return r.value, r.err
		})
		s.Set(peerings(routes("203.0.113.1/32")))
		pass(time.Second)
		for _, step := range []struct {
			read
			inUse, problem string
		}{
			{read{err: errors.New("connection refused")}, password, ""},
			{read{value: "n3w!"}, password, "a character that FRR cannot read"},
			{read{err: errors.New("connection refused")}, password, "a character that FRR cannot read"},
			{read{err: bgp.NoPasswordError{Why: "there is no Secret"}}, password, "there is no Secret"},
			{read{value: "n3w"}, "n3w", ""},
		} {
			secret.Store(step.read)
			pass(time.Minute)
			why := session(s, "tor").Why
			if reported := strings.Contains(why, "the old password of Secret tor"); reported != (step.problem != "") || !strings.Contains(why, step.problem) {
				t.Errorf("%+v: the status is %q", step, why)
			}
			if other := session(s, "bird").Why; strings.Contains(other, "password") {
				t.Errorf("%+v: the status of another peer is %q", step, other)
			}
			if !strings.Contains(d.conf(), " password "+step.inUse+"\n") || !strings.Contains(d.log.String(), step.problem) {
				t.Errorf("%+v: the file is\n%s\nand the log\n%s", step, d.conf(), d.log.String())
			}
		}
		if log := d.log.String(); d.warnings() != 2 || strings.Contains(log, "n3w") || strings.Contains(log, password) {
			t.Errorf("want one warning for each problem, and no password:\n%s", log)
		}
	})
}

// A restarted FRR reports no VRF until it has been configured.
func TestSessionIsDownOnceFRRReportsNoVRF(t *testing.T) {
	bubble(t, func(t *testing.T, d *shared) {
		s := d.speaker(given)
		s.Set(bothFamilies())
		for _, step := range []struct {
			vrfs string
			want bgp.State
		}{{`{"default": {"192.0.2.1": {"bgpState": "Established"}}}`, bgp.Established}, {"{}", bgp.Idle}} {
			if err := os.WriteFile(d.path("state.json"), fmt.Appendf(nil, `{"at": %d, "bgp": %s}`, time.Now().Unix(), step.vrfs), 0o644); err != nil {
				t.Fatal(err)
			}
			pass(2 * time.Second)
			if got := session(s, "tor").State; got != step.want {
				t.Errorf("with %s the session is %s, want %s", step.vrfs, got, step.want)
			}
		}
	})
}
