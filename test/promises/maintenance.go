package promises

// RepeatedSYNs is counted in 1,000 new connections.
var RepeatedSYNs = Promise[float64]{
	Claim: Claim{
		Says: "During a configuration edit, a rollout of the announcers, a drain or a reboot, at most 3 in 1,000 new connections repeat their SYN.",
		Page: "docs/operations.md", Words: "at most 3 in 1,000",
		Conditions: "200 new connections a second to one pod, which closes first. With BGP, the routers keep the routes in a rollout. CI does not measure it.",
		Tests:      []string{"test/lab/installed TestMaintenanceUnderTraffic"},
	},
	Figure: 3, Multiple: 1,
}
