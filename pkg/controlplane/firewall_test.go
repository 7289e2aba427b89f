package controlplane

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

// firewalld is where scripts/need unpacks Debian's package.
const firewalld = "/opt/firewalld"

// Port 443 is open for an ingress, and the API server for the client alone.
const zone = `<zone><port port="443" protocol="tcp"/>
<rule family="ipv4"><source address="192.0.2.1"/><port port="6443" protocol="tcp"/><accept/></rule>
<rule family="ipv6"><source address="2001:db8::1"/><port port="6443" protocol="tcp"/><accept/></rule>
</zone>`

const privateBus = `<busconfig><listen>%s</listen><auth>EXTERNAL</auth>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`

// startFirewalld runs firewalld in a machine's namespace, with a bus and a configuration of its own.
func (l *lan) startFirewalld(m *machine) {
	program := firewalld + "/usr/sbin/firewalld"
	wire.Need(l.t, "dbus-daemon", program)
	const bus = "unix:abstract=firewalld" // such names belong to the network namespace
	spawn(m.Host, exec.Command("dbus-daemon", "--nofork", "--config-file", l.file("bus.conf", fmt.Sprintf(privateBus, bus))))
	l.eventually(func() error {
		conn, err := dial(m.Host, "unix", "@firewalld")
		if err == nil {
			conn.Close()
		}
		return err
	})
	etc := filepath.Dir(filepath.Dir(l.file("zones/public.xml", zone)))
	m.Must(os.WriteFile(etc+"/firewalld.conf", []byte("DefaultZone=public\nFirewallBackend=nftables\n"), 0o600))
	cmd := exec.Command(program, "--nofork", "--nopid", "--log-target", "console", "--system-config", etc, "--default-config", firewalld+"/usr/lib/firewalld")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "DBUS_SYSTEM_BUS_ADDRESS="+bus), &m.log, &m.log
	spawn(m.Host, cmd)
	l.eventually(func() error {
		rules := sh(m.Host, "nft list ruleset")
		if !strings.Contains(rules, "2001:db8::1 tcp dport 6443") || strings.Contains(rules, "policy_drop") {
			return errors.New("firewalld has not loaded the zone")
		}
		return nil
	})
}

func TestFirewalldRefusesAtTheSharedAddressWhatItRefusesAtTheOwn(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	stranger := l.host("stranger", 2)
	l.startFirewalld(a)
	for _, c := range []struct {
		bind        string
		port, extra uint16
		refusal     bool // the stranger gets an error at once, and no timeout
	}{
		{"[::]:6443", 6443, 0, true},
		{"[::]:6443", 443, 0, true},
		{"[::]:6443", 443, 6443, false},
		{"192.0.2.11:6443", 6443, 0, true},
		{"192.0.2.11:6443", 443, 0, false},
	} {
		a.flags.Port, a.flags.ExtraPort = c.port, c.extra
		a.set(func(s *server) { s.bind = c.bind })
		l.boot()
		l.reaches(a.Host, a)
		l.content(a)
		targets := []string{"192.0.2.11:6443", hostPort(shared4, c.port), hostPort(shared6, c.port)}
		if c.extra != 0 {
			if name, err := get(l.client, "https://"+hostPort(shared4, c.extra)); name != a.Name {
				t.Errorf("%+v: the extra port leads to %q: %v", c, name, err)
			}
		}
		errs := make(chan error)
		for _, target := range targets {
			go func() { _, err := dial(stranger, "tcp", target); errs <- err }()
		}
		for range targets {
			if err := <-errs; err == nil || c.refusal && !errors.Is(err, syscall.EHOSTUNREACH) && !errors.Is(err, syscall.EACCES) {
				t.Errorf("%+v: the stranger gets %v", c, err)
			}
		}
		sh(a.Host, "nft -f "+l.file("saved", "flush ruleset\n"+sh(a.Host, "nft list ruleset")))
		l.reaches(l.client, a)
		a.stop()
		a.stopAPI()
	}
}
