package config

import (
	"bytes"
	"regexp"
)

var (
	fence = regexp.MustCompile("^\\s*(```|~~~)")

	// oddSeparator finds a non-ASCII space where YAML needs a plain one, outside a comment.
	oddSeparator = regexp.MustCompile(`^(\s*-?|[^#"']*:)[^\P{Zs} ]`)

	// vrrpInstance is not indented, so it cannot be part of a value in a YAML mapping.
	vrrpInstance = regexp.MustCompile(`(?m)^vrrp_instance\s+[^\s:]+\s*\{`)
)

// pasteDamage finds the first line of invalid YAML that copying from a web page or a
// chat has broken. The parser notices these only later, or not by name. The cause is
// empty if there is no such line.
func pasteDamage(text []byte) (line int, cause string) {
	for l := range bytes.Lines(text) {
		line++
		switch {
		case fence.Match(l):
			return line, "this is a Markdown code fence: remove it, and the one that closes it"
		case oddSeparator.Match(l):
			return line, Invisible(l)
		}
	}
	return 0, ""
}

// KeepalivedHint says what to do with a text that is a keepalived.conf. It returns ""
// for any other.
func KeepalivedHint(text []byte) string {
	if !vrrpInstance.Match(text) {
		return ""
	}
	return "this is a keepalived.conf, which is not converted. For the control plane's address, run announcer control-plane manifest " +
		"(see docs/control-plane.md). For addresses of Services, write a pool"
}
