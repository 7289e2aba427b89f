// Package lab runs a real Kubernetes cluster on one machine, in network namespaces.
//
// Each node behaves like a separate machine: its kubelet and containerd have their own processes,
// mounts, /var and cgroups. If containerd or Docker is already installed, the lab uses only the
// binary, never the running daemon. The control plane and the kube-proxies are plain processes.
//
//	                 sw: the switch, a bridge
//	┌─────────┬─────────┬───┴─────┬─────────┬─────────┐
//	cp        r1        c1        n1        n2   ...  nN     one namespace each,
//	.5        .1        .200      .11       .12              with interface eth0
//	etcd      (router)  (client)  kubelet, containerd, kube-proxy
//	apiserver                     pods 10.244.1.0/24, fd00:244:0:1::/64
//	controller-manager, scheduler
//
// All hosts share one LAN, 198.51.100.0/24 and 2001:db8:51::/64, and have the same host number in
// both families. r1 is the default gateway. Addresses .100 to .199 are free for pools, and Watch
// sends its ARP and NDP requests from .201 to .254. With Options.SecondLink, each host also has
// eth1 in a second LAN on the same switch, 192.0.2.0/24 and 2001:db8:2::/64.
//
// With Options.Cilium, the real Cilium connects the pods, in 10.0.1.0/24, fd00::100/120 and so on.
// With Options.Calico, the real Calico does, in blocks of its own choice within the usual networks.
//
// Outside its namespaces, a lab has only a directory under StateDir and a cgroup per node. Down
// removes them and kills all processes, even if the program that called Up has died. Up first
// cleans up after any dead labs. With cgroup v2, a lab enables missing controllers in the root
// group, and the last lab to stop disables them again.
package lab
