// Package version reports the release and commit of the running program, as recorded by the linker
// or the go command.
package version

import (
	"cmp"
	"runtime/debug"
	"strings"
)

// The linker sets these variables (-X). Both are empty after a plain go build.
var (
	release string // such as v0.1.0
	commit  string // the full hash, with the suffix "-dirty" if there were uncommitted changes
)

// String returns the release and commit of the running program, such as "v0.1.0 (commit 0123abcd,
// dirty)". "dirty" means that it was built with uncommitted changes.
func String() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describe(release, commit, info)
}

// Tag returns the container image tag that matches the running program. For a build without a
// release, it returns the tag in manifests/base.
func Tag() string { return cmp.Or(release, "v0.21.0") }

// describe formats a version such as "v0.1.0 (commit 0123abcd, dirty)". If release or commit is
// empty, it falls back to info. The go command records the commit there when building in a git
// clone, but not in a worktree.
func describe(release, commit string, info *debug.BuildInfo) string {
	commit, dirty := strings.CutSuffix(commit, "-dirty")
	if commit == "" {
		commit, dirty = setting(info, "vcs.revision"), setting(info, "vcs.modified") == "true"
	}
	if commit == "" && info.Main.Sum != "" { // installed by go install, so the module version identifies the source
		return cmp.Or(release, info.Main.Version)
	}
	text := cmp.Or(release, info.Main.Version, "unknown") + " (commit " + cmp.Or(commit, "unknown")
	if dirty {
		text += ", dirty"
	}
	return text + ")"
}

// setting returns the value of the build setting key, or "" if it is absent.
func setting(info *debug.BuildInfo, key string) string {
	for _, s := range info.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}
