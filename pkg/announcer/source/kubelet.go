package source

import "net/netip"

// Kubelet returns where the kubelet of a Node listens. It is invalid if that is not known.
func (w *World) Kubelet(node string) netip.AddrPort {
	peers, _ := w.Peers() // an error leaves it unknown
	return netip.AddrPortFrom(peers[node], 10250)
}
