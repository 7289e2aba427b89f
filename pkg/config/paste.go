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

// pasteDamage finds the first line of text with a Markdown fence or a non-ASCII space, as left by
// copying from a web page or chat. It returns the line number and an explanation, or 0 and "". The
// YAML parser reports these mistakes too late or too vaguely.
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

// KeepalivedHint returns migration advice if text looks like a keepalived.conf, and "" otherwise.
func KeepalivedHint(text []byte) string {
	if !vrrpInstance.Match(text) {
		return ""
	}
	return "this is a keepalived.conf, which is not converted. For the control plane's address, run announcer control-plane manifest " +
		"(see docs/control-plane.md). For addresses of Services, write a pool"
}
