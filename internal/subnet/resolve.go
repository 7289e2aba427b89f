package subnet

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Resolution is a configuration with the subnets of its pools.
type Resolution struct {
	Config   config.Config
	Accepted []byte  // Config as YAML, for the accepted ConfigMap
	States   []State // one per family of each pool with host parts, in pool order
}

// Restore rebuilds a Resolution from the accepted ConfigMap. c is the configuration loaded from
// accepted, and stored is the output of Stored. The subnets come from c, so if stored is corrupt,
// only the voters and verdicts are lost, and the next survey restores them.
func Restore(c config.Config, accepted []byte, stored string) Resolution {
	var known []State
	if json.Unmarshal([]byte(stored), &known) != nil {
		known = nil
	}
	states := indexOf(known)
	r := Resolution{Config: c, Accepted: accepted}
	for _, p := range c.Pools {
		for _, h := range p.HostParts {
			s := states.of(p.Name, h.Family)
			if s.Subnet != h.Subnet {
				s = State{Pool: p.Name, Family: h.Family}
			}
			s.Subnet, s.Former = h.Subnet, h.Former
			r.States = append(r.States, s)
		}
	}
	return r.withWaiting()
}

// Stored encodes r.States as JSON for the accepted ConfigMap. It returns "" if no pool has host
// parts.
func (r Resolution) Stored() string {
	if len(r.States) == 0 {
		return ""
	}
	text, err := json.Marshal(r.States)
	if err != nil {
		panic(err) // a State is always encodable
	}
	return string(text)
}

// Edit returns the Resolution for an edited configuration c, loaded from document, choosing its
// pools' subnets from survey. Each pool inherits the state of the pool with the same name in r. The
// error is a config.Errors if the subnets make the configuration invalid.
func (r Resolution) Edit(c config.Config, document []byte, survey Survey) (Resolution, error) {
	if !c.HasHostParts() {
		return Resolution{Config: c, Accepted: document}, nil
	}
	return resolve(document, decideAll(c, r.States, survey))
}

// Follow returns r updated for the subnets that the nodes report in survey, moving pools whose
// network was renumbered. A pool does not move to a subnet that would make the configuration
// invalid, and that does not block other pools.
func (r Resolution) Follow(survey Survey) Resolution {
	if r.Config.Origin == nil {
		return r
	}
	document := []byte(r.Config.Origin.Document)
	decided := decideAll(r.Config, r.States, survey)
	// Each call of resolve parses the whole configuration, so try to move all pools at once. Move
	// them one by one only to isolate an error.
	if !slices.EqualFunc(decided, r.States, func(a, b State) bool { return a.Subnet == b.Subnet }) {
		if moved, err := resolve(document, decided); err == nil {
			return moved
		}
	}
	r.States = slices.Clone(r.States)
	for i, next := range decided {
		before := r.States[i]
		r.States[i] = next
		if next.Subnet == before.Subnet {
			continue
		}
		moved, err := resolve(document, r.States)
		if err != nil {
			first, _, _ := strings.Cut(err.Error(), "\n")
			r.States[i] = before.with(Invalid, "the configuration has errors with subnet %s: %s", next.Subnet, first)
			continue
		}
		r = moved
	}
	return r.withWaiting()
}

func decideAll(c config.Config, before []State, survey Survey) []State {
	states := indexOf(before)
	var out []State
	for _, p := range c.Pools {
		for _, h := range p.HostParts {
			out = append(out, Decide(states.of(p.Name, h.Family), h.Selector, survey))
		}
	}
	return out
}

// index maps pool names to their states.
type index map[string][]State

func indexOf(states []State) index {
	out := index{}
	for _, s := range states {
		out[s.Pool] = append(out[s.Pool], s)
	}
	return out
}

// of returns the state for family f of the named pool, or an initial state if there is none.
func (i index) of(pool string, f config.Family) State {
	for _, s := range i[pool] {
		if s.Family == f {
			return s
		}
	}
	return State{Pool: pool, Family: f}
}

func resolve(document []byte, states []State) (Resolution, error) {
	subnets := []config.PoolSubnet{}
	for _, s := range states {
		if s.Subnet.IsValid() {
			subnets = append(subnets, config.PoolSubnet{Pool: s.Pool, Subnet: s.Subnet, Former: s.Former})
		}
	}
	c, accepted, err := config.Resolve(document, subnets)
	if err != nil {
		return Resolution{}, err
	}
	return Resolution{Config: c, Accepted: accepted, States: states}.withWaiting(), nil
}

// withWaiting returns r with HostParts.Waiting set in its Config, to explain why a pool is waiting
// for a subnet.
func (r Resolution) withWaiting() Resolution {
	states := indexOf(r.States)
	r.Config = r.Config.WithWaiting(func(pool string, f config.Family) string {
		if s := states.of(pool, f); s.IsWaiting() {
			return s.Message
		}
		return ""
	})
	return r
}
