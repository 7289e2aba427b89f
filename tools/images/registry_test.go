package main

import (
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
)

func TestDestinationNamesImagesAndChart(t *testing.T) {
	const hub = name.DefaultRegistry + "/alice"
	for prefix, want := range map[string]struct{ images, charts string }{
		"registry.test":       {"registry.test", "registry.test/charts"},
		"registry.test/a/b":   {"registry.test/a/b", "registry.test/a/b/charts"},
		"nas:5000/x":          {"nas:5000/x", "nas:5000/x/charts"},
		"192.0.2.1:5000":      {"192.0.2.1:5000", "192.0.2.1:5000/charts"},
		"[2001:db8::1]:443/x": {"[2001:db8::1]:443/x", "[2001:db8::1]:443/x/charts"},
		"alice":               {hub, hub},
		"docker.io/alice":     {hub, hub},
		hub:                   {hub, hub},
	} {
		var output strings.Builder
		must[destination](t)(newDestination(prefix, tested, true, false)).printPlan(&output)
		if want := "will push the image " + want.images + "/ccm-baremetal:v7.8.9\n" +
			"will push the image " + want.images + "/announcer:v7.8.9\n" +
			"will push the chart " + want.charts + "/ccm-baremetal:7.8.9\n"; output.String() != want {
			t.Errorf("%s:\n%swant:\n%s", prefix, &output, want)
		}
	}
}

func TestDestinationRefusesWhatIsNoRegistry(t *testing.T) {
	for prefix, want := range map[string]string{
		"http://nas:5000":    "PLAIN_HTTP=true",
		"nas/platform":       "add its port",
		"registry.test/a/":   "remove the extra slash",
		"registry.test/Team": "valid image name",
	} {
		if _, err := newDestination(prefix, tested, false, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", prefix, err, want)
		}
	}
}
