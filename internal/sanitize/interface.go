package sanitize

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Interface makes the name of a network interface safe as one word of a message that programs parse.
// Linux allows almost any byte in such a name. Unprintable characters, invalid UTF-8, backslashes and
// the separators space, comma and semicolon become escapes such as \x2c, one for each byte. Different
// names give different results.
func Interface(name string) string {
	var b strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		character := name[:size]
		name = name[size:]
		printable := utf8.ValidString(character) && unicode.IsPrint(r)
		if printable && !strings.ContainsRune(` ,;\`, r) {
			b.WriteString(character)
			continue
		}
		for i := range size {
			fmt.Fprintf(&b, `\x%02x`, character[i])
		}
	}
	return b.String()
}
