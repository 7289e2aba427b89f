package owner

import "time"

// Succession detects that the active host has died and another host has taken the VIP. Connections
// to the dead host are then broken, but an idle connection does not notice.
type Succession struct {
	leaders map[string]formerLeader // other hosts that have led and not yet released the VIP
}

type formerLeader struct {
	term uint32
	led  time.Time // when the host was last seen without a successor
}

// Step reports, once per failover, that another host dropped out of the gossip while it had the VIP
// and has been replaced by a host with a higher term. led is when the dead host was last seen
// leading.
//
// A planned handover is not reported, because the old owner resets its connections itself. Nor does
// a host that is merely partitioned report a death, because it takes no higher term.
func (s *Succession) Step(now time.Time, self Machine, v View) (led time.Time, died bool) {
	top, before := max(self.Term, v.Term()), s.leaders
	s.leaders = map[string]formerLeader{}
	for _, m := range v.Others {
		f, known := before[m.Name]
		delete(before, m.Name)
		switch {
		case m.Term == 0 || m.Leaving:
		case m.Term == top && self.Term < top:
			s.leaders[m.Name] = formerLeader{m.Term, now}
		case known:
			s.leaders[m.Name] = f
		}
	}
	for name, f := range before { // hosts that are no longer members
		if top <= f.term {
			s.leaders[name] = f
			continue
		}
		died = true
		if f.led.After(led) {
			led = f.led
		}
	}
	return led, died
}
