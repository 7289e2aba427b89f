// Package manifest writes the static pod and the systemd unit that keep the
// address of the control plane.
//
// It does without text/template, whose reflection keeps the linker from dropping
// unused methods. That would cost every announcer megabytes of memory.
package manifest

import (
	_ "embed"
	"fmt"
	"io"
	"strconv"
	"strings"
)

var (
	//go:embed pod.tmpl
	pod string

	//go:embed unit.tmpl
	unit string
)

// Pod writes a static pod that runs an image and can read some files of the host.
func Pod(w io.Writer, image string, args, files []string) error {
	var list, mounts, volumes string
	for _, arg := range args {
		list += fmt.Sprintf("\n    - %q", strings.ReplaceAll(arg, "$", "$$")) // the kubelet expands variables
	}
	for i, path := range files {
		mounts += fmt.Sprintf("\n    - {name: file-%d, mountPath: %q, readOnly: true}", i, path)
		volumes += fmt.Sprintf("\n  - {name: file-%d, hostPath: {path: %q, type: File}}", i, path)
	}
	fill := strings.NewReplacer("{{image}}", strconv.Quote(image), "{{args}}", list, "{{mounts}}", mounts, "{{volumes}}", volumes)
	_, err := fill.WriteString(w, pod)
	return err
}

// Unit writes a systemd unit that runs a program.
func Unit(w io.Writer, program string, args []string) error {
	escape := strings.NewReplacer("$", "$$", "%", "%%") // systemd expands both
	words := append([]string{program}, args...)
	for i := range words {
		words[i] = strconv.Quote(escape.Replace(words[i]))
	}
	_, err := io.WriteString(w, strings.Replace(unit, "{{command}}", strings.Join(words, " "), 1))
	return err
}
