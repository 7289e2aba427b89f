package installed

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
)

// scraperPrograms is the directory in which scripts/need unpacks Debian 13's scrapers.
const scraperPrograms = "/opt/scrapers/usr/bin"

// A scraper is Prometheus or VictoriaMetrics, on the control plane's host.
type scraper struct {
	lab       *lab.Lab
	name, url string
}

type scrapers []scraper

// eventually waits until a check passes with each scraper.
func (all scrapers) eventually(t *testing.T, what string, check func(context.Context, scraper) error) {
	t.Helper()
	for _, s := range all {
		expect.Eventually(t, s.name+": "+what, func(ctx context.Context) error { return check(ctx, s) })
	}
}

// startScrapers follows docs/monitoring.md. The scrapers end with the test.
func (c *cluster) startScrapers(t *testing.T) scrapers {
	t.Helper()
	dir := c.prepareScrapers(t)
	configuration := manualScrapeConfiguration(t)
	withoutRules := regexp.MustCompile("(rule_files|evaluation_interval):.*").ReplaceAllString(configuration, "")
	expect.Must(t, os.WriteFile(filepath.Join(dir, "victoria-metrics.yaml"), []byte(withoutRules), 0o600))
	return scrapers{
		c.startPrometheus(t, dir, 9090, configuration),
		c.startScraper(t, dir, "victoria-metrics", "-httpListenAddr", 8428, "-promscrape.config=victoria-metrics.yaml",
			"-search.latencyOffset=1ms", "-search.disableCache"), // or queries would lag by half a minute
	}
}

// scrapeOften is the beginning of each scrape configuration.
const scrapeOften = "global:\n  scrape_interval: 2s\n  evaluation_interval: 10s\n"

func manualScrapeConfiguration(t *testing.T) string {
	t.Helper()
	return scrapeOften + readFile(t, manifests(t, "monitoring/prometheus.yaml"))
}

// prepareScrapers creates the manual's accounts, and returns a directory with their files and the
// alerts.
func (c *cluster) prepareScrapers(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(scraperPrograms); err != nil {
		lab.Missing(t, fmt.Errorf("%w (scripts/need unpacks Prometheus and VictoriaMetrics)", err))
	}
	dir := t.TempDir()
	c.kubectl(t, "create", "namespace", "monitoring")
	c.kubectl(t, "-n", "monitoring", "create", "serviceaccount", "prometheus")
	c.newTerminal(t).Enter(t, checkout(t), manual.Blocks(t, "monitoring.md", "Scrape both programs")[0])

	for name, text := range map[string]string{
		"metrics-token": c.tokenIn(t, "monitoring", "ccm-baremetal-scraper"),
		"alerts.yaml":   readFile(t, manifests(t, "monitoring/alerts.yaml")),
		"token":         strings.TrimSpace(c.kubectl(t, "-n", "monitoring", "create", "token", "prometheus")),
		"ca.crt":        c.kubectl(t, "-n", "kube-system", "get", "configmap", "kube-root-ca.crt", "-o", `jsonpath={.data.ca\.crt}`),
	} {
		expect.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// tokenIn waits until Kubernetes has put a service account's token into a Secret, and returns it.
func (c *cluster) tokenIn(t *testing.T, namespace, secret string) string {
	t.Helper()
	c.waitPrinted(t, `"token":`, "-n", namespace, "get", "secret", secret, "-o", "jsonpath={.data}")
	return c.kubectl(t, "-n", namespace, "get", "secret", secret, "-o", "go-template={{base64decode .data.token}}")
}

func (c *cluster) startPrometheus(t *testing.T, dir string, port int, configuration string) scraper {
	t.Helper()
	name := fmt.Sprint("prometheus-", port)
	expect.Must(t, os.WriteFile(filepath.Join(dir, name+".yaml"), []byte(configuration), 0o600))
	return c.startScraper(t, dir, "prometheus", "--web.listen-address", port, "--config.file="+name+".yaml",
		"--storage.tsdb.path="+name) // Debian's default is in /var/lib, with the faults of earlier runs
}

// startScraper starts a scraper with a pod's environment: the API server's address, the service
// account's files, and the Secret for the metrics.
func (c *cluster) startScraper(t *testing.T, dir, program, listenFlag string, port int, flags ...string) scraper {
	t.Helper()
	name, address := fmt.Sprint(program, "-", port), fmt.Sprint("127.0.0.1:", port)
	const asInPod = `cd "$0"; account=/var/run/secrets/kubernetes.io/serviceaccount; secret=/var/run/secrets/ccm-baremetal
		mount -t tmpfs tmpfs /var/run; mkdir -p $account $secret; cp token ca.crt $account; cp metrics-token $secret/token; exec "$@"`
	argv := append([]string{"unshare", "--mount", "sh", "-ec", asInPod, dir, filepath.Join(scraperPrograms, program), listenFlag + "=" + address}, flags...)
	api, err := url.Parse(c.RESTConfig().Host)
	expect.Must(t, err)
	p, err := c.Start(lab.ControlPlane, name, argv, []string{"KUBERNETES_SERVICE_HOST=" + api.Hostname(), "KUBERNETES_SERVICE_PORT=" + api.Port()})
	expect.Must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", name, p.Log())
		}
		expect.Must(t, p.Kill())
		_ = p.Wait(expect.Bounded(t)) // it was killed
	})
	return scraper{c.Lab, name, "http://" + address}
}

// query returns the values of an expression now, by the value of one label.
func (s scraper) query(ctx context.Context, expression, label string) (map[string]float64, error) {
	page, err := s.lab.Get(ctx, lab.ControlPlane, s.url+"/api/v1/query?query="+url.QueryEscape(expression))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", expression, err)
	}
	var answer struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any // the time, and the number as a string
			}
		}
	}
	if err := json.Unmarshal([]byte(page), &answer); err != nil {
		return nil, err
	}
	values := map[string]float64{}
	for _, series := range answer.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		values[series.Metric[label]] += value
	}
	return values, nil
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	expect.Must(t, err)
	return string(text)
}
