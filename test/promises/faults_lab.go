package promises

// labFaults are the known faults that the stories of test/lab repeat.
var labFaults = []Fault{
	{
		Name: "clean-reboot",
		What: "Nobody marks the pods of a node that is drained and then shuts down cleanly. " +
			"A DaemonSet behind a Service of policy Cluster loses that node's share of requests until Kubernetes notices, after up to 50 s.",
		Story: "test/lab/installed TestEverydayEvents",
	},
	{
		Name: "switch-reboot",
		What: "After a switch was off, no address is answered for until 5 s after its ports are back. " +
			"Addresses then move there and back, which resets connections that had survived.",
		Story: "test/lab/installed TestEverydayEvents",
	},
	{
		Name: "dead-management-link",
		What: "A node that loses the link of Kubernetes keeps the addresses on its other link, and its pods are not marked. " +
			"Requests of policy Cluster fail until Kubernetes notices, after up to 50 s.",
		Story: "test/lab/installed TestDeadManagementLink",
	},
}
