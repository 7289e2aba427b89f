package promises

// otherFaults are the known faults that the lab's random faults and the tests of pkg meet.
var otherFaults = []Fault{
	{
		Name: "failover-without-api-server",
		What: "A node has lost the API server while another dies or stalls. It misses the new homes, so an address can be dark or have two MACs until its watch is back. 11 s were seen.",
	},
	{
		Name: "control-plane-families-split",
		What: "Control-plane machines that cannot gossip probe for each address separately. After the owner has gone, one may take the IPv4 address and another the IPv6 address. Both work.",
	},
	{
		Name: "idle-cpu",
		What: "An idle announcer of a big cluster needs 1.7 % of a core, where 1 % is promised. Only make soak can tell.",
	},
	{
		Name: "failover-among-fifty",
		What: "With 50 announcers that share two cores, failover misses the promised 0.3 s at the median and 0.5 s at p99 by a tenth of a second. Only make soak runs that many.",
	},
}
