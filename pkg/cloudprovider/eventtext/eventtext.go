// Package eventtext fits texts into the messages of events.
package eventtext

import (
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// most is how many bytes the API server takes.
const most = 1024

// Limit cuts a text to what the message of an event may have.
func Limit(text string) string { return printable.Cut(text, most) }

// Line is Limit of a text made one line: kubectl shows no more.
func Line(text string) string { return Limit(strings.ReplaceAll(text, "\n", "; ")) }
