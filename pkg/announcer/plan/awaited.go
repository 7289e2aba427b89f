package plan

import "slices"

// Awaits reports whether node is in s.Awaited, that is, this announcer has just started and is
// still waiting for that node's announcer.
func (s Snapshot) Awaits(node string) bool {
	return slices.ContainsFunc(s.Awaited, func(m Member) bool { return m.Name == node })
}

// presumedMembers returns the nodes in s.Awaited for which an interface is known, marked as Away.
// The election treats them as members whose announcer is down, so they keep their addresses.
func (s Snapshot) presumedMembers() []Member {
	var out []Member
	// While all active announcers are settling, a presumed member must count as settling too.
	// Otherwise it would outrank them, and win addresses that it never had.
	anySettled := slices.ContainsFunc(s.Members, func(m Member) bool { return !m.Passive && !m.Settling })
	for _, m := range s.Awaited {
		if len(m.Links) > 0 {
			m.Away = true
			m.Settling = !anySettled
			out = append(out, m)
		}
	}
	return out
}
