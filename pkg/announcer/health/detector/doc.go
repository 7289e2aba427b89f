// Package detector is the failure detector. It decides which nodes count as members, and defines
// the wire format of all messages between members.
//
// The package is pure. Package gossip passes each Event (from memberlist, a ping round or a timer)
// to Detector.Step, and carries out the Effects. The election reads the View. Read states.go first,
// then the tables in transitions.go. README.md shows the same tables in prose, and lists the files.
//
// Gossip monitors each member's announcer process, and pings monitor its host. If both agree, or
// the host has never answered a ping, gossip decides. Otherwise:
//
//	announcer  host      the member
//	down       replies   is held: it keeps its IPs, and another node stands in (proxy ARP)
//	alive      no reply  is absent at once, unless its announcer answers a gossip ping
//
// # Terms
//
//   - A ping is an ICMP echo request, which the kernel answers. Identifiers call it an echo. A
//     gossip ping is a memberlist message, which the announcer answers.
//   - An instance is one run of an announcer, with a random ID. It raises its incarnation number
//     when it receives a death notice: a message that it was declared dead.
//   - A hold lets a node keep its IPs while its announcer is down. A release ends the hold.
//   - A watcher of a host pings it in every round. Each host has three watchers.
//   - A push/pull is memberlist's exchange of the full state between two members.
//   - A member vouches for a host by listing the host's hold in a push/pull.
//   - A good-bye is the direct message that an announcer sends when it stops cleanly.
package detector
