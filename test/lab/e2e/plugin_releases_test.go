package e2e

import (
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// TestPluginsAndAnnouncersOfTwoReleases runs this plugin and the previous one against the
// announcers of each release.
func TestPluginsAndAnnouncersOfTwoReleases(t *testing.T) {
	atRest(t)
	release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	must(t, err)
	current := newPlugin(t)
	previous := &plugin{path: filepath.Join(release, "bin", "kubectl-baremetal"), url: current.url}

	serve(t, "releases", "web")
	healthy := address(t, create(t, lab.LoadBalancer("releases", "web", "web")))
	reachable(t, healthy)
	verdictsAreRight := func(t *testing.T) {
		current.t, previous.t = t, t
		for _, p := range []*plugin{current, previous} {
			p.shows([]string{"status", "--exit-code"}, 0, `1 of ours, 0 not served; probed 1 of 1`)
			p.shows([]string{"check", healthy.String()}, 0, `ok +tcp/80 +releases/web opens`, `ok +compare `)
			p.shows([]string{"history"}, 0, `announcer started`)
		}
		s := lab.LoadBalancer("releases", "closed", "web")
		s.Spec.Ports = s.Spec.Ports[:1]
		s.Spec.Ports[0].TargetPort = intstr.FromInt32(9)
		closed := address(t, create(t, s))
		for _, p := range []*plugin{current, previous} {
			p.shows([]string{"status", "--exit-code"}, 1, `2 of ours, 1 not served`)
			p.shows([]string{"check", closed.String()}, 1, `fail +tcp/80 +releases/closed is refused`, "targetPort")
		}
	}

	t.Run("CurrentAnnouncers", verdictsAreRight)
	t.Run("PreviousAnnouncers", func(t *testing.T) {
		for _, node := range names() {
			downgrade(t, node)
		}
		verdictsAreRight(t)
	})
}
