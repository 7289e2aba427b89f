package query

import "strings"

// In these help texts, ASKED stands for the source of the data, and PROGRAM for the program's name.

// expand replaces the placeholders ASKED and PROGRAM in a help text.
func (o Options) expand(text string) string {
	return strings.NewReplacer("ASKED", o.Asked, "PROGRAM", o.Program).Replace(text)
}

const explainHelp = `Explain who announces an address, and why.

It asks ASKED.
All announcers with the same view give the same answer, except for what they say
of themselves. For each address it shows the Services and their endpoints, the owner
and its interfaces, the advertisements, and the candidates in order. A candidate that
is settling, stale or draining, or whose interface is down, is marked. Every other
node is listed with the first reason that rules it out. With BGP it also shows the
peers to which each node advertises the address, or why it does not. With the
nftables table, the plugin shows the traffic that has arrived from clients. The last
line is the last move and its cause.

Exit code: 0, or 1 if the Service or address is not known.`

const explainExamples = `  PROGRAM explain 192.0.2.10
  PROGRAM explain shop/web -o json

  # a page that somebody has sent
  PROGRAM explain shop/web --file plan.json`

const membersHelp = `List the live announcers as one of them sees them by gossip, the state that each
reports, and the Nodes without an announcer.

It asks ASKED.

A member is active; or passive, draining, settling or stale, or says why it is
unfit. A star marks the announcer that was asked.

  OWNS        how many addresses it announces by layer 2
  RULES       the version of its election rules; it differs only during an upgrade
  CONFIG      the hash of the configuration that it uses
  INTERFACES  its network interfaces

"away": its announcer is not running, its machine is up, and others stand in for it.
"no echo": its machine answers no echo requests, so no node can stand in.

Exit code: 0, or 1 if the announcer cannot be asked.`

const membersExamples = `  PROGRAM members
  PROGRAM members -o json | jq -r '.missing[]'`

const simulateHelp = `Show which addresses would move where if nodes drained, if machines died, or if
another configuration were accepted.

It asks ASKED.
It changes nothing: it decides once from what the announcer knows, and once more
with all given changes applied. With BGP it also shows which nodes would stop or
start advertising an address. Addresses stay with their Services; ccm-baremetal
check-config shows what another configuration would allocate.

With --trace it replays a file of restarts and stalls of announcers and of outages
of machines. It says how often addresses move by membership.standIn and
membership.settle, and how often they would without them:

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

It asks ASKED.

A session is Established, or Idle, Connecting or Opening with the reason why it
does not come up, or Leaving or Left because the node serves nothing.

Exit code: 0, or 1 if the announcer cannot be asked.`

const bgpExamples = `  PROGRAM bgp
  PROGRAM bgp tor-a
  PROGRAM bgp -o json | jq '.sessions[] | {peer, state, why}'`
