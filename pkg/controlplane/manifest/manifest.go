// Package manifest writes the static pod and the systemd unit that keep the
// address of the control plane.
package manifest

import (
	"embed"
	"io"
	"strconv"
	"strings"
	"text/template"
)

//go:embed *.tmpl
var templates embed.FS

// Pod writes a static pod that runs an image and can read some files of the host.
func Pod(w io.Writer, image string, args, files []string) error {
	quote := func(arg string) string { return strconv.Quote(strings.ReplaceAll(arg, "$", "$$")) }
	return render(w, "pod.tmpl", quote, map[string]any{"Image": image, "Args": args, "Files": files})
}

// Unit writes a systemd unit that runs a program.
func Unit(w io.Writer, program string, args []string) error {
	escape := strings.NewReplacer("$", "$$", "%", "%%")
	quote := func(arg string) string { return strconv.Quote(escape.Replace(arg)) }
	return render(w, "unit.tmpl", quote, map[string]any{"Program": program, "Args": args})
}

// render fills in a template. argument protects a text from the expansion of variables.
func render(w io.Writer, name string, argument func(string) string, data any) error {
	t, err := template.New(name).Funcs(template.FuncMap{"argument": argument, "quote": strconv.Quote}).ParseFS(templates, name)
	if err != nil {
		return err
	}
	return t.Execute(w, data)
}
