package installed

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// One Prometheus has the chart's PodMonitors, and the other has the manual's jobs.
func TestPrometheusScrapesThroughAnUpgradeAndAnAPIOutage(t *testing.T) {
	const nodes = 2
	c := newCluster(t, lab.Options{Nodes: nodes})
	c.deployPrevious(t, "base", configuration)
	c.waitReady(t)
	dir := c.prepareScrapers(t)
	byChart := c.startPrometheus(t, dir, 9090, c.applyPodMonitors(t))
	byManual := c.startPrometheus(t, dir, 9091, manualScrapeConfiguration(t))
	both := scrapers{byChart, byManual}
	const announcersUp = `up{instance=~"n[0-9]"} == 1`
	byChart.waitFor(t, announcersUp, map[string]float64{"announcer-0": nodes})
	byManual.waitFor(t, announcersUp, map[string]float64{"announcer": nodes})

	step(t, "Upgrade", func(t *testing.T) {
		for _, s := range both {
			s.waitFor(t, "ALERTS", nil)
		}
		begin := time.Now()
		c.deploy(t, product.Options{Config: configuration})
		c.waitReady(t)
		byChart.waitFor(t, announcersUp, map[string]float64{"announcer-0": nodes})
		byManual.waitFor(t, announcersUp, map[string]float64{"announcer": nodes})
		for _, s := range both {
			s.want(t, `count_over_time(ALERTS{alertstate="firing"}[`+since(begin)+`])`, nil)
			// The rollout is too short for most alerts to fire, so their cause must not occur at all.
			s.want(t, `count_over_time(absent(announcer_ready)[`+since(begin)+`:1s])`, nil)
		}
	})

	step(t, "APIOutage", func(t *testing.T) {
		// The announcers notice this at their next successful review, which is after the outage.
		c.kubectl(t, "delete", "clusterrolebinding", "ccm-baremetal-scraper")
		begin := time.Now()
		expect.Must(t, c.StopAPI())
		time.Sleep(5*time.Minute + 15*time.Second) // every accepted token is due for a review
		alwaysUp := `min_over_time(up{job=~"announcer.*"}[` + since(begin) + `]) == 1`
		byChart.want(t, alwaysUp, map[string]float64{"announcer-0": nodes})
		byManual.want(t, alwaysUp, map[string]float64{"announcer": nodes})

		expect.Must(t, c.StartAPI(t.Context()))
		byManual.waitFor(t, announcersUp, nil)
		byChart.waitFor(t, announcersUp, map[string]float64{"announcer-0": nodes})
	})
}

// since returns the time since begin as a PromQL duration.
func since(begin time.Time) string { return fmt.Sprintf("%.0fs", time.Since(begin).Seconds()) }

// applyPodMonitors creates the account of the chart's PodMonitors, and returns the configuration
// that the Prometheus operator would derive from them. The lab has no operator. Each job is named
// after its PodMonitor and the index of its endpoint.
func (c *cluster) applyPodMonitors(t *testing.T) string {
	t.Helper()
	rendered, err := product.RenderChart(t.Context(), product.Namespace, writeFile(t, "podMonitor: {enabled: true}"))
	expect.Must(t, err)
	monitors := map[string]string{}
	for document := range strings.SplitSeq(rendered, "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct{ Name string }
		}
		expect.Must(t, yaml.Unmarshal([]byte(document), &object))
		switch {
		case object.Metadata.Name == "ccm-baremetal-metrics":
			c.kubectl(t, "apply", "-f", writeFile(t, document))
		case object.Kind == "PodMonitor":
			monitors[object.Metadata.Name] = document
		}
	}
	var jobs []any
	for name, document := range monitors {
		jobs = append(jobs, c.jobsOf(t, name, document)...)
	}
	text, err := yaml.Marshal(map[string]any{"rule_files": []string{"alerts.yaml"}, "scrape_configs": jobs})
	expect.Must(t, err)
	return scrapeOften + string(text)
}

// jobsOf returns a job for each endpoint of a PodMonitor.
func (c *cluster) jobsOf(t *testing.T, name, podMonitor string) (jobs []any) {
	t.Helper()
	var monitor struct {
		Spec struct {
			PodMetricsEndpoints []struct {
				Port, Scheme  string
				Relabelings   []any
				TLSConfig     struct{ InsecureSkipVerify bool }
				Authorization struct{ Credentials struct{ Name string } }
			}
		}
	}
	podMonitor = strings.NewReplacer("sourceLabels", "source_labels", "targetLabel", "target_label").Replace(podMonitor)
	expect.Must(t, yaml.Unmarshal([]byte(podMonitor), &monitor))
	keep := func(label, value string) any {
		return map[string]any{"action": "keep", "source_labels": []string{"__meta_kubernetes_pod_" + label}, "regex": value}
	}
	for i, e := range monitor.Spec.PodMetricsEndpoints {
		rules := []any{keep("label_app_kubernetes_io_name", name), keep("container_port_name", cmp.Or(e.Port, ".*"))}
		job := map[string]any{
			"job_name": fmt.Sprint(name, "-", i), "scheme": cmp.Or(e.Scheme, "http"), "relabel_configs": append(rules, e.Relabelings...),
			"tls_config":            map[string]any{"insecure_skip_verify": e.TLSConfig.InsecureSkipVerify},
			"kubernetes_sd_configs": []any{map[string]any{"role": "pod", "namespaces": map[string]any{"names": []string{product.Namespace}}}},
		}
		if secret := e.Authorization.Credentials.Name; secret != "" {
			job["authorization"] = map[string]any{"credentials": c.tokenIn(t, product.Namespace, secret)}
		}
		jobs = append(jobs, job)
	}
	return jobs
}

// returns fails unless an expression has the values want, summed by job.
func (s scraper) returns(ctx context.Context, expression string, want map[string]float64) error {
	got, err := s.query(ctx, expression, "job")
	if err == nil && !maps.Equal(got, want) {
		err = fmt.Errorf("%s: %s returns %v, want %v", s.name, expression, got, want)
	}
	return err
}

func (s scraper) want(t *testing.T, expression string, want map[string]float64) {
	t.Helper()
	expect.Must(t, s.returns(expect.Bounded(t), expression, want))
}

func (s scraper) waitFor(t *testing.T, expression string, want map[string]float64) {
	t.Helper()
	expect.Eventually(t, expression, func(ctx context.Context) error { return s.returns(ctx, expression, want) })
}
