package plan

// Minority tells whether this node sees half of the announcers or fewer. It sees
// the members, away or not. It misses those that have departed without having
// said so, while their Node is Ready. An announcer that has never met another
// misses one on every Ready Node that could have one. Half is too few, because the
// other half thinks the same.
func (s Snapshot) Minority() bool {
	seen := len(s.Members)
	missing := s.missing()
	return missing > 0 && seen <= missing
}

// unsure tells whether most announcers may decide otherwise than this one: it is
// in a minority, or half of the members are away without having said so.
func (s Snapshot) unsure() bool {
	unheard := 0
	for i := range s.Members {
		if s.Members[i].Away && !s.Members[i].Stopped {
			unheard++
		}
	}
	return unheard > 0 && 2*unheard >= len(s.Members) || s.Minority()
}

// missing counts the announcers that may well live unseen.
func (s Snapshot) missing() int {
	away := map[string]bool{}
	for i := range s.Departed {
		if !s.Departed[i].Draining && !s.Departed[i].Stopped {
			away[s.Departed[i].Name] = true
		}
	}
	alone := len(s.Members) <= 1 && len(s.Departed) == 0
	missing := 0
	for i := range s.Nodes {
		n := &s.Nodes[i]
		could := away[n.Name] || alone && n.Name != s.Node && n.Labels[osLabel] != "windows"
		if could && n.Ready {
			missing++
		}
	}
	return missing
}
