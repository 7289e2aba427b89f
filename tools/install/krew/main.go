// Command krew packages the built kubectl plugins for krew. It writes an archive next to each
// kubectl-baremetal-OS-ARCH binary, and the manifest baremetal.yaml, which lists them all. The
// output is reproducible.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const program = "kubectl-baremetal"

const manifestHead = `apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: baremetal
spec:
  version: %q
  shortDescription: Inspect LoadBalancer addresses of ccm-baremetal
  description: |
    Shows which Services are not served and why, explains which node announces an
    address, and moves addresses away from a node before maintenance.
  caveats: |
    For completion, link the plugin into your PATH under a second name:
      ln -s "$(command -v kubectl-baremetal)" ~/.krew/bin/kubectl_complete-baremetal
  platforms:
`

const manifestPlatform = `  - selector:
      matchLabels: {os: %s, arch: %s}
    uri: %q
    sha256: "%x"
    bin: ` + program + "\n"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "krew:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	fs := flag.NewFlagSet("krew", flag.ContinueOnError)
	dir := fs.String("dir", "../../dist/plugins", "the `directory` with the programs")
	license := fs.String("license", "../../LICENSE", "the `file` with the license")
	version := fs.String("version", "unknown", "the `version` of the programs")
	url := fs.String("url", ".", "the `URL` below which the archives will be")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() == 0 {
		return errors.New("name the platforms, for example linux-amd64")
	}
	manifest := fmt.Appendf(nil, manifestHead, semantic(*version))
	for _, platform := range fs.Args() {
		name := program + "-" + platform
		archive, err := pack(filepath.Join(*dir, name), *license)
		if err != nil {
			return fmt.Errorf("pack %s: %w", name, err)
		}
		if err := os.WriteFile(filepath.Join(*dir, name+".tar.gz"), archive, 0o644); err != nil {
			return err
		}
		system, arch, _ := strings.Cut(platform, "-")
		manifest = fmt.Appendf(manifest, manifestPlatform, system, arch, strings.TrimSuffix(*url, "/")+"/"+name+".tar.gz", sha256.Sum256(archive))
	}
	return os.WriteFile(filepath.Join(*dir, "baremetal.yaml"), manifest, 0o644)
}

// semantic returns a version that krew accepts, also for a commit without a tag.
func semantic(version string) string {
	if regexp.MustCompile(`^v?\d+\.\d+\.\d+`).MatchString(version) {
		return "v" + strings.TrimPrefix(version, "v")
	}
	return "v0.0.0-g" + version
}

// pack returns an archive of a program and its license.
func pack(binary, license string) ([]byte, error) {
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	w := tar.NewWriter(zipped)
	err := errors.Join(addFile(w, binary, program, 0o755), addFile(w, license, "LICENSE", 0o644), w.Close(), zipped.Close())
	return out.Bytes(), err
}

func addFile(w *tar.Writer, path, name string, mode int64) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err = w.Write(content)
	return err
}
