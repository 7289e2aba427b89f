package query

import "strings"

// In these help texts, SOURCE stands for the source of the data, and PROGRAM for the program's name.

// expand replaces the placeholders SOURCE and PROGRAM in a help text.
func (o Options) expand(text string) string {
	return strings.NewReplacer("SOURCE", o.Source, "PROGRAM", o.Program).Replace(text)
}

const explainHelp = `Explain which node announces an IP, and why.

It reads from SOURCE.
For each IP it shows the Services and their endpoints, the owner and its interfaces, the
advertisements, and the candidate nodes, best first. A candidate is marked if it is
settling (in hold-down), stale or draining, or if its interface is down. Every other
node is listed with the first reason that rules it out. With BGP it also shows the
peers to which each node advertises the IP, or why it does not. The plugin adds each
Service's ports and source ranges and, with the nftables rules, the traffic received
from clients. Traffic from the cluster's own nodes and pods is not counted. The last
line is the latest move and its cause.

Announcers with the same view of the cluster give the same result, except for the
details about their own node.

If you may not query the announcers, the plugin's error has what the Service's namespace
shows: its conditions, the nodes of its ready pods, and any problems found there.

Exit code: 0, or 1 if the Service or address is not known, or no announcer can be queried.`

const explainExamples = `  PROGRAM explain 192.0.2.10
  PROGRAM explain shop/web -o json

  # from a saved /debug/plan page
  PROGRAM explain shop/web --file plan.json`

const membersHelp = `List the running announcers with their states, and the Nodes without an announcer,
according to one announcer's gossip.

It reads from SOURCE.

STATE is active, passive, draining, settling (in hold-down) or stale, or the reason why
the node is unfit. A star marks the queried announcer.

  OWNS        how many addresses it announces by layer 2
  RULES       the version of its election rules; it differs only during an upgrade
  CONFIG      the hash of the configuration that it uses
  INTERFACES  its network interfaces

"away": the node is up but its announcer is down, so stand-ins do proxy ARP for it.
"booted": the node has just booted or is new. For membership.settle, it leaves its BGP
routes to healthy nodes, because its pod network may not be up yet.
"no ping": the node does not respond to pings, so it cannot get a stand-in.

Exit code: 0, or 1 if the announcer is unreachable.`

const membersExamples = `  PROGRAM members
  PROGRAM members -o json | jq -r '.missing[]'`

const simulateHelp = `Show which IPs would move, and where to, if nodes were drained or failed, or if the
configuration changed.

It reads from SOURCE.
It changes nothing: it runs the election on the announcer's current state, and again
with all given changes applied. With BGP it also shows which nodes would stop or
start advertising an IP. Services keep their IPs in the simulation; to see how a
configuration would change allocations, use check-config --cluster.

With --trace it replays a file of announcer restarts, announcer stalls and node outages.
It shows how often IPs move with the configured membership.standIn and
membership.settle, and how often they would move without them. Each line is:

  TIME NODE restart|stall|outage DURATION   # 1h5m n1 restart 4s

It assumes that every announcer runs from the start, and can announce every
address that has an owner now.

Exit code: 0, also if addresses would move; 1 if a node is not known or the
configuration is wrong.`

const simulateExamples = `  PROGRAM simulate --drain n1
  PROGRAM simulate --lose n1 --lose n2 -o json
  PROGRAM simulate --config new.yaml
  PROGRAM simulate --drain n1 --file plan.json
  PROGRAM simulate --trace night.txt --file plan.json`

const bgpOverviewHelp = `Without --node and --file, show a table of the BGP sessions of all nodes, with the
state, the age and the number of routes of each. With -o json, that table is in
"overview", and "node" and "sessions" have the details of one node.

`

const bgpHelp = `Show the BGP sessions of one announcer and the routes advertised on each: every
prefix with its communities, its Services and the advertisements that select them.

It reads from SOURCE.

A session's state is Established if it is up. Idle, Connecting and Opening come with the
reason why it is down. Leaving and Left mean that the node serves no traffic.

Exit code: 0, or 1 if the announcer is unreachable.`

const bgpExamples = `  PROGRAM bgp
  PROGRAM bgp tor-a
  PROGRAM bgp -o json | jq '.sessions[] | {peer, state, why}'`
