package config

import "slices"

// chartValues are values of our Helm chart that users mistake for configuration keys.
var chartValues = []string{
	"announcer", "ccm", "checkConfig", "config", "image", "networkPolicy", "observeOnly", "podMonitor", "prometheusRule",
	"bgp.frr", "bgp.frrK8s", "bgp.passwordSecrets", "nodes.delete", "nodes.manage", "nodes.metal3.enabled",
}

const (
	isChartValue = "; it is a value of the Helm chart, not a key of the configuration"

	datapathIsInstalled = "the nftables table is not switched on or off in the configuration: " +
		"use the Helm value datapath, or the kustomize component no-datapath. Here datapath only tunes the table"
)

// chartHint returns an error suffix for the unknown key at path if the setting belongs in the Helm
// values, and "" otherwise.
func chartHint(path string) string {
	switch {
	case path == "datapath.enabled":
		return "; " + datapathIsInstalled
	case slices.Contains(chartValues, path):
		return isChartValue
	}
	return ""
}

// rejectBoolean wraps the shape of the datapath section so that a boolean value gets a specific
// error, which explains that the nftables rules are enabled at installation.
func rejectBoolean(s shape[datapathDoc]) shape[datapathDoc] {
	read := s.read
	s.read = func(d *decoder, n node) (datapathDoc, bool) {
		if n.ShortTag() == "!!bool" {
			d.fail(n.place(), "%s; for example %s", datapathIsInstalled, s.sample(n))
			return defaultDatapath(), false
		}
		return read(d, n)
	}
	return s
}
