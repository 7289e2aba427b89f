package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const chartName = "ccm-baremetal"

// The media types that identify a Helm chart in a registry.
const (
	chartConfigType  = "application/vnd.cncf.helm.config.v1+json"
	chartContentType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

func chartVersion(version string) string { return strings.TrimPrefix(version, "v") }

// readChart wraps a chart archive as an OCI artifact. Unlike helm push, it records no timestamp, so
// identical archives get the same digest.
func readChart(file, version string) (v1.Image, error) {
	archive, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	config := fmt.Appendf(nil, `{"apiVersion":"v2","name":%q,"version":%q,"appVersion":%q}`, chartName, chartVersion(version), version)
	return partial.CompressedToImage(packedChart{config, static.NewLayer(archive, chartContentType)})
}

// A packedChart implements partial.CompressedImageCore for a Helm chart.
type packedChart struct {
	config  []byte
	content v1.Layer
}

func (packedChart) MediaType() (types.MediaType, error) { return types.OCIManifestSchema1, nil }

func (c packedChart) RawConfigFile() ([]byte, error) { return c.config, nil }

func (c packedChart) LayerByDigest(v1.Hash) (partial.CompressedLayer, error) { return c.content, nil }

func (c packedChart) RawManifest() ([]byte, error) {
	config, err := partial.Descriptor(static.NewLayer(c.config, chartConfigType))
	if err != nil {
		return nil, err
	}
	content, err := partial.Descriptor(c.content)
	if err != nil {
		return nil, err
	}
	return json.Marshal(v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: *config, Layers: []v1.Descriptor{*content}})
}
