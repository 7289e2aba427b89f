package ui

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// The CSS and JavaScript are inlined, so that the page is a single file.
var (
	//go:embed page.html
	pageTemplate string
	//go:embed page.css
	style template.CSS
	//go:embed page.js
	script template.JS
)

// timeFormat is the format of the page's times, which are all in the time zone of this machine.
const timeFormat = time.DateTime + " MST"

// Policy returns the Content-Security-Policy. The page may run only its own script, and may
// request nothing from another server.
func Policy() string {
	hash := sha256.Sum256([]byte(script))
	return "default-src 'none'; script-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'; connect-src 'self'; " +
		"style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}

func render(w io.Writer, p uiPage) error {
	page, err := template.New("ui").Funcs(template.FuncMap{
		"age":     func(then time.Time) string { return output.Age(then, p.Time) },
		"instant": output.Timestamp,
		"local":   func(t time.Time) string { return t.In(p.Time.Location()).Format(timeFormat) },
		"states":  stateLabels,
		"style":   func() template.CSS { return style },
		"script":  func() template.JS { return script },
	}).Parse(pageTemplate)
	if err != nil {
		return fmt.Errorf("read the template of the page: %w", err)
	}
	return page.Execute(w, p)
}
