package promises

// labFaults are the known faults that the stories of test/lab repeat.
var labFaults = []Fault{
	{
		Name: "switch-reboot",
		What: "After a switch was off, no address is answered for until 5 s after its ports are back. " +
			"Addresses then move there and back, which resets connections that had survived.",
		Story: "test/lab/installed TestEverydayEvents",
	},
}
