package cluster

import (
	"cmp"
	"net/url"
)

// Identity returns the name of the selected kubeconfig context, and the host and port of the API
// server. Either is empty if it is unknown.
func (c *Cluster) Identity() (context, server string) {
	if kubeconfig, err := c.flags.ToRawKubeConfigLoader().RawConfig(); err == nil {
		context = cmp.Or(*c.flags.Context, kubeconfig.CurrentContext)
	}
	if config, err := c.flags.ToRESTConfig(); err == nil {
		if parsed, err := url.Parse(config.Host); err == nil {
			server = parsed.Host // the whole URL may contain a password
		}
	}
	return context, server
}
