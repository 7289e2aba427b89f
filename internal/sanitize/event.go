package sanitize

import "strings"

// maxEventBytes is the longest event message that the API server accepts.
const maxEventBytes = 1024

// Event truncates text to the maximum length of a Kubernetes event's message.
func Event(text string) string { return Cut(text, maxEventBytes) }

// EventLine is like Event, but first joins the lines with semicolons, because kubectl shows only
// one line.
func EventLine(text string) string { return Event(strings.ReplaceAll(text, "\n", "; ")) }
