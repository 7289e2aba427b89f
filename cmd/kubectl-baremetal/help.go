package main

const help = `See what ccm-baremetal and its announcers do, and take nodes out of service.

It is a plugin of kubectl: put it as kubectl-baremetal into a directory of your
PATH. It finds the cluster by the flags that kubectl has, and uses your rights.
Only drain, undrain, rebalance and cleanup --yes change anything. For completion,
link it into your PATH as kubectl_complete-baremetal too.
NO_COLOR=1 turns colour off.

Where to begin:
  Something does not work         kubectl baremetal status, then doctor
  One address or Service          kubectl baremetal explain web -n shop
  What happened last night        kubectl baremetal history
  How far a client gets           kubectl baremetal check web -n shop
  Before you reboot a node        kubectl baremetal drain NODE --dry-run

The plugin reads the announcers' debug pages, which listen only on the node's
loopback. It uses port-forward, so you need the right to create pods/portforward
in the namespace of the installation. If that does not work, --announcer-url
http://{address}:7958 reaches announcers directly. They must then run with
--debug-address 0.0.0.0:7958, which exposes the pages to the whole network.`

const examples = `  kubectl baremetal status
  kubectl baremetal doctor
  kubectl baremetal explain 192.0.2.100
  kubectl baremetal drain n1 --dry-run
  kubectl baremetal ui`

const statusHelp = `Show on one screen whether everything is served. It begins with what is wrong with
nodes or the configuration. Then come the leader, the announcers, the versions, drained
nodes, an uneven spread, address conflicts, the pools, and each Service that is not
served, with the reason. A Service without any pod is idle, not in trouble. It always
covers all namespaces.

You need the rights to list Services, Nodes, Namespaces, and to get ConfigMaps, the
Lease and the DaemonSet in the namespace of the installation. To show versions, the
state of nodes and the address of the control plane, it lists Pods and port-forwards
to them.

Exit code: 0, also if Services are in trouble; 1 if the cluster cannot be read.`

const statusExamples = `  kubectl baremetal status
  kubectl baremetal status -o json | jq -r '.trouble[].service'`

const poolsHelp = `Show how full the pools are, and which Services wait for an address, and why.

  SIZE     addresses of that family that can be allocated
  USED     those that Services have
  WAITING  Services that would get one if the pool had room for them

It reads the Services and the configuration in force, so it also works while no
controller runs.

Exit code: 0, or 1 if the cluster cannot be read.`

const poolsExamples = `  kubectl baremetal pools
  kubectl baremetal pools -o json | jq -r '.pools[] | select(.free < 5) | .name'`

const servicesHelp = `Show the Services of type LoadBalancer that are ours: their addresses, whether
they were allocated and are announced, by which node and link, or why not.

ALLOCATED and ANNOUNCED are the reasons of the conditions
ccm-baremetal.io/Allocated and ccm-baremetal.io/Announced, WHY is the message of
the first that is not True, else of the second. With -n only Services of that
namespace are shown, else all. -o wide adds the pools, and the time since the
last move or change of state. Load balancers that are not ours follow, with the reason.

Exit code: 0, or 1 if the cluster cannot be read.`

const servicesExamples = `  kubectl baremetal services -w
  kubectl baremetal services -n shop -o json`

const drainHelp = `Move all addresses away from a node, without loss, before it is rebooted or
repaired.

It sets the annotation ccm-baremetal.io/drain of the Node to true. The announcer
there informs the others, and answers for each address until it hears the new
owner's announcement. It asks routers to prefer other nodes, then withdraws its
routes. The command waits until the node announces nothing, except for addresses of
policy Local whose only pods are there: those move when the pods have. Any other
address that no other node can serve stays, and the drain fails. --dry-run lists both.

It does not evict Pods. kubectl drain does that, and moves no address unless
the configuration says drainOnCordon: true.
With manifests/datapath the node finishes its TCP connections: the command says
how many are left, and --wait-connections waits for them. Without it a move
resets them, because connection tracking is per node.

To undo: kubectl baremetal undrain NODE

You need the rights to get and patch Nodes, and port-forward to watch.

Exit code: 0 if the node is drained (or, with --dry-run or --wait=false, asked);
1 if it is not within --timeout, and the annotation stays.`

const drainExamples = `  # which addresses would move where?
  kubectl baremetal drain n1 --dry-run

  # do it, and reboot
  kubectl baremetal drain n1 && kubectl drain n1 --ignore-daemonsets && ssh n1 reboot
  kubectl uncordon n1
  kubectl baremetal undrain n1`

const undrainHelp = `Let a drained node announce again: it removes the annotation ccm-baremetal.io/drain
from the Node. Addresses that have found another home stay there until you run
kubectl baremetal rebalance. With placement: hash they move back by themselves.

Exit code: 0, or 1 if the Node cannot be changed.`

const doctorHelp = `Check for problems that keep addresses from being announced, or will. It changes
nothing. Run it before and after an installation, and when something is wrong.

Each check has a verdict: ok; warn, if it works but may not be intended; fail, if
something does not work; unknown, if it cannot be checked from here. An unknown
check says how to find out.

  installation        only where we are not installed: then without what follows from it
  nodes               only where one is in trouble: since when, and where its addresses are
  controller          does one lead
  announcers          are all ready; if none is, do some announce all the same
  configuration       is what was written in force
  exclude-label       which Nodes carry it, also with an empty value
  gossip              do all announcers see each other
  machines            who stands in for whom, who answers no echo requests
  dead-nodes          which machines are dead; would their pods leave Services
  same-configuration  do all act on the configuration in force
  kube-proxy          IPVS without strictARP answers for every address
  ports               Pods on the host's network that have our ports
  rights              what our accounts may not do, and need
  other-products      MetalLB, kube-vip, PureLB, OpenELB, Cilium, k3s servicelb
  clocks              of Nodes, by their heartbeats
  rp_filter, mtu      of the links, as announcers see them
  clients             what check finds for a sample of addresses
  replies             only where they leave by another link than requests come in
  stand-ins           only during and after a long one: what it does with EVPN
  subnets             layer 2 pools with addresses in no node's subnet
  bgp                 sessions with routers that are down, and why
  hold-time           BGP peers with a long hold time and no BFD
  conflicts           addresses that another machine claims too
  versions            do all run the same
  drained, spread     is an undrain or a rebalance due
  session-affinity    Services with ClientIP affinity that are advertised by BGP
  datapath            where the nftables table is used or needed: does it work
  metal3              where it is the source of Nodes: can the controller read the hosts
  control-plane       where static pods keep its address: who owns it, can a Service get it

You need the rights to list Nodes, Pods, Services and Leases, to get ConfigMaps and
the DaemonSet, to create SubjectAccessReviews, and port-forward to the announcers.
A check for which a right is missing is unknown.

With -o json: {"verdict": "warn", "checks": [{"name": "gossip", "verdict": "ok",
"seen": "3 announcers see each other", "do": ""}]}

Exit code: 0; 1 if a check failed or the API server cannot be reached.`

const doctorExamples = `  kubectl baremetal doctor
  kubectl baremetal doctor -o json | jq -r '.checks[] | select(.verdict == "fail")'`

const dumpHelp = `Write one archive for a bug report: the diagnosis of doctor, the history, the debug
pages of all announcers, Services of type LoadBalancer, Nodes, EndpointSlices, our objects,
events, and the last lines of our logs.

It reads only the names of Secrets, never their values. Everywhere else it masks
values after names such as password, token or api_key, credentials in URLs, PEM
blocks, and kubectl's last applied configuration.
errors.txt lists what could not be read, with the cause. Names and
addresses are in it: read it before you send it.

Exit code: 0, also if parts could not be read; 1 if there is no archive, as after
Ctrl-C.`

const dumpExamples = `  kubectl baremetal dump
  kubectl baremetal dump -f - | tar tzf -`

const uiHelp = `Serve a read-only status page on this machine. It begins with what is wrong. Then
come the last day with a lane for each node, Nodes, pools, announcers, BGP sessions
and all Services.

The page refreshes every 10 seconds, from the API server and a few announcers
(by port-forward), with your rights. It listens on a loopback address only: anyone who
can log in to this machine can see it. It needs no script, and loads nothing from
anywhere. End it with Ctrl-C.

Exit code: 0 when it is ended, 1 if it cannot listen.`

const uiExamples = `  kubectl baremetal ui
  kubectl baremetal ui --once > status.html`
