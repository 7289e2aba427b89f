package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// An upload is an image or a chart, and its name in the registry.
type upload struct {
	tag     name.Tag
	content interface {
		remote.Taggable
		Digest() (v1.Hash, error)
	}
}

// files locates the build output of a version: the directory of the images, and the chart archive.
type files struct{ images, chart, version string }

// publish pushes the images and any chart. If the push fails, the error includes advice for the
// user.
func (d destination) publish(ctx context.Context, f files, out io.Writer) error {
	all, err := d.uploads(f)
	if err != nil {
		return err
	}
	if err := push(ctx, all, out); err != nil {
		return fmt.Errorf("%w%s", err, d.advice(err, f.images))
	}
	return nil
}

// pushByDigest pushes to a node's loopback registry, which make deploy runs if REGISTRY is not set.
// Any process on the node can overwrite a tag there, so tags are neither written nor checked.
func (d destination) pushByDigest(ctx context.Context, f files) error {
	all, err := d.uploads(f)
	if err != nil {
		return err
	}
	for _, u := range all {
		digest, err := u.content.Digest()
		if err != nil {
			return err
		}
		if err := remote.Push(u.tag.Digest(digest.String()), u.content, remote.WithContext(ctx)); err != nil {
			return fmt.Errorf("push %s: %w", u.tag.Repository, err)
		}
	}
	return nil
}

// uploads reads the images, and the chart if the destination takes one.
func (d destination) uploads(f files) ([]upload, error) {
	var all []upload
	for i, p := range programs {
		image, err := readImage(filepath.Join(f.images, p.name))
		if err != nil {
			return nil, fmt.Errorf("read the image of %s: %w", p.name, err)
		}
		all = append(all, upload{d.images[i], image})
	}
	if d.chart == nil {
		return all, nil
	}
	chart, err := readChart(f.chart, f.version)
	if err != nil {
		return nil, fmt.Errorf("read the chart: %w", err)
	}
	return append(all, upload{*d.chart, chart}), nil
}

// readImage returns the only image of the OCI layout in dir, with all its architectures.
func readImage(dir string) (v1.ImageIndex, error) {
	all, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return nil, err
	}
	list, err := all.IndexManifest()
	if err != nil {
		return nil, err
	}
	if len(list.Manifests) != 1 {
		return nil, fmt.Errorf("%s has %d images, want one", dir, len(list.Manifests))
	}
	return all.ImageIndex(list.Manifests[0].Digest)
}

// push uploads all items, with Docker's or Podman's credentials. It fails first if a tag already
// has different content, because nodes that have cached the tag would not pull it again.
func push(ctx context.Context, all []upload, out io.Writer) error {
	options := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	for _, u := range all {
		if err := u.checkUnchanged(options, out); err != nil {
			return err
		}
	}
	for _, u := range all {
		if err := remote.Push(u.tag, u.content, options...); err != nil {
			return fmt.Errorf("push %s: %w", u.tag, err)
		}
		fmt.Fprintln(out, "pushed", u.tag)
	}
	return nil
}

var errExists = errors.New("exists with other content: choose a new version, as in VERSION=v0.2.1")

// checkUnchanged returns an error if the tag exists with different content. If the registry denies
// the lookup, it only prints a note to out.
func (u upload) checkUnchanged(options []remote.Option, out io.Writer) error {
	there, err := remote.Head(u.tag, options...)
	switch {
	case statusOf(err) == http.StatusNotFound:
		return nil
	case denied(err): // some registries deny access to missing tags; a wrong login fails the push
		fmt.Fprintf(out, "the registry does not say whether %s exists (HTTP %d)\n", u.tag, statusOf(err))
		return nil
	case err != nil:
		return fmt.Errorf("look for %s: %w", u.tag, err)
	}
	digest, err := u.content.Digest()
	if err == nil && digest != there.Digest {
		return fmt.Errorf("%s %w", u.tag, errExists)
	}
	return err
}

// statusOf returns the HTTP status of a registry error, or 0 for any other error.
func statusOf(err error) int {
	if e, ok := errors.AsType[*transport.Error](err); ok {
		return e.StatusCode
	}
	return 0
}

func denied(err error) bool {
	return statusOf(err) == http.StatusUnauthorized || statusOf(err) == http.StatusForbidden
}

// advice returns the lines to append to a push error: the likely fix, and commands that copy the
// images in dir by hand.
func (d destination) advice(err error, dir string) string {
	if errors.Is(err, errExists) {
		return ""
	}
	var b strings.Builder
	host := d.images[0].RegistryStr()
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case denied(err):
		fmt.Fprintf(&b, "\nLog in with an account that may push: docker login %s", host)
	case errors.Is(err, http.ErrSchemeMismatch):
		fmt.Fprintf(&b, "\n%s speaks plain HTTP. If that is intended, add PLAIN_HTTP=true.", host)
	case untrusted:
		fmt.Fprintf(&b, "\nMake this machine trust the certificate of %s. On Linux, SSL_CERT_FILE=ca.pem does that.", host)
	}
	b.WriteString("\nEverything is built. Run the command again, or copy the images with another tool:")
	for i, p := range programs {
		fmt.Fprintf(&b, "\n  skopeo copy --all oci:%s docker://%s", filepath.Join(dir, p.name), d.images[i])
	}
	b.WriteString("\nTo do without a registry, see docs/install.md#without-a-registry.")
	return b.String()
}
