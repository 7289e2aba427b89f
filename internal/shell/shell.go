// Package shell quotes the values in commands that are printed for users to run. Users copy these
// commands into a privileged shell, and a value may come from an object that a tenant wrote.
package shell

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// plainWord matches the values that no shell expands or splits.
var plainWord = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.,:/=@+-]*$|^[:/.][A-Za-z0-9_.:/-]*$`)

// escaper moves the characters that are special inside single quotes out of them. The backslash is
// special only in fish.
var escaper = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// Quote quotes value so that a shell reads it as one literal word. Names and IP addresses need no
// quotes. Control characters become visible escapes, so that the command stays on one line.
func Quote(value string) string {
	if plainWord.MatchString(value) {
		return value
	}
	return "'" + escaper.Replace(sanitize.Line(value)) + "'"
}

// Command formats a command like fmt.Sprintf, and quotes each value. The only verb is %s.
func Command(format string, values ...any) string {
	quoted := make([]any, len(values))
	for i, value := range values {
		quoted[i] = Quote(fmt.Sprint(value))
	}
	return fmt.Sprintf(format, quoted...)
}
