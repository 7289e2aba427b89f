package promises

const (
	memoryConditions = "500 members, layer 2 mode, the nftables rules, either traffic policy, and an API server that streams lists. " +
		"CI does not measure it. The test imitates all members but one."
	memoryTest = "test/lab/scale TestMemoryAmongFiveHundredMembers"
)

// An announcer's peak memory use, in MiB.
var (
	Memory = Promise[int]{
		Claim: Claim{
			Says: "An announcer needs at most 64 MiB of memory for 500 Services.",
			Page: "docs/promises.md", Words: "64 MiB of memory for 500 Services",
			Conditions: memoryConditions, Tests: []string{memoryTest},
		},
		Figure: 64, Multiple: 1,
	}
	MemoryWithManyServices = Promise[int]{
		Claim: Claim{
			Says: "An announcer needs at most 160 MiB of memory for 5,000 Services.",
			Page: "docs/promises.md", Words: "160 MiB for 5,000",
			Conditions: memoryConditions, Tests: []string{memoryTest},
		},
		Figure: 160, Multiple: 1,
	}
)
