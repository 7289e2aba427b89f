package history

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The changelog must send older clusters to the release from which upgrades are tested.
func TestChangelogEndsWithThePreviousRelease(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(changelog), "\n## ")
	head, oldest := sections[0], sections[len(sections)-1]
	commit := fmt.Sprintf("commit `%.8s`", PreviousRelease)
	if want := "first upgrade it to " + PreviousVersion + ", " + commit; !strings.Contains(head, want) {
		t.Errorf("the head lacks %q", want)
	}
	if !strings.HasPrefix(oldest, PreviousVersion+" ") || !strings.Contains(oldest, "This is "+commit) {
		t.Errorf("the oldest section is not about %s, %s", PreviousVersion, commit)
	}
}

// With one version, both releases would have the same image tags, and an upgrade would replace no pod.
func TestChartIsNotThePreviousVersion(t *testing.T) {
	chart, err := os.ReadFile("../../manifests/chart/Chart.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(chart), "appVersion: "+PreviousVersion+"\n") {
		t.Errorf("the chart still has the version %s", PreviousVersion)
	}
}
