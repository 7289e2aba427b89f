package monitoring

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v2"
)

// A workload has the fields of a pod template that Prometheus's service discovery reads.
type workload struct {
	Spec struct {
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Containers     []container
				InitContainers []container `yaml:"initContainers"`
			}
		}
	}
}

type container struct {
	Name  string
	Ports []struct {
		Name          string
		ContainerPort string `yaml:"containerPort"`
	}
}

// found returns the targets that a scraper discovers in a manifest's pod: one per container port,
// or one for a container without ports. withInit includes init containers, as Prometheus does.
// VictoriaMetrics skips containers that have exited.
func found(t *testing.T, manifest, ip string, withInit bool) []labels.Labels {
	t.Helper()
	var w workload
	decode(t, "../../manifests/base/"+manifest, read(t, "../../manifests/base/"+manifest), &w)
	containers := w.Spec.Template.Spec.Containers
	if withInit {
		containers = append(containers, w.Spec.Template.Spec.InitContainers...)
	}
	var all []labels.Labels
	for _, c := range containers {
		target := labels.NewBuilder(labels.FromStrings(
			"__address__", ip,
			"__meta_kubernetes_pod_ip", ip,
			"__meta_kubernetes_pod_label_app_kubernetes_io_name", w.Spec.Template.Metadata.Labels["app.kubernetes.io/name"],
			"__meta_kubernetes_pod_container_name", c.Name,
			"__meta_kubernetes_pod_node_name", "n1"))
		if len(c.Ports) == 0 {
			all = append(all, target.Labels())
		}
		for _, port := range c.Ports {
			target.Set("__address__", net.JoinHostPort(ip, port.ContainerPort))
			all = append(all, target.Set("__meta_kubernetes_pod_container_port_name", port.Name).Labels())
		}
	}
	return all
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func decode(t *testing.T, what, text string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// scrapedBy returns the job, the address and the instance of each target that a configuration keeps.
func scrapedBy(t *testing.T, configuration, ip string, withInit bool) (kept []string) {
	t.Helper()
	var c struct {
		Jobs []struct {
			Name    string            `yaml:"job_name"`
			Relabel []*relabel.Config `yaml:"relabel_configs"`
		} `yaml:"scrape_configs"`
	}
	decode(t, "the scrape configuration", configuration, &c)
	targets := slices.Concat(found(t, "announcer-daemonset.yaml", ip, withInit), found(t, "ccm-deployment.yaml", ip, withInit))
	for _, job := range c.Jobs {
		for _, r := range job.Relabel {
			if err := r.Validate(model.UTF8Validation); err != nil {
				t.Fatal(err)
			}
		}
		for _, target := range targets {
			b := labels.NewBuilder(target)
			if relabel.ProcessBuilder(b, job.Relabel...) {
				kept = append(kept, strings.TrimSpace(job.Name+" "+b.Get("__address__")+" "+b.Get("instance")))
			}
		}
	}
	return kept
}

// The manual's scrape configuration finds the port with metrics of each program, and nothing else,
// and names announcers after their node.
func TestScrapeConfigurationFindsBothPrograms(t *testing.T) {
	example := read(t, "../../manifests/monitoring/prometheus.yaml")
	for _, ip := range []string{"192.0.2.11", "2001:db8::11"} {
		want := []string{"announcer " + net.JoinHostPort(ip, "7957") + " n1", "ccm-baremetal " + net.JoinHostPort(ip, "7959")}
		for _, withInit := range []bool{true, false} {
			if got := scrapedBy(t, example, ip, withInit); !slices.Equal(got, want) {
				t.Errorf("with init containers (%t): got %q, want %q", withInit, got, want)
			}
		}
	}
}

// A user's own scrape configuration may select the controller by the name of its port.
func TestScrapeConfigurationCanSelectThePortByName(t *testing.T) {
	const byName = `scrape_configs:
- job_name: ccm-baremetal
  relabel_configs:
  - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
    regex: ccm-baremetal;https
    action: keep`
	if got, want := scrapedBy(t, byName, "192.0.2.11", true), []string{"ccm-baremetal 192.0.2.11:7959"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
