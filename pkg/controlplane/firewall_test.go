package controlplane

import (
	"errors"
	"syscall"
	"testing"
)

// zone opens port 443 for an ingress, and the API server for the client alone.
const zone = `<zone><port port="443" protocol="tcp"/>
<rule family="ipv4"><source address="192.0.2.1"/><port port="6443" protocol="tcp"/><accept/></rule>
<rule family="ipv6"><source address="2001:db8::1"/><port port="6443" protocol="tcp"/><accept/></rule>
</zone>`

func TestFirewalldRefusesAtTheSharedAddressWhatItRefusesAtTheOwn(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	stranger := l.host("stranger", 2)
	a.StartFirewalld(zone, "2001:db8::1 tcp dport 6443")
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
		l.reportsNoProblem(a)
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
