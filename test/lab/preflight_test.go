package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each case breaks a prerequisite in its own mount namespace.
func TestNeedSaysWhyNoLabCanRun(t *testing.T) {
	Require(t)
	const (
		need     = " ../../scripts/need demo"
		lowLimit = "echo 8 >$DIR/limit; mount --bind $DIR/limit /proc/sys/fs/inotify/max_user_instances;"
		version2 = "mount -t tmpfs tmpfs /sys/fs/cgroup; (cd /sys/fs/cgroup; echo 1 >cgroup.procs; echo cpuset cpu pids >cgroup.controllers);"
		unit     = "\nmake unit needs none of this"
	)
	// fake replaces a program.
	fake := func(name, script string) string {
		return "printf '#!/bin/sh\\n%s\\n' '" + script + "' >$DIR/" + name + "; chmod +x $DIR/" + name + "; PATH=$DIR:$PATH;"
	}
	for _, c := range []struct{ name, script, want string }{
		{"a good machine", need, ""},
		{"sudo without Go", "ln -s $(which bash dirname) $DIR; SUDO_USER=user PATH=$DIR" + need, `run: sudo env "PATH=$PATH" make demo`},
		{"an old Go", fake("go", "exit 1") + need, "install Go 1.26"},
		{"macOS", fake("uname", "echo Darwin") + need, "needs Linux"},
		{"not root", fake("id", "echo 1000") + need, `needs root. Run: sudo env "PATH=$PATH" make demo` + unit},
		{"an old kernel", fake("uname", "[ $1 = -s ] && echo Linux || echo 5.10.0-33-amd64") + need, "Use Linux 5.13 or newer." + unit},
		{"no veth", fake("ip", "exit 2") + need, "no veth"},
		{"no IPv6", fake("ip", "[ $1 != address ]") + need, "IPv6 is switched off"},
		{"no nftables", fake("nft", "exit 1") + need, "lacks nftables"},
		{"no overlay", fake("mount", "exit 32") + need, "cannot put an overlay"},
		{"a foreign checkout", fake("git", "exit 128") + need, "safe.directory"},
		{"an unprivileged container", "setpriv --bounding-set -sys_admin" + need, "may not make namespaces"},
		{"a container's own cgroup", version2 + "touch /sys/fs/cgroup/cgroup.type;" + need, "container's own control group"},
		{"no memory controller", version2 + need, "Boot with cgroup_enable=memory." + unit},
		{"no cgroups", "mount -t tmpfs tmpfs /sys/fs/cgroup;" + need, "has no memory controller"},
		{"a low limit", lowLimit + need, "Run: sysctl -w fs.inotify.max_user_instances=128" + unit},
		{"a small /tmp", "mount -t tmpfs -o size=1G tmpfs /tmp; ../../scripts/preflight 1", "/tmp has 1 GiB free"},
		{"noexec", "mount -t tmpfs -o noexec tmpfs /tmp; ../../scripts/preflight 1", "remount,exec"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", c.script)
			cmd.Env = append(cmd.Environ(), "DIR="+t.TempDir())
			said, err := cmd.CombinedOutput()
			if good := c.want == ""; good != (err == nil) || !strings.Contains(string(said), c.want) {
				t.Errorf("it ends with %v, and should say %q:\n%s", err, c.want, said)
			}
		})
	}
}

// The PATH has only stubs, so every linter is missing, and nothing is installed.
func TestNeedWaitsForAnotherApt(t *testing.T) {
	const (
		locked = `{ echo "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt)" >&2; exit 100; }`
		once   = `[ -e "$0.$1" ] || { : >"$0.$1"; ` + locked + "; }"
	)
	for _, c := range []struct {
		name, apt, want string
		succeeds        bool
	}{
		{"update and install are each locked once", once, "waiting for another apt", true},
		{"the lock stays", `[ $1 = update ] || ` + locked, "Another apt is still running", false},
		{"another error", `[ $1 = update ] || { echo "E: no such package" >&2; exit 100; }`, "mypy\nE: no such package\nThis machine is not ready", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, script := range map[string]string{"apt-get": c.apt, "go": "", "sleep": "", "id": "echo 0", "dirname": `echo "${1%/*}"`} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), "bash", "../../scripts/need", "lint")
			cmd.Env = []string{"PATH=" + dir}
			out, err := cmd.CombinedOutput()
			if c.succeeds != (err == nil) || !strings.Contains(string(out), c.want) {
				t.Errorf("it ends with %v, and should print %q:\n%s", err, c.want, out)
			}
		})
	}
}
