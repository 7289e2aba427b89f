package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// A destination is where a version is pushed.
type destination struct {
	images []name.Tag // in the order of programs
	chart  *name.Tag  // nil: the chart is not pushed
}

// newDestination reads the prefix of the images' names as Docker does: without a host it
// is an account on Docker Hub.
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
			return destination{}, fmt.Errorf("REGISTRY=%s and VERSION=%s make no name of an image: %w", prefix, version, err)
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
	if !onHub { // there the chart shares the controller's repository; only the image's tag has a v
		prefix += "/charts"
	}
	chart, err := name.NewTag(prefix+"/"+chartName+":"+chartVersion(version), options...)
	d.chart = &chart
	return d, err
}

// announce says what a push will write.
func (d destination) announce(out io.Writer) {
	for _, tag := range d.images {
		fmt.Fprintln(out, "will push the image", tag.Name())
	}
	if d.chart != nil {
		fmt.Fprintln(out, "will push the chart", d.chart.Name())
	}
}
