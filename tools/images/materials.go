package main

import (
	"debug/buildinfo"
	"encoding/json"
	"io"
	"net/url"
	"path"
	"runtime/debug"
	"time"
)

// A bill is a software bill of materials (SBOM), with the fields of CycloneDX 1.6 that we use.
type bill struct {
	Format      string      `json:"bomFormat"`
	SpecVersion string      `json:"specVersion"`
	Version     int         `json:"version"`
	Metadata    metadata    `json:"metadata"`
	Components  []component `json:"components"`
}

type metadata struct {
	Timestamp string    `json:"timestamp"`
	Component component `json:"component"`
}

type component struct {
	Type       string     `json:"type"`
	Ref        string     `json:"bom-ref"`
	Name       string     `json:"name"`
	Version    string     `json:"version"`
	PURL       string     `json:"purl"`
	Properties []property `json:"properties,omitempty"`
}

type property struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// materials returns a binary's bill of materials as JSON. It lists the modules, the Go version and
// the build settings in info.
func (b builder) materials(name string, info *debug.BuildInfo) ([]byte, error) {
	program := newComponent("application", info.Main.Path, b.version)
	program.Name = name
	program.Properties = []property{{"commit", b.commit}}
	for _, s := range info.Settings {
		program.Properties = append(program.Properties, property{"go:build:" + s.Key, s.Value})
	}
	list := bill{
		Format: "CycloneDX", SpecVersion: "1.6", Version: 1,
		Metadata:   metadata{Timestamp: b.created.Format(time.RFC3339), Component: program},
		Components: []component{newComponent("library", "stdlib", info.GoVersion)},
	}
	for _, m := range info.Deps {
		for m.Replace != nil {
			m = m.Replace
		}
		list.Components = append(list.Components, newComponent("library", m.Path, m.Version))
	}
	return json.MarshalIndent(list, "", "  ")
}

// describe prints the bill of materials of the binary in file. It is used for the plugin, which has
// no image.
func (b builder) describe(file string, out io.Writer) error {
	info, err := buildinfo.ReadFile(file)
	if err != nil {
		return err
	}
	bill, err := b.materials(path.Base(info.Path), info)
	if err != nil {
		return err
	}
	_, err = out.Write(bill)
	return err
}

func newComponent(kind, module, version string) component {
	p := purl(module, version)
	return component{Type: kind, Ref: p, Name: module, Version: version, PURL: p}
}

// purl returns the package URL of a Go module. The version is escaped because it may end in
// +incompatible.
func purl(module, version string) string {
	return "pkg:golang/" + module + "@" + url.QueryEscape(version)
}
