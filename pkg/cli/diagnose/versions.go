package diagnose

import (
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// VersionsCheck is the name of the finding that lists the running versions.
const VersionsCheck = "versions"

// versions shows the versions of the controller, the announcers and the plugin. It warns if the
// pods run different versions.
func versions(obs observed.State) []finding.Finding {
	controllers, tags := imageTags(obs, config.ControllerName), imageTags(obs, config.AnnouncerName)
	builds := finding.NodesByText{}
	for _, s := range obs.Summaries {
		builds.Add(s.Version, s.Node)
	}
	announcers := tags
	if len(builds) > 1 || len(tags) == 0 {
		announcers = builds // one tag may stand for several builds
	}
	seen := slices.Concat(running("controller", controllers), running("announcers", announcers), []string{"plugin " + obs.Plugin})
	c := finding.Pass(VersionsCheck, output.ShortCommits(strings.Join(seen, "; ")))
	mixed := len(announcers) > 1 || len(controllers) > 1
	for tag := range controllers {
		mixed = mixed || len(tags) > 0 && tags[tag] == nil && !strings.HasPrefix(tag, "@")
	}
	if mixed {
		c.Verdict, c.Do = finding.Warn, "that is normal during a rollout: "+advice.Kubectl(obs)+" rollout status daemonset/announcer"
	}
	return []finding.Finding{c}
}

// imageTags returns the nodes on which a program runs, by the tag of its image there.
func imageTags(obs observed.State, program string) finding.NodesByText {
	nodes := finding.NodesByText{}
	for _, p := range obs.PodsOf(program) {
		for _, c := range p.Spec.Containers {
			if c.Name == program && p.Status.Phase == v1.PodRunning {
				nodes.Add(tagOf(c.Image), p.Spec.NodeName)
			}
		}
	}
	return nodes
}

// tagOf returns the tag of an image, or else "@" and the beginning of its digest.
func tagOf(image string) string {
	name, digest, pinned := strings.Cut(image, "@")
	if _, tag, tagged := strings.Cut(name[strings.LastIndex(name, "/")+1:], ":"); tagged {
		return tag
	}
	if pinned {
		return "@" + digest[:min(len(digest), len("sha256:")+12)]
	}
	return "latest"
}

// running formats the versions of program as a single element, or returns nil if it runs nowhere.
// nodes maps each version to its nodes, which are listed only if there are several versions.
func running(program string, nodes map[string][]string) []string {
	var words []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		if len(nodes) > 1 {
			version += " on " + output.ShortList(nodes[version])
		}
		words = append(words, version)
	}
	if len(words) == 0 {
		return nil
	}
	return []string{program + " " + strings.Join(words, ", ")}
}
