package frrhost_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// leakyVtysh is a fake vtysh that fails every command and prints the password. It lists all clients
// of zebra, so that reload.py proceeds.
const leakyVtysh = `#!/bin/sh
case "$*" in *"client summary"*) echo "bgp 1"; echo "bfd 1"; [ ! -e "$FRR_RUN/unready" ]; exit ;; esac
echo " neighbor 192.0.2.1 password s3cret"
echo "% line 7: neighbor 192.0.2.1 password s3cret" >&2
exit 1
`

// startReloader starts reload.py with the given script as vtysh. It returns a host with the shared
// directory, FRR's run directory, and the output of reload.py.
func startReloader(t *testing.T, vtysh string) (h *host, run string, log *wire.Log) {
	t.Helper()
	wire.Need(t, "python3", "sh")
	dir, bin := t.TempDir(), t.TempDir()
	run = t.TempDir()
	h = &host{t: t, dir: dir}
	for path, text := range map[string]string{
		filepath.Join(bin, "vtysh"): vtysh, filepath.Join(run, "bgpd.vty"): "", filepath.Join(dir, "frr.conf"): "router bgp 64500\n neighbor 192.0.2.1 password s3cret\nexit\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	log = &wire.Log{}
	cmd := exec.Command("python3", reloadScript, dir)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "FRR_RUN="+run, "FRR_CONFIG="+run, "FRR_USER=root")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := <-ended; err != nil {
			t.Errorf("it ended by itself: %v\n%s", err, log.String())
		}
	})
	return h, run, log
}

// waitFileContains waits until the named file contains all the words. It fails the test if the file
// ever contains the password.
func (h *host) waitFileContains(name string, words ...string) {
	h.t.Helper()
	h.eventually(func() error {
		text, err := os.ReadFile(filepath.Join(h.dir, name))
		if strings.Contains(string(text), password) {
			h.t.Fatalf("the password is in %s: %s", name, text)
		}
		for _, w := range words {
			if err == nil && !strings.Contains(string(text), w) {
				err = fmt.Errorf("no %q in %s: %s", w, name, text)
			}
		}
		return err
	})
}

func TestReloaderErrorsLeakNoPassword(t *testing.T) {
	t.Parallel()
	h, run, log := startReloader(t, leakyVtysh)
	h.waitFileContains("result.json", "FRR does not say what it has", "line 7", "password ***")
	h.waitFileContains("state.json", "line 7", "password ***")
	if err := os.WriteFile(filepath.Join(run, "unready"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	h.waitFileContains("result.json", "FRR is not ready")
	if strings.Contains(log.String(), password) {
		t.Errorf("the password is in what it says:\n%s", log.String())
	}
}

func TestTheReloaderOutlivesFilesThatItCannotWrite(t *testing.T) {
	t.Parallel()
	h, _, log := startReloader(t, strings.Replace(leakyVtysh, "exit 1", "exit 0", 1))
	h.waitFileContains("result.json", "FRR differs")
	for _, name := range []string{"result.json", "state.json"} {
		path := filepath.Join(h.dir, name)
		h.eventually(func() error { // retry if the file is just being replaced
			return errors.Join(os.RemoveAll(path), os.MkdirAll(filepath.Join(path, "full"), 0o755))
		})
		h.eventually(func() error {
			if got := strings.Count(log.String(), "cannot write "+name); got != 1 {
				return fmt.Errorf("%s: said %d times: %s", name, got, log.String())
			}
			return nil
		})
	}
	for name, word := range map[string]string{"result.json": "password ***", "state.json": "no JSON"} {
		if err := os.RemoveAll(filepath.Join(h.dir, name)); err != nil {
			t.Fatal(err)
		}
		h.waitFileContains(name, word)
	}
	if got := strings.Count(log.String(), "\n"); got != 2 {
		t.Errorf("it has said %d lines:\n%s", got, log.String())
	}
}

func TestTheReloaderWritesNoFileOfOthers(t *testing.T) {
	t.Parallel()
	h, _, log := startReloader(t, leakyVtysh)
	h.waitFileContains("state.json", "password ***")
	victim := filepath.Join(t.TempDir(), "victim")
	if err := os.WriteFile(victim, []byte("mine"), 0o666); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"result.json", "state.json"} {
		link := filepath.Join(h.dir, name+".new")
		h.eventually(func() error { return os.Symlink(victim, link) })
		h.eventually(func() error {
			if _, err := os.Lstat(link); err == nil {
				return errors.New("nothing is written")
			}
			return nil
		})
		h.waitFileContains(name, "password ***")
	}
	if got, err := os.ReadFile(victim); string(got) != "mine" || log.String() != "" {
		t.Errorf("the symbolic link was followed: %q (%v) %s", got, err, log.String())
	}
}

// The sidecar may not kill a vtysh, which runs as another user.
func TestReloaderExitsOnASignalWhileVtyshRuns(t *testing.T) {
	t.Parallel()
	h := newHost(t, "s")
	wire.Need(t, "setpriv")
	h.library = h.volumes("bin")[0]
	if err := os.WriteFile(filepath.Join(h.library, "vtysh"), []byte("#!/bin/sh\necho running >\"$FRR_RUN/log\"; sleep 2\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	reloader := h.start([]string{"FRR_RUN=" + h.library}, "setpriv", "--bounding-set="+capabilities(t), "--inh-caps=-all", "python3", reloadScript, h.dir)
	h.waitFileContains("bin/log", "running")
	syscall.Kill(reloader.Process.Pid, syscall.SIGTERM)
	h.eventually(func() error {
		if syscall.Kill(reloader.Process.Pid, 0) == nil {
			return errors.New("reload.py is still running")
		}
		return nil
	})
}

// recorder is a fake vtysh with an empty configuration that records the commands that it is given.
const recorder = `#!/bin/sh
case "$*" in
*"client summary"*) echo "bgp 1" ;;
*" -f "*) for file; do :; done; cat "$file" > "$FRR_RUN/told.new" && mv "$FRR_RUN/told.new" "$FRR_RUN/told" ;;
esac
`

func TestTheReloaderStartsANewNeighbourAfterItsLastLine(t *testing.T) {
	t.Parallel()
	h, run, _ := startReloader(t, recorder)
	const wanted = `router bgp 64500
 neighbor 192.0.2.1 remote-as 64501
 neighbor 192.0.2.2 remote-as 64501
 neighbor 192.0.2.2 shutdown
 address-family ipv6 unicast
  neighbor 192.0.2.1 activate
`
	const want = `router bgp 64500
neighbor 192.0.2.1 remote-as 64501
neighbor 192.0.2.1 shutdown
neighbor 192.0.2.2 remote-as 64501
neighbor 192.0.2.2 shutdown
neighbor 192.0.2.2 shutdown
exit
router bgp 64500
address-family ipv6 unicast
neighbor 192.0.2.1 activate
exit
exit
router bgp 64500
no neighbor 192.0.2.1 shutdown
exit
`
	if err := os.WriteFile(filepath.Join(h.dir, "frr.conf"), []byte(wanted), 0o644); err != nil {
		t.Fatal(err)
	}
	h.eventually(func() error {
		advertised, err := os.ReadFile(filepath.Join(run, "told"))
		if err == nil && string(advertised) != want {
			err = fmt.Errorf("FRR is told:\n%s", advertised)
		}
		return err
	})
}
