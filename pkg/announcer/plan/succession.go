package plan

import (
	"hash/crc64"
	"net/netip"
	"slices"
)

// A Digest is a hash of the set of addresses that a node announces. Members gossip their digests,
// so each can check whether the others have reached the same decision. Zero means that a member has
// not published a digest yet. The computation is part of the gossip wire format.
type Digest uint64

// noAddresses is the Digest of the empty set.
const noAddresses Digest = 1

// With returns the digest of d's set with address added. The order of additions does not matter.
func (d Digest) With(address netip.Addr) Digest {
	b := address.As16()
	sum := crc64.Checksum(b[:], crc64.MakeTable(crc64.ECMA))
	return d + Digest(sum*sum)<<1 // squared, because a CRC is linear; the digest stays odd
}

// DigestOf returns the Digest of the addresses in want, excluding addresses that are being handed
// over (Yield).
func DigestOf(want []Announcement) Digest {
	d := noAddresses
	for i := range want {
		if want[i].Action != Yield {
			d = d.With(want[i].Address)
		}
	}
	return d
}

// Succession is a new owner's progress in taking over an address, according to its gossiped Digest.
type Succession uint8

// The values of Succession.
const (
	Untold    Succession = iota // no digest: the node has just started
	Pending                     // the node announces a different set of addresses than expected
	TakenOver                   // the node announces exactly the expected addresses
)

// Dissenters returns the other live members that announce a different set of addresses than
// verdicts assign to them. This is normal for a moment after each move, and lasts longer if a node
// has outdated data.
func Dissenters(verdicts []Verdict, s Snapshot) []string {
	return dissenters(successions(verdicts, s.Members), s)
}

// dissenters returns the other live members whose entry in all is Pending, which means that they do
// not announce the expected addresses.
func dissenters(all map[string]Succession, s Snapshot) (names []string) {
	for i := range s.Members {
		m := &s.Members[i]
		isOtherLive := m.Name != s.Node && !m.Away
		if isOtherLive && all[m.Name] == Pending {
			names = append(names, m.Name)
		}
	}
	return names
}

// withAPI filters names in place, removing the members that report having no API server access.
func (s Snapshot) withAPI(names []string) []string {
	noAPI := MemberNames(s.Members, func(m *Member) bool { return m.NoAPI })
	return slices.DeleteFunc(names, func(name string) bool { return noAPI[name] })
}

// successions returns, by member name, whether the member's gossiped digest matches the addresses
// that verdicts assign to it (TakenOver) or not (Pending). Members without a digest are omitted.
func successions(verdicts []Verdict, members []Member) map[string]Succession {
	expected := expectedDigests(verdicts, members)
	out := map[string]Succession{}
	for i := range members {
		switch m := &members[i]; m.Claims {
		case 0:
			// The member has gossiped no digest, so it stays Untold.
		case expected[m.Name]:
			out[m.Name] = TakenOver
		default:
			out[m.Name] = Pending
		}
	}
	return out
}

// expectedDigests returns, by member name, the Digest of the addresses that the member should
// announce according to verdicts.
func expectedDigests(verdicts []Verdict, members []Member) map[string]Digest {
	expected := map[string]Digest{}
	for i := range members {
		expected[members[i].Name] = noAddresses
	}
	for i := range verdicts {
		node := verdicts[i].Answerer()
		expected[node] = expected[node].With(verdicts[i].Address)
	}
	return expected
}

// Overlooked returns each address that is the only one missing from its elected owner's gossiped
// digest. A Digest can reveal one missing address, but not several.
func Overlooked(verdicts []Verdict, members []Member) (addresses []netip.Addr) {
	expected := expectedDigests(verdicts, members)
	gossiped := map[string]Digest{}
	for i := range members {
		gossiped[members[i].Name] = members[i].Claims
	}
	for i := range verdicts {
		if v := &verdicts[i]; gossiped[v.Owner] != 0 && gossiped[v.Owner].With(v.Address) == expected[v.Owner] {
			addresses = append(addresses, v.Address)
		}
	}
	return addresses
}

// CouldServe reports whether node can still serve clients although it is not the owner, for example
// because it was only outranked or is draining. Traffic then keeps flowing until the new owner has
// taken over.
func (v *Verdict) CouldServe(node string) bool {
	switch v.whyNot(node) {
	case NotOwner, Settling, Stale, Draining, NodeDeleting, Tainted, ExcludeLabel, NotSelected, NextHop:
		return true
	case NotForwarding: // the probing peers may be wrong
		return true
	case DataPathDown: // kube-proxy's last rules stay in the kernel
		return true
	}
	return false
}
