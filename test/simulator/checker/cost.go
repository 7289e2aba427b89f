package checker

import "time"

// Cost returns how long the first client's requests to one address failed during a run, and how
// often the address moved. Unlike Check, it applies no exemptions.
func (r *Run) Cost(address int) (outage time.Duration, moves int) {
	begin := r.Faults[0].From
	for tick := int(begin / SampleInterval); tick < len(r.Samples); tick++ {
		p := place{Run: r, tick: tick, address: address}
		// A new client uses the answer to its ARP request, and an old client uses its cache.
		served := p.view().Answers.Meets(p.serving()) && p.view().Cached.Meets(p.serving())
		if !served {
			outage += SampleInterval
		}
	}
	for _, m := range r.Moves {
		if m.Address == address && m.At >= begin {
			moves++
		}
	}
	return outage, moves
}

// RouteCost returns how long some clients' requests to one address failed from the given time on, and
// how often its next hops changed. Unlike Check, it applies no exemptions.
func (r *Run) RouteCost(address int, from time.Duration) (outage time.Duration, changes int) {
	for tick := int(from/SampleInterval) + 1; tick < len(r.Samples); tick++ {
		p := place{Run: r, tick: tick, address: address}
		if hops := p.route().NextHops; hops == 0 || hops&^p.serving() != 0 {
			outage += SampleInterval
		}
		changes += p.route().Changes
	}
	return outage, changes
}
