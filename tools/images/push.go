package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// push copies the images in dir to a registry, with Docker's or Podman's credentials.
// It never changes a version that is there: nodes that have it would not pull again.
func push(ctx context.Context, dir, registry, version string, out io.Writer) error {
	options := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	tags, images := make([]name.Tag, len(programs)), make([]v1.ImageIndex, len(programs))
	for i, p := range programs {
		var err error
		if tags[i], err = name.NewTag(registry+"/"+p.name+":"+version, name.StrictValidation); err != nil {
			return err
		}
		if images[i], err = readImage(filepath.Join(dir, p.name)); err != nil {
			return fmt.Errorf("read the image of %s: %w", p.name, err)
		}
		if err := checkUnchanged(tags[i], images[i], options); err != nil {
			return err
		}
	}
	for i, tag := range tags {
		if err := remote.WriteIndex(tag, images[i], options...); err != nil {
			return fmt.Errorf("push %s: %w", tag, err)
		}
		fmt.Fprintln(out, "pushed", tag)
	}
	return nil
}

// readImage returns the one image of a layout, with all its architectures.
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

// checkUnchanged accepts a tag that is free, or that names this image already.
func checkUnchanged(tag name.Tag, image v1.ImageIndex, options []remote.Option) error {
	there, err := remote.Head(tag, options...)
	if e, ok := errors.AsType[*transport.Error](err); ok && e.StatusCode == http.StatusNotFound {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for %s: %w", tag, err)
	}
	digest, err := image.Digest()
	if err == nil && digest != there.Digest {
		return fmt.Errorf("%s exists with other content: choose a new version", tag)
	}
	return err
}
