package config

import (
	"encoding/json"
	"fmt"
	"regexp"
)

// jsonEscape matches the JSON escapes that the YAML parser rejects: an escaped slash, and the
// surrogate pair of a character above U+FFFF, such as an emoji. It also matches an escaped
// backslash, so that the following text is not mistaken for an escape.
var jsonEscape = regexp.MustCompile(`\\\\|\\/|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}`)

// RewriteJSONEscapes replaces the JSON escapes that the YAML parser rejects (\/ and surrogate
// pairs) with YAML equivalents. Line numbers are preserved.
func RewriteJSONEscapes(text string) string {
	return jsonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		var character string
		if escape == `\\` || json.Unmarshal([]byte(`"`+escape+`"`), &character) != nil {
			return escape
		}
		if character == "/" {
			return character
		}
		return fmt.Sprintf(`\U%08X`, []rune(character)[0])
	})
}
