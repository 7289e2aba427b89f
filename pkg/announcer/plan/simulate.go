package plan

import "slices"

// Lose returns a copy of s that simulates the death of node's announcer, with the Node object still
// present. It returns s unchanged if node is not a member.
func Lose(s Snapshot, node string) Snapshot {
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return s
	}
	s.Departed = append(slices.Clip(s.Departed), s.Members[i])
	s.Members = slices.Delete(slices.Clone(s.Members), i, i+1)
	return s
}

// Drain returns a copy of s in which node's announcer is draining. It returns s unchanged if node
// is not a member.
func Drain(s Snapshot, node string) Snapshot {
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return s
	}
	s.Members = slices.Clone(s.Members)
	s.Members[i].Draining = true
	return s
}
