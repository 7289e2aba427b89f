package promises

// known is the list of known faults.
var known = []Fault{
	{
		Name: "idle-cpu",
		What: "An idle announcer of a big cluster needs 1.7 % of a core, where 1 % is promised. Only make soak can tell.",
	},
	{
		Name: "failover-among-fifty",
		What: "With 50 announcers that share two cores, failover misses the promised 0.3 s at the median and 0.5 s at p99 by a tenth of a second. Only make soak runs that many.",
	},
}
