package e2e

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// groups are tests that may run at the same time, each group in a lab of its own.
// CCM_E2E_GROUP names the one to run; without it all tests run in one lab. Who is
// in no group is in takeovers.
//
// Those of ownership and takeovers judge times of a second, and want nobody beside
// them who needs much of a processor. The others do not mind a busy machine.
var groups = map[string][]string{
	"allocation": {
		"TestServiceGetsAnAddressAndIsReachedThroughIt",
		"TestDoubledPoolNameKeepsTheLastGoodDocument",
		"TestRequestedAddressIsTakenAndKept",
		"TestPoolAnnotationOfARunningServiceIsHonoured",
		"TestPoolGrownAtTheLowEndMovesNobody",
		"TestTwoNamespacesNeverGetTheSameAddress",
		"TestAddressesOutsideThePoolsAreNeverGivenNorAnnounced",
		"TestRestartGivesTheWaitingServiceNobodysAddress",
		"TestFamiliesFollowTheSpec",
		"TestTypeChangedAwayAndBack",
		"TestCleanupAfterAnUninstall",
		"TestNamespaceIsDeletedWhetherACCMRunsOrNot",
		"TestEditsRightAfterCreationLoseNoAddress",
		"TestNodePortsAreNotNeeded",
		"TestProtocolsCountForSharing",
		"TestServicesThatShareAreServedWhileTheyAreEdited",
		"TestEditedServicePartsUnderANewLeader",
		"TestRouterInAPoolKeepsItsAddress",
		"TestClassDecidesWhoseAServiceIs",
		"TestOtherKindsOfServicesAreLeftAlone",
		"TestAddressOfAnotherControllerIsLeftAlone",
		"TestAPIServersServiceAsALoadBalancer",
		"TestStaleIsToldAndEnds",
		"TestNoiseCausesNeitherEventsNorWrites",
		"TestAddressOfAFormerProductIsAdopted",
		"TestAllocationsAndCheckConfigWorkWithoutACCM",
		"TestFightOverAStatusIsPacedAndTold",
		"TestExpiredWarningComesBackAfterARestart",
		"TestFrozenLeaderCannotGiveAnAddressTwice",
		"TestNodeThatTakesOneOfThreeAddressesSilencesOnlyThat",
		"TestRefusedMassChangeStaysRefusedOverRestartsAndLeaders",
	},
	"storms": { // which need much of a processor
		"TestTwoHundredServicesAtOnce",
		"TestStormOfServices",
		"TestStormOfNodes",
		"TestBusyMachineMovesNoAddress",
	},
	"nodes": { // and whoever does without an API server
		"TestSlowListAtStartGivesNoAddressInUse",
		"TestLeaderThatLosesItsLeaseGivesNothingTwice",
		"TestAddressAnswersAfterEverythingWasOff",
		"TestGossipKeyIsMadeOnceWhenTheAPIServerComes",
		"TestMachinesOfMetal3",
		"TestNodeIsInitialized",
		"TestSecondStackIsAddedLater",
		"TestHostsInTheSameCluster",
		"TestBrokenWatchesMissNoDeletion",
		"TestBalancersOnly",
		"TestExternalIsForTheKubelet",
		"TestNodeWithoutTheTaintIsBroughtUnderManagement",
		"TestNodesOnly",
		"TestServicesSayThatNoAnnouncerIsLeft",
	},
	"routes": { // and what the product says of itself
		"TestAnnouncedConditionTellsTheTruth",
		"TestAnnouncerCannotWriteServices",
		"TestAnnouncersAccountCanChangeOneConditionOnly",
		"TestClusterPolicyNeedsNoEndpointOnTheNode",
		"TestNodeAddressIsNeverAnnounced",
		"TestForeignStationIsNamed",
		"TestKilledAnnouncerLeavesNothingOnTheNode",
		"TestMetricsAreServed",
		"TestOnlyThePodsOfADeadMachineAreMarked",
		"TestPlugin",
		"TestPoolThatOthersAnnounce",
		"TestReportsFollowTheBGPSessions",
		"TestPolicyConfinesTheRightToMarkPods",
		"TestPolicyLetsAControllerEvictOnlyItself",
		"TestReportsAgreeWithTheClient",
		"TestServiceByARunningFRRK8s",
		"TestServiceByFRRK8s",
		"TestSimulatedDrainIsWhatThenHappens",
		"TestTwoSubnetsWithARouterBetween",
	},
	"ownership": {
		"TestOwnerCutFromTheSwitchIsReplaced",
		"TestOwnership",
		"TestServiceByFRR",
	},
	"machines": {
		"TestAddressesAreNotLeftDark",
		"TestAddressesMoveOnlyForACause",
		"TestAddressesStayWithTheirMachines",
		"TestDetectionForVirtualMachines",
		"TestRequestsOnUnusualNetworks",
	},
	"chaos":   {"TestRandomFaults"},
	takeovers: nil,
}

const takeovers = "takeovers"

// inEachGroup are the tests that judge what others have done in the same lab.
var inEachGroup = []string{"TestRightsAreExactlyThoseThatAreUsed"}

// group is the one to run, empty for all tests.
var group = os.Getenv("CCM_E2E_GROUP")

// choose makes the testing package run the group only.
func choose() error {
	flag.Parse()
	if group == "" {
		return nil
	}
	if group != takeovers {
		return flag.Set("test.run", exactly(append(inEachGroup, groups[group]...)))
	}
	var others []string
	for _, tests := range groups {
		others = append(others, tests...)
	}
	return flag.Set("test.skip", exactly(others))
}

// exactly matches these tests and no others.
func exactly(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }

// TestGroups wants every test that a group names to exist, and in one group only:
// a test that is renamed would no longer run.
func TestGroups(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	must(t, err)
	var all []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllStringSubmatch(string(text), -1) {
			all = append(all, match[1])
		}
	}
	seen := map[string]string{}
	for name, tests := range groups {
		for _, test := range tests {
			if !slices.Contains(all, test) {
				t.Errorf("group %s names %s, which does not exist", name, test)
			}
			if other, ok := seen[test]; ok {
				t.Errorf("%s is in %s and in %s", test, name, other)
			}
			seen[test] = name
		}
	}
}
