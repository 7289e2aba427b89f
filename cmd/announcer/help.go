package main

const help = `announcer runs on every node that may receive the traffic for Services of type
LoadBalancer. For each address in the status of such a Service, exactly one
node responds to ARP (or NDP for IPv6). If that node fails, another node takes
over within half a second. All announcers compute the same owner from the
address and the live nodes, which they learn by gossip. With BGP there is no
election: every node that can serve an address advertises it to bgp.peers.

What it needs:
  - the Linux capability NET_RAW, and the network namespace of the host
  - TCP and UDP port 7956 between the nodes (membership.port), for the gossip
  - ICMP echo between the nodes, so that a restart moves no address
  - with routers in bgp.peers: TCP port 179 of each, and permission to get the
    Secrets with their passwords; with bgp.backend: frr-k8s instead the RBAC
    of the Helm value bgp.frrK8s.enabled, or of manifests/bgp-frr-k8s
  - from the API server: list and watch Services, EndpointSlices and Nodes;
    list and watch the ConfigMap ccm-baremetal-accepted and the Secret
    ccm-baremetal-gossip; get the Namespace kube-system; create and patch
    Events; patch the status of Services
  - a configuration that ccm-baremetal has accepted, or --cloud-config FILE

What it never does:
  - choose an address: it announces only the IPs in a Service's status that
    ccm-baremetal has confirmed in the condition ccm-baremetal.io/Allocated
  - configure an address on an interface, or announce an address of a Node or
    of the API server
  - stop announcing because the API server, etcd or ccm-baremetal is down
  - write anything but Events, the condition ccm-baremetal.io/Announced of
    Services, the file --record on the host, with bgp.backend: frr the files in
    --frr-dir, and with frr-k8s the FRRConfiguration of its node

--observe-only is a dry run: it elects owners among the dry-run announcers, but
announces and writes nothing. Until ccm-baremetal has seen a Service, the pool
addresses in the Service's status count as confirmed.

If a prerequisite is missing at startup, the announcer waits: /healthz succeeds,
and /readyz shows what is missing. After SIGTERM the node keeps its addresses,
and other nodes stand in by proxy ARP. If they cannot, as for a cordoned Node,
the announcer hands the addresses over within two seconds. It also closes its
BGP sessions, which takes bgp.leavePause. A second signal stops it immediately.

On port 7957: /healthz (liveness), /readyz (readiness, with the reason for a
failure), /metrics (announcer_*; outside loopback only by https, with a bearer
token that may get /metrics). On 127.0.0.1:7958: /debug/plan (all decisions
and their inputs; ?format=text for plain text), /debug/history (the journal),
/debug/pprof. Add ?scope=node to limit the plan or the history to this node.`

const examples = `  # as the container of a DaemonSet with hostNetwork, NODE_NAME from spec.nodeName
  announcer

  # on a host, outside of a cluster, with a configuration of its own
  announcer --node-name n1 --kubeconfig admin.conf --cloud-config config.yaml

  # which node announces an address or a Service, and why
  announcer explain 192.0.2.10
  announcer explain shop/web -o json

  # which addresses would move if node n1 drained
  announcer simulate --drain n1

  # an address for the API servers, before there is a cluster
  announcer control-plane --help

  # which announcers this one sees
  announcer members

  # its BGP sessions, and the routes that it advertises
  announcer bgp`
