package templates

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

//go:embed source
var source embed.FS

const header = "# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.\n"

var (
	tableOfVariables = regexp.MustCompile(`(?m)^\| Variable \|.*\n(\|.*\n)*`)
	chartVersion     = regexp.MustCompile(`(?m)^version: (\S+)`)
	lineWithText     = regexp.MustCompile(`\n(.)`)

	// classVariables and helmVariables replace clusterctl variables with template expressions,
	// which a controller evaluates for each cluster.
	classVariables = strings.NewReplacer(
		"${CONTROL_PLANE_ENDPOINT}", "{{ .controlPlaneEndpoint }}", "${BGP_LOCAL_ASN}", "{{ .bgp.localASN }}",
		"${BGP_PEER_ADDRESS}", "{{ .bgp.peerAddress }}", "${BGP_PEER_ASN}", "{{ .bgp.peerASN }}")
	helmVariables = strings.NewReplacer(
		"${CLUSTER_NAME}", "{{ .Cluster.metadata.name }}", "${NAMESPACE}", "{{ .Cluster.metadata.namespace }}",
		"${CONTROL_PLANE_ENDPOINT}", "{{ .Cluster.spec.controlPlaneEndpoint.host }}")
)

// Generate returns the contents of all generated files, by their paths below
// manifests/capi. It reads the overlays, the static pods, the chart and the README
// from the directory manifests.
func Generate(manifests string) (map[string]string, error) {
	g := &generator{manifests: manifests}
	var err error
	// The output contains {{ }} for cloud-init and Cluster API, so use other delimiters.
	if g.templates, err = template.New("").Delims("<<", ">>").Funcs(g.functions()).ParseFS(source, "source/*"); err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, f := range flavours() {
		text, err := g.include(f.template, f)
		if err != nil {
			return nil, fmt.Errorf("generate %s: %w", f.path, err)
		}
		files[f.path] = header + withDefaults(text) + "\n"
	}
	readme, err := os.ReadFile(filepath.Join(manifests, "capi", "README.md"))
	if err != nil {
		return nil, err
	}
	if !tableOfVariables.Match(readme) {
		return nil, errors.New("README.md has no table that begins with | Variable |")
	}
	files["README.md"] = tableOfVariables.ReplaceAllLiteralString(string(readme), variableTable())
	return files, nil
}

type generator struct {
	manifests string
	templates *template.Template
}

func (g *generator) functions() template.FuncMap {
	return template.FuncMap{
		"include":        g.include,
		"kustomize":      g.kustomize,
		"staticPod":      g.staticPod,
		"version":        g.version,
		"classVariables": classVariables.Replace,
		"helmVariables":  helmVariables.Replace,
		"roles":          func() []string { return []string{"control-plane", "worker"} },
		"hostSelector":   func(role string) hostSelector { return hostSelectors[role] },
		"metadata":       func(name string) string { return "metadata:\n  name: " + name + "\n  namespace: ${NAMESPACE}" },
		"indent": func(columns int, text string) string { // all lines but the first
			return lineWithText.ReplaceAllString(text, "\n"+strings.Repeat(" ", columns)+"$1")
		},
	}
}

func (g *generator) include(name string, data any) (string, error) {
	var b strings.Builder
	err := g.templates.ExecuteTemplate(&b, name, data)
	return strings.TrimSpace(b.String()), err
}

// kustomize returns the objects of an overlay, with images from the user's registry.
func (g *generator) kustomize(overlay string) (string, error) {
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), filepath.Join(g.manifests, overlay))
	if err != nil {
		return "", err
	}
	text, err := built.AsYaml()
	return strings.ReplaceAll(strings.TrimSpace(string(text)), " image: ", " image: ${IMAGE_REGISTRY}/"), err
}

// staticPod returns the stored output of `announcer control-plane manifest`, for BGP or layer 2.
// The tests of cmd/announcer keep those files up to date.
func (g *generator) staticPod(bgp bool) (string, error) {
	name := "control-plane-address.yaml"
	if bgp {
		name = "control-plane-address-bgp.yaml"
	}
	text, err := os.ReadFile(filepath.Join(g.manifests, "capi", "static-pods", name))
	return strings.TrimSpace(string(text)), err
}

// version returns the chart's version, which is the release's version without the v.
func (g *generator) version() (string, error) {
	chart, err := os.ReadFile(filepath.Join(g.manifests, "chart", "Chart.yaml"))
	if err != nil {
		return "", err
	}
	match := chartVersion.FindSubmatch(chart)
	if match == nil {
		return "", errors.New("the chart has no version")
	}
	return string(match[1]), nil
}
