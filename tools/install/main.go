// Command install builds the manifests and the chart archive of a release. It can also render the
// chart without Helm. During make update, its tests generate the kustomize files from the chart. It
// is a separate module, to keep kustomize and Helm out of the product's dependencies.
//
//	go run . -version v0.21.0 -out ../../dist    # write the files of a release
//	go run . -chart -values my-values.yaml      # render the chart
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "install:", err)
		}
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("install", flag.ContinueOnError)
	manifests := fs.String("manifests", "../../manifests", "the `directory` manifests of the repository")
	version := fs.String("version", "", "the `version` of the images; needed with -out")
	dir := fs.String("out", "", "write the manifests of a release into this `directory`")
	registry := fs.String("registry", "", "the `registry` of the images; with it, -out also gets the chart")
	asChart := fs.Bool("chart", false, "render the chart with -values")
	values := fs.String("values", "", "a `file` of values for the chart; default: none")
	namespace := fs.String("namespace", "kube-system", "the `namespace` into which the chart would be installed")
	if err := fs.Parse(args); err != nil {
		return err
	}
	r := release{*version, *registry}
	switch {
	case *asChart:
		given, err := readValues(*values)
		if err != nil {
			return err
		}
		text, err := chart(filepath.Join(*manifests, "chart"), *namespace, given)
		if err != nil {
			return err
		}
		_, err = out.Write(text)
		return err
	case *dir != "" && *version != "":
		return r.write(*manifests, *dir)
	}
	return errors.New("nothing to do: pass -chart, or -out with -version")
}
