package migrate

import (
	"net/netip"
	"regexp/syntax"
	"slices"
	"strings"

	"go4.org/netipx"
)

// edges returns the first and last addresses of the CIDR in text. ok is false if text is not a CIDR
// with more than two addresses.
func edges(text string) (first, last string, ok bool) {
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix.Addr().BitLen()-prefix.Bits() < 2 {
		return "", "", false
	}
	whole := netipx.RangeOfPrefix(prefix)
	return whole.From().String(), whole.To().String(), true
}

// maxGlobs limits the number of globs that one regular expression may expand to.
const maxGlobs = 16

// globsOf converts a regular expression to globs that together match exactly the same names. As
// usual, an unanchored expression matches anywhere in a name. ok is false if it cannot be converted
// exactly within maxGlobs globs.
func globsOf(expression string) (out []string, ok bool) {
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, false
	}
	all := alternatives(parsed)
	for _, parts := range all {
		text, ok := glob(parts)
		if !ok {
			return nil, false
		}
		if !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out, len(all) <= maxGlobs
}

// alternatives expands the groups and alternations in p into flat sequences, so a(b|c) yields ab
// and ac. It returns at most maxGlobs+1 sequences.
func alternatives(p *syntax.Regexp) (out [][]*syntax.Regexp) {
	switch p.Op {
	case syntax.OpAlternate:
		for _, sub := range p.Sub {
			out = append(out, alternatives(sub)...)
		}
	case syntax.OpConcat, syntax.OpCapture:
		out = [][]*syntax.Regexp{nil}
		for _, sub := range p.Sub {
			var longer [][]*syntax.Regexp
			ends := alternatives(sub)
			for _, start := range out {
				for _, end := range ends {
					longer = append(longer, slices.Concat(start, end))
				}
			}
			out = longer[:min(len(longer), maxGlobs+1)]
		}
	default:
		out = [][]*syntax.Regexp{{p}}
	}
	return out[:min(len(out), maxGlobs+1)]
}

// glob converts a sequence of regular expression nodes to a glob, adding * at each unanchored end.
// It returns false if there is no equivalent glob.
func glob(parts []*syntax.Regexp) (string, bool) {
	before, after := "*", "*"
	if len(parts) > 0 && parts[0].Op == syntax.OpBeginText {
		before, parts = "", parts[1:]
	}
	if n := len(parts); n > 0 && parts[n-1].Op == syntax.OpEndText {
		after, parts = "", parts[:n-1]
	}
	out := before
	for i, p := range parts {
		text, ok := piece(p, after != "" && i == len(parts)-1)
		if !ok {
			return "", false
		}
		out += text
	}
	out += after
	for strings.Contains(out, "**") {
		out = strings.ReplaceAll(out, "**", "*")
	}
	return out, out != ""
}

// piece converts one regular expression node to a glob fragment, and reports whether that is
// possible. open means that the node ends an unanchored expression, so any text may follow.
func piece(p *syntax.Regexp, open bool) (string, bool) {
	switch p.Op {
	case syntax.OpEmptyMatch:
		return "", true
	case syntax.OpLiteral:
		text := string(p.Rune)
		return text, p.Flags&syntax.FoldCase == 0 && !strings.ContainsAny(text, `*?[]\/`)
	case syntax.OpAnyCharNotNL, syntax.OpAnyChar:
		return "?", true
	case syntax.OpCharClass:
		return class(p.Rune)
	case syntax.OpStar, syntax.OpPlus, syntax.OpQuest:
		return repeated(p, open)
	}
	return "", false
}

// repeated converts a regular expression repetition (*, + or ?) to a glob fragment, and reports
// whether that is possible. It works for .* and .+, and for other repetitions only if open is true,
// meaning that any text may follow.
func repeated(p *syntax.Regexp, open bool) (string, bool) {
	sub := p.Sub[0]
	any := sub.Op == syntax.OpAnyCharNotNL || sub.Op == syntax.OpAnyChar
	switch {
	case p.Op == syntax.OpStar && any, p.Op != syntax.OpPlus && open:
		return "*", true
	case p.Op == syntax.OpPlus && (any || open):
		text, ok := piece(sub, false)
		return text + "*", ok
	}
	return "", false
}

// class converts a character class, given as pairs of range bounds, to a glob such as [a-z0-9]. It
// returns false unless all bounds are letters, digits or characters that are safe inside brackets.
func class(pairs []rune) (string, bool) {
	var b strings.Builder
	b.WriteByte('[')
	for i := 0; i+1 < len(pairs); i += 2 {
		for _, r := range pairs[i : i+2] {
			if r < '.' || r > 'z' || strings.ContainsRune(`[]\^/:`, r) {
				return "", false
			}
		}
		b.WriteRune(pairs[i])
		if pairs[i+1] > pairs[i]+1 {
			b.WriteByte('-')
		}
		if pairs[i+1] != pairs[i] {
			b.WriteRune(pairs[i+1])
		}
	}
	b.WriteByte(']')
	return b.String(), len(pairs) > 0
}

// interfaces converts the regular expressions for interface names under key to globs. An expression
// that cannot be converted is reported as a loss.
func (o *object) interfaces(key string) []string {
	var out []string
	for _, expression := range o.stringList(key) {
		out = append(out, o.globs(key, expression)...)
	}
	return distinct(out)
}

// globs converts a regular expression for interface names to globs. If that is impossible, it
// reports a loss at key and returns nil.
func (o *object) globs(key, expression string) []string {
	exact, ok := globsOf(expression)
	var out []string
	for _, text := range exact {
		if head, found := strings.CutSuffix(text, "]*"); found {
			out = append(out, head+"]", head+"]?*") // config.Load rejects ]* as a regular expression
		} else {
			out = append(out, text)
		}
	}
	if !ok || strings.Contains(strings.Join(out, " "), "]*") {
		o.lose(key, "the expression %q cannot be written as a glob; name the interfaces in layer2.interfaces", expression)
		return nil
	}
	if !slices.Equal(exact, []string{expression}) {
		o.note(key, "the regular expression %q becomes the globs %s; without ^ and $, an expression matches anywhere in a name", expression, quoted(out))
	}
	return out
}
