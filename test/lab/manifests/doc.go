// Package manifests applies the kustomize directories and the rendered Helm chart to a real API
// server. It also runs the product as the chart installs it.
package manifests
