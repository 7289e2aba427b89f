package gather

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/version"
)

// deployment returns how the controllers are to run.
func (g Gatherer) deployment(ctx context.Context) diagnose.Known[diagnose.Deployment] {
	d, err := g.client.AppsV1().Deployments(g.namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	if err != nil {
		return known(diagnose.Deployment{}, fmt.Errorf("get deployment %s/ccm-baremetal: %w", g.namespace, err))
	}
	return known(diagnose.Deployment{ObserveOnly: observes(d.Spec.Template)}, nil)
}

// observes tells whether the Pods of a template run with --observe-only.
func observes(template v1.PodTemplateSpec) bool {
	value, given := flagOf(template, "observe-only")
	on, err := strconv.ParseBool(value)
	return given && (value == "" || err == nil && on)
}

// flagOf returns the value of a flag that the Pods of a template run with, empty
// if it has none, and whether it is given at all. The last one counts.
func flagOf(template v1.PodTemplateSpec, name string) (value string, given bool) {
	for _, c := range template.Spec.Containers {
		args := slices.Concat(c.Command, c.Args)
		for i, arg := range args {
			flag, after, joined := strings.Cut(arg, "=")
			switch {
			case flag != "--"+name:
			case joined:
				value, given = after, true
			case i+1 < len(args) && !strings.HasPrefix(args[i+1], "-"):
				value, given = args[i+1], true
			default:
				value, given = "", true
			}
		}
	}
	return value, given
}

// ownPods returns the running pods of one of our programs, none if they cannot be listed.
func (g Gatherer) ownPods(ctx context.Context, program string) []v1.Pod {
	pods, err := g.client.CoreV1().Pods(g.namespace).List(ctx, metav1.ListOptions{LabelSelector: config.LabelName + "=" + program})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(pods.Items, func(p v1.Pod) bool { return p.Status.Phase != v1.PodRunning })
}

// versions reads the tags of the images that run.
func (g Gatherer) versions(ctx context.Context) diagnose.Versions {
	byTag := func(program string) map[string][]string {
		nodes := map[string][]string{}
		for _, p := range g.ownPods(ctx, program) {
			for _, c := range p.Spec.Containers {
				if c.Name == program && p.DeletionTimestamp == nil {
					nodes[tagOf(c.Image)] = append(nodes[tagOf(c.Image)], p.Spec.NodeName)
				}
			}
		}
		return nodes
	}
	return diagnose.Versions{Controllers: byTag(config.ControllerName), Announcers: byTag(config.AnnouncerName), Plugin: version.String()}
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

// nodeOfLeader returns where the holder of the Lease runs. Its identity begins with its host
// name, which is that of its pod or, on the host's network, of its machine.
func (g Gatherer) nodeOfLeader(ctx context.Context, holder string) string {
	host, _, _ := strings.Cut(holder, "_")
	for _, p := range g.ownPods(ctx, config.ControllerName) {
		if p.Name == host || strings.HasPrefix(p.Spec.NodeName, host+".") {
			return p.Spec.NodeName
		}
	}
	return host
}

// Installed returns the facts about our own objects.
func (g Gatherer) Installed(ctx context.Context) diagnose.Facts {
	f := diagnose.Facts{
		Namespace: g.namespace, Absent: g.absent(ctx), Deployment: g.deployment(ctx),
		Controller: g.controller(ctx), Announcers: g.announcers(ctx), Config: g.configuration(ctx),
		Metal3: g.metal3(ctx), DeadNodes: g.deadNodes(ctx), Versions: g.versions(ctx), Nodes: g.nodes(ctx),
		Proxy: g.proxy(ctx),
	}
	if f.Absent {
		f.Elsewhere = g.elsewhere(ctx)
	}
	return f
}
