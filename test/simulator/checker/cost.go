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
