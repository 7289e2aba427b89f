package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// A destination lists the tags to which a version is pushed.
type destination struct {
	images []name.Tag // in the order of programs
	chart  *name.Tag  // nil: the chart is not pushed
}

// newDestination returns the tags for a version below prefix, which is the user's REGISTRY. As in
// Docker, a prefix without a host is a Docker Hub account.
func newDestination(prefix, version string, withChart, plainHTTP bool) (destination, error) {
	if strings.Contains(prefix, "://") {
		return destination{}, fmt.Errorf("REGISTRY=%s: leave the scheme out; for plain HTTP, add PLAIN_HTTP=true", prefix)
	}
	var options []name.Option
	if plainHTTP {
		options = append(options, name.Insecure)
	}
	var d destination
	for _, p := range programs {
		tag, err := name.NewTag(prefix+"/"+p.name+":"+version, options...)
		if err != nil {
			return destination{}, fmt.Errorf("REGISTRY=%s and VERSION=%s do not form a valid image name: %w", prefix, version, err)
		}
		d.images = append(d.images, tag)
	}
	if strings.Contains(prefix+"/", "//") {
		return destination{}, fmt.Errorf("REGISTRY=%s: remove the extra slash", prefix)
	}
	onHub := d.images[0].RegistryStr() == name.DefaultRegistry
	if onHub && strings.Count(d.images[0].RepositoryStr(), "/") != 1 {
		return destination{}, fmt.Errorf("REGISTRY=%s is on Docker Hub, which has no paths below an account; "+
			"if you mean a host whose name has no dot, add its port, as in nas:443/platform", prefix)
	}
	if !withChart {
		return d, nil
	}
	if !onHub { // on Docker Hub the chart shares the controller's repository; only image tags have a v
		prefix += "/charts"
	}
	chart, err := name.NewTag(prefix+"/"+chartName+":"+chartVersion(version), options...)
	d.chart = &chart
	return d, err
}

// printPlan prints the tags that a push would write.
func (d destination) printPlan(out io.Writer) {
	for _, tag := range d.images {
		fmt.Fprintln(out, "will push the image", tag.Name())
	}
	if d.chart != nil {
		fmt.Fprintln(out, "will push the chart", d.chart.Name())
	}
}
