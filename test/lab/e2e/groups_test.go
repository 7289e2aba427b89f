package e2e

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// A group is a set of tests that share one lab.
type group struct {
	ci   []string // make check runs these
	slow []string // the release check and the soak add these, which are slow or repeat a quicker test

	withRules bool // the announcers install the nftables rules, as they do by default
}

// groups run side by side. CCM_E2E_GROUP names the one to run; without it all tests run in one lab.
var groups = map[string]group{
	"ownership": { // who answers for an address during faults and a migration
		ci: []string{
			"TestAPIServerDownChangesNothing",
			"TestGossipAloneMakesNoTwoOwners",
			"TestKeyIsReplacedWithoutRestart",
			"TestOwnerCutFromTheSwitchIsReplaced",
			"TestOwnership",
			"TestPartitionHealsToOneOwner",
			"TestRestartWithoutAPIServerStaysPassive",
			"TestServiceByFRR",
			"TestSharedAddressIsAnnouncedWhilePodsComeAndGo",
			"TestTakeOverFromMetalLB",
		},
		slow: []string{
			"TestDrainAnnotationLosesNoAnswer",
			"TestHardFailureOfTheOwner",
			"TestLocalServiceRegainsItsAddressFromACopy",
			"TestOldOwnerStops",
			"TestOwnerAnnouncesAgainAfterAPartition",
			"TestQuorumOnKubeadmNodes",
			"TestRequestsAreAnsweredForEver",
			"TestSIGTERMOfTheOwnerLosesNoRequest",
			"TestTakeOverRoutesFromMetalLB",
			"TestThreeAddressesFailSeparately",
		},
	},
	"machines": { // addresses stay on live nodes, and leave dead nodes
		withRules: true,
		ci: []string{
			"TestAddressAnswersAfterEverythingWasOff",
			"TestAddressesDoNotStayUnreachable",
			"TestAddressesStayWithTheirMachines",
			"TestGossipKeyIsMadeOnceWhenTheAPIServerComes",
			"TestOwnerThatDoesNotForward",
			"TestRandomFaults",
			"TestReconfiguredLinkKeepsItsConnections",
		},
		slow: []string{
			"TestAddressesMoveOnlyForACause",
			"TestBusyMachineMovesNoAddress",
			"TestDetectionForVirtualMachines",
			"TestHealthyOwnerKeepsItsConnections",
			"TestNetworkdReconfiguresALinkAndItsConnectionsLive",
			"TestNewOwnerThatDoesNotForward",
			"TestOwnerThatDoesNotForwardBesideThePreviousRelease",
			"TestOwnerWhoseKubeProxyEnds",
			"TestProgramsRecoverFromARestoreOfEtcd",
			"TestRequestsOnUnusualNetworks",
			"TestServicesSayThatNoAnnouncerIsLeft",
			"TestStatusNamesCausesOnANode",
		},
	},
	"allocation": { // addresses, the configuration, and Nodes
		ci: []string{
			"TestAPIServersServiceAsALoadBalancer",
			"TestAddressOfAFormerProductIsAdopted",
			"TestAddressesOutsideThePoolsAreNeverGivenNorAnnounced",
			"TestAllocationsAndCheckConfigWorkWithoutACCM",
			"TestBalancersOnly",
			"TestCleanupAfterAnUninstall",
			"TestControllerChoosesNoIPOfTheClusterItself",
			"TestDoubledPoolNameKeepsTheLastGoodDocument",
			"TestExpiredWarningComesBackAfterARestart",
			"TestExternalIsForTheKubelet",
			"TestFamiliesFollowTheSpec",
			"TestFrozenLeaderCannotGiveAnAddressTwice",
			"TestHostsInTheSameCluster",
			"TestMachinesOfMetal3",
			"TestNodeIsInitialized",
			"TestNodeThatTakesOneOfThreeAddressesSilencesOnlyThat",
			"TestNodesOnly",
			"TestNoiseCausesNeitherEventsNorWrites",
			"TestPoolAnnotationOfARunningServiceIsHonoured",
			"TestPoolGrownAtTheLowEndMovesNobody",
			"TestRefusalForALeftOverIPEndsWithItsCause",
			"TestRefusedMassChangeStaysRefusedOverRestartsAndLeaders",
			"TestRequestedAddressIsTakenAndKept",
			"TestRestartGivesTheWaitingServiceNobodysAddress",
			"TestRestoredServiceTakesNoIPOfALiveOne",
			"TestRouterInAPoolKeepsItsAddress",
			"TestSecondCloudControllerDoesNotFightWithOurs",
			"TestSecondStackIsAddedLater",
			"TestServiceGetsAnAddressAndIsReachedThroughIt",
			"TestServiceWaitsForTheOnlyIPOfItsPool",
			"TestServicesThatShareAreServedWhileTheyAreEdited",
			"TestStaleIsToldAndEnds",
			"TestStormOfServices",
			"TestTwoNamespacesNeverGetTheSameAddress",
			"TestWriteThatConflictsIsRepeatedOnTheEditedService",
		},
		slow: []string{
			"TestAddressOfAnotherControllerIsLeftAlone",
			"TestBroadcastAddressOfTheLANIsReplaced",
			"TestBrokenWatchesMissNoDeletion",
			"TestClassDecidesWhoseAServiceIs",
			"TestEditedServicePartsUnderANewLeader",
			"TestEditsRightAfterCreationLoseNoAddress",
			"TestFightOverAStatusIsPacedAndTold",
			"TestFinalizerOfAnotherControllerStaysUntilTheUserRemovesIt",
			"TestIgnoredWebhookThatHangsBlocksNoService",
			"TestLeaderThatLosesItsLeaseGivesNothingTwice",
			"TestNamespaceIsDeletedWhetherACCMRunsOrNot",
			"TestNodePortsAreNotNeeded",
			"TestNodeWithoutTheTaintIsBroughtUnderManagement",
			"TestOtherKindsOfServicesAreLeftAlone",
			"TestPrivateServiceGetsNoPublicIPByAccident",
			"TestProtocolsCountForSharing",
			"TestSharedBroadcastAddressIsNotReportedAsAnnounced",
			"TestSlowListAtStartGivesNoAddressInUse",
			"TestStormOfNodes",
			"TestTwoHundredServicesAtOnce",
			"TestTypeChangedAwayAndBack",
			"TestUndoneRequestRestoresBothFamilies",
		},
	},
	"routes": { // BGP, and the product's status reports
		ci: []string{
			"TestAnnouncedConditionTellsTheTruth",
			"TestAnnouncerCannotWriteServices",
			"TestAnnouncersAccountCanChangeOneConditionOnly",
			"TestClusterPolicyNeedsNoEndpointOnTheNode",
			"TestFamilyThatTheRouterHasNotActivated",
			"TestForeignStationIsNamed",
			"TestKilledAnnouncerLeavesNothingOnTheNode",
			"TestMetricsAreServed",
			"TestNodeAddressIsNeverAnnounced",
			"TestOnlyThePodsOfADeadMachineAreMarked",
			"TestPlugin",
			"TestPolicyConfinesTheRightToMarkPods",
			"TestPolicyLetsAControllerEvictOnlyItself",
			"TestPoolFollowsARouterThatDeprecatesItsPrefix",
			"TestPoolOverlapsARunningMachine",
			"TestPoolThatOthersAnnounce",
			"TestReportsAgreeWithTheClient",
			"TestReportsFollowTheBGPSessions",
			"TestRoutedService",
			"TestServiceByFRRK8s",
			"TestSimulatedDrainIsWhatThenHappens",
			"TestTwoSubnetsWithARouterBetween",
		},
		slow: []string{
			"TestAnotherProgramOnANodeAnnouncesTheIP",
			"TestLostSessionsBesideThePreviousRelease",
			"TestLostSessionsOfOnePeer",
			"TestLostSessionsOfOnePeerWithFRRK8s",
			"TestPluginsAndAnnouncersOfTwoReleases",
			"TestPoolContainsTheRouterOfASecondSubnet",
			"TestModelAgreesWithTheLab",
			"TestVerdictsWithTwoNodesOff",
			"TestProxyARPWithholdsNoAddress",
			"TestPoolFollowsARouterThatOnlyAdvertisesANewPrefix",
			"TestPoolFollowsARouterWithSLAACAndDHCPv6",
			"TestPoolFollowsThePrefixBesideUnpluggedInterfaces",
			"TestRecipeFindsAWrongMTU",
			"TestRepeatedEventsArePatched",
			"TestServiceByARunningFRRK8s",
			"TestStatusWarnsWhileFRRK8sRefusesRoutes",
			"TestStatusWarnsWhileTheSidecarCannotReload",
		},
	},
}

// inEachGroup is the test that every group runs. It checks the API requests made during the group's
// other tests.
const inEachGroup = "TestRightsAreExactlyThoseThatAreUsed"

// chosenGroup is the name of the group to run, or empty for all tests.
var chosenGroup = os.Getenv("CCM_E2E_GROUP")

// choose makes the testing package run the chosen group only.
func choose() error {
	flag.Parse()
	if chosenGroup == "" {
		return nil
	}
	g, ok := groups[chosenGroup]
	if !ok {
		return fmt.Errorf("CCM_E2E_GROUP=%s: want one of %v", chosenGroup, slices.Sorted(maps.Keys(groups)))
	}
	if err := checkGroups(); err != nil {
		return err
	}
	tests := slices.Concat(g.ci, []string{inEachGroup})
	if suite.All() {
		tests = append(tests, g.slow...)
	}
	return flag.Set("test.run", "^("+strings.Join(tests, "|")+")$")
}

// selectsOnlyTestsWithRules reports whether all tests that -run selects are in groups with the nftables
// rules. So a test gets the same installation alone as in its group.
func selectsOnlyTestsWithRules() (bool, error) {
	topLevel, _, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	selects, err := regexp.Compile(topLevel)
	if err != nil {
		return false, fmt.Errorf("-run: %w", err)
	}
	for _, g := range groups {
		if !g.withRules && slices.ContainsFunc(slices.Concat(g.ci, g.slow), selects.MatchString) {
			return false, nil
		}
	}
	return true, nil
}

// checkGroups checks that every test is listed exactly once, so that a new or renamed test is not
// silently skipped.
func checkGroups() error {
	listed := map[string]int{"TestMain": 1, inEachGroup: 1}
	for _, g := range groups {
		for _, test := range slices.Concat(g.ci, g.slow) {
			listed[test]++
		}
	}
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		return err
	}
	var errs []error
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for _, match := range testFunction.FindAllStringSubmatch(string(text), -1) {
			test := match[1]
			if listed[test] != 1 {
				errs = append(errs, fmt.Errorf("groups_test.go lists %s %d times, want once", test, listed[test]))
			}
			delete(listed, test)
		}
	}
	for test := range listed {
		errs = append(errs, fmt.Errorf("groups_test.go lists %s, which does not exist", test))
	}
	return errors.Join(errs...)
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
