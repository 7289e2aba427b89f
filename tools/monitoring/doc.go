// Package monitoring tests the alerts and the dashboard in manifests/monitoring: they must use only
// metrics that exist, and each alert must fire when intended. It is a separate module, to keep the
// Prometheus server out of the product's dependencies.
package monitoring
