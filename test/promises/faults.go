package promises

// known is the list of known faults.
var known = []Fault{
	{
		Name: "idle-cpu",
		What: "An idle announcer of a big cluster needs 1.6 % of a core, where 1 % is promised. Only make soak can tell.",
	},
}
