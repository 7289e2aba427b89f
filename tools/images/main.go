// Command images builds and pushes the container images of a release without a container engine.
// Each image contains only a static binary and its bill of materials. Builds are reproducible for
// the same source and Go version. It is a separate module, to keep its dependencies out of the
// product.
//
//	go run . -version v0.21.0 -out ../../dist/images
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills at once
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "images:", err)
		}
		os.Exit(1)
	}
}

// platforms are the architectures that a release has images for.
const platforms = "amd64,arm64"

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("images", flag.ContinueOnError)
	root := fs.String("root", "../..", "the `directory` of the repository")
	version := fs.String("version", "", "the `version`: the image tag, which the programs also report")
	dir := fs.String("out", "", "write the images into this `directory`")
	arch := fs.String("arch", platforms, "the `architectures` to build for")
	program := fs.String("program", "", "build the image of this `program` only; default: all")
	built := fs.String("built", "", "take the programs from this `directory` instead of building them; -program may then name any binary")
	registry := fs.String("push", "", "build nothing, and push the images in -out to this `registry`")
	chart := fs.String("chart", "", "with -push: also push the chart's archive in this `file`")
	plainHTTP := fs.Bool("plain-http", false, "with -push: let the registry speak HTTP without TLS")
	byDigest := fs.Bool("by-digest", false, "with -push: write no tag, and use no login")
	dryRun := fs.Bool("dry-run", false, "with -push: only print the tags that would be pushed")
	describe := fs.String("describe", "", "build nothing, and print the bill of materials of the program in this `file`")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *version == "" || *dir == "" && *describe == "" {
		return errors.New("-version and -out are required")
	}
	if *registry != "" {
		to, err := newDestination(*registry, *version, *chart != "", *plainHTTP)
		if err != nil {
			return err
		}
		if *dryRun {
			to.printPlan(out)
			return nil
		}
		all := files{*dir, *chart, *version}
		if *byDigest {
			return to.pushByDigest(ctx, all)
		}
		return to.publish(ctx, all, out)
	}
	architectures := strings.Split(*arch, ",")
	if err := checkArchitectures(architectures); err != nil {
		return err
	}
	chosen, err := choose(*program, *built != "")
	if err != nil {
		return err
	}
	b := builder{root: *root, version: *version, out: *dir, built: *built}
	if b.commit, b.created, err = source(ctx, *root); err != nil {
		return err
	}
	if *describe != "" {
		return b.describe(*describe, out)
	}
	for _, p := range chosen {
		if err := b.write(ctx, p, architectures); err != nil {
			return fmt.Errorf("make the image of %s: %w", p.name, err)
		}
		fmt.Fprintf(out, "%s:%s for %s in %s\n", p.name, *version, *arch, filepath.Join(*dir, p.name))
	}
	return nil
}

// checkArchitectures returns an error unless all architectures are 64-bit. The programs do not
// compile for the others.
func checkArchitectures(architectures []string) error {
	wide := []string{"amd64", "arm64", "loong64", "mips64", "mips64le", "ppc64", "ppc64le", "riscv64", "s390x"}
	for _, arch := range architectures {
		if !slices.Contains(wide, arch) {
			return fmt.Errorf("cannot build for %q: name 64-bit architectures as Go does, such as ARCHITECTURES=%s", arch, platforms)
		}
	}
	return nil
}

// choose returns the named program, or all our programs if name is empty. An unknown name is an
// error unless foreign is set, in which case that program runs as root.
func choose(name string, foreign bool) ([]program, error) {
	if name == "" {
		return programs, nil
	}
	for _, p := range programs {
		if p.name == name {
			return []program{p}, nil
		}
	}
	if foreign {
		return []program{{name, "0:0"}}, nil
	}
	return nil, fmt.Errorf("there is no image of a program %q", name)
}

// source returns the commit that is checked out in root, and its time. Without a Git repository, as
// in a tarball, it returns "" and the Unix epoch.
func source(ctx context.Context, root string) (string, time.Time, error) {
	if _, err := os.Stat(filepath.Join(root, ".git")); errors.Is(err, os.ErrNotExist) {
		return "", time.Unix(0, 0).UTC(), nil
	}
	head, err := commit(ctx, root)
	if err != nil {
		return "", time.Time{}, err
	}
	created, err := commitTime(ctx, root)
	return head, created, err
}

// commit returns the hash of HEAD, followed by "-dirty" if a file that goes into the build differs
// from it.
func commit(ctx context.Context, root string) (string, error) {
	out, err := exec.CommandContext(ctx, "bash", filepath.Join(root, "scripts", "version"), "--commit").Output()
	if err != nil {
		return "", fmt.Errorf("scripts/version --commit: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// commitTime returns the commit time of HEAD. It is the only timestamp in an image, which keeps
// builds reproducible.
func commitTime(ctx context.Context, root string) (time.Time, error) {
	out, err := git(ctx, root, "log", "-1", "--format=%ct")
	if err != nil {
		return time.Time{}, err
	}
	seconds, err := strconv.ParseInt(out, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the time of the commit: %w", err)
	}
	return time.Unix(seconds, 0).UTC(), nil
}

// git runs a git command in root, and returns its trimmed output.
func git(ctx context.Context, root string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", root}, args...)...).Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
