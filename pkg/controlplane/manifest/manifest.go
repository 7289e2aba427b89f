// Package manifest generates the static pod and the systemd unit that manage the control plane's
// virtual IP. It fills a command line into pod.tmpl or unit.tmpl; start with these files.
//
// It avoids text/template, whose use of reflection prevents the linker from dropping unused
// methods. That would cost every announcer megabytes of memory.
package manifest

import (
	_ "embed"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

var (
	//go:embed pod.tmpl
	pod string

	//go:embed unit.tmpl
	unit string
)

// Pod writes the manifest of a static pod that runs image with args and can read the given host
// files. The pod mounts their directories, because a bind-mounted file keeps its old contents when
// the host replaces it by a rename.
func Pod(w io.Writer, image string, args, files []string) error {
	var directories []string
	for _, file := range files {
		if filepath.Dir(file) == "/" {
			return fmt.Errorf("%q: move it to a directory that the pod can mount, such as /etc/kubernetes", file)
		}
		directories = append(directories, filepath.Dir(file))
	}
	slices.Sort(directories)
	var list, mounts, volumes string
	for _, arg := range args {
		list += fmt.Sprintf("\n    - %q", strings.ReplaceAll(arg, "$", "$$")) // the kubelet expands variables
	}
	for i, path := range slices.Compact(directories) {
		mounts += fmt.Sprintf("\n    - {name: dir-%d, mountPath: %q, readOnly: true}", i, path)
		volumes += fmt.Sprintf("\n  - {name: dir-%d, hostPath: {path: %q, type: Directory}}", i, path)
	}
	fill := strings.NewReplacer("{{image}}", strconv.Quote(image), "{{args}}", list, "{{mounts}}", mounts, "{{volumes}}", volumes)
	_, err := fill.WriteString(w, pod)
	return err
}

// Unit writes a systemd unit that runs program with args.
func Unit(w io.Writer, program string, args []string) error {
	escape := strings.NewReplacer("$", "$$", "%", "%%") // systemd expands both
	words := append([]string{program}, args...)
	for i := range words {
		words[i] = strconv.Quote(escape.Replace(words[i]))
	}
	_, err := io.WriteString(w, strings.Replace(unit, "{{command}}", strings.Join(words, " "), 1))
	return err
}
