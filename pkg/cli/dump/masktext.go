package dump

import (
	"regexp"
	"strings"
)

// Patterns for secrets that are recognizable by their format alone.
var (
	pemBlock = regexp.MustCompile(`-----BEGIN [^-\n]+-----(?:(?s:.*?)-----END [^-\n]+-----|(?:[A-Za-z0-9+/=\s]|\\[nr])*)`)
	userInfo = regexp.MustCompile(`([A-Za-z][\w+.-]*://[^\s/:@"']*:|\b[\w.%+-]+:)([^\s"']+)@([\w.\[-]+)`)
	bearer   = regexp.MustCompile(`(?i)\b(bearer\s+)[\w.~+/=-]{16,}`)
	webToken = regexp.MustCompile(`\beyJ[\w-]+\.[\w-]+\.[\w-]*`)
	keyToken = regexp.MustCompile(`\b(?:gh[pousr]_\w{20,}|github_pat_\w{20,}|glpat-[\w-]{16,}|xox[a-z]-[\w-]{10,}|AKIA[0-9A-Z]{16}|AGE-SECRET-KEY-1\w+)`)
)

// Patterns for secrets that are recognizable by the name before them.
var (
	named       = regexp.MustCompile(`((?:\b(?i:api|access|private|secret|signing) )?[A-Za-z_][\w.-]*)(\\*["'\x60]?[ \t]*(?:=>|[:=])[ \t]*)`)
	flagged     = regexp.MustCompile(`(--?[A-Za-z][\w-]*)([ \t]+)([^\s-]\S*)`)
	neighbor    = regexp.MustCompile(`(?m)(\b(?:neighbor \S+ password|message-digest-key \d+ md5|key-string)[ \t]+)[^\n]+`) // FRR's configuration syntax
	element     = regexp.MustCompile(`<([\w.:-]+)>([^<]+)</`)
	opening     = regexp.MustCompile("^\\\\*[\"'`]")
	blockMark   = regexp.MustCompile(`^[|>][-+0-9]*$`)
	blockScalar = regexp.MustCompile(`^([ \t]*(?:- +)?)["']?([\w.-]+)["']?[ \t]*:[ \t]*(?:[|>][-+0-9]*)?[ \t]*(?:#.*)?$`)
)

// maskText replaces the secrets in free text, such as a log or a configuration file, with MASKED.
func maskText(text string) string { return maskNamed(maskByFormat(maskBlocks(text)), false) }

// maskError masks the secrets in an error message. Unlike maskText, it keeps several unquoted words
// after a name such as "token:", because they explain the error.
func maskError(text string) string { return maskNamed(maskByFormat(text), true) }

// maskByFormat masks the secrets that are recognizable by their format: PEM blocks, passwords in URLs,
// well-known kinds of tokens, and FRR passwords.
func maskByFormat(text string) string {
	text = pemBlock.ReplaceAllString(text, maskedAs)
	text = userInfo.ReplaceAllStringFunc(text, func(found string) string {
		parts := userInfo.FindStringSubmatch(found)
		if parts[3] == "sha256" { // an image reference, name:tag@sha256:...
			return found
		}
		return parts[1] + maskedAs + "@" + parts[3]
	})
	text = bearer.ReplaceAllString(text, "${1}"+maskedAs)
	text = neighbor.ReplaceAllString(text, "${1}"+maskedAs)
	return keyToken.ReplaceAllString(webToken.ReplaceAllString(text, maskedAs), maskedAs)
}

// maskBlocks masks multi-line YAML values whose key suggests a secret. It replaces the indented
// lines or list items below the key with one MASKED line.
func maskBlocks(text string) string {
	var out strings.Builder
	inside, shown := -1, false // the secret key's indentation, or -1; whether MASKED was written
	for line := range strings.Lines(text) {
		rest := strings.TrimLeft(line, " \t")
		indent := len(line) - len(rest)
		item := indent == inside && strings.HasPrefix(rest, "- ")
		if inside >= 0 && (indent > inside || item || strings.TrimSpace(rest) == "") {
			if !shown {
				out.WriteString(strings.Repeat(" ", inside+2) + maskedAs + "\n")
			}
			shown = true
			continue
		}
		inside, shown = -1, false
		out.WriteString(line)
		if key := blockScalar.FindStringSubmatch(strings.TrimRight(line, "\r\n")); key != nil && isSecret(key[2]) {
			inside = len(key[1])
		}
	}
	return out.String()
}

// maskNamed masks each value that follows a name such as "password", in XML elements, flags and
// key/value pairs. If sentences is true, it keeps unquoted values of several words.
func maskNamed(text string, sentences bool) string {
	text = element.ReplaceAllStringFunc(text, func(found string) string {
		if parts := element.FindStringSubmatch(found); isSecret(parts[1]) {
			return "<" + parts[1] + ">" + maskedAs + "</"
		}
		return found
	})
	text = flagged.ReplaceAllStringFunc(text, func(found string) string {
		if parts := flagged.FindStringSubmatch(found); isSecret(parts[1]) {
			return parts[1] + parts[2] + maskedAs
		}
		return found
	})
	var out strings.Builder
	for {
		at := named.FindStringSubmatchIndex(text)
		if at == nil {
			out.WriteString(text)
			return out.String()
		}
		name, before, rest := text[at[2]:at[3]], text[:at[2]], text[at[1]:]
		out.WriteString(text[:at[1]])
		if isSecret(name) && !strings.HasSuffix(before, "/") && !strings.HasSuffix(strings.ToLower(before), "the ") {
			shown, after := maskValue(rest, text[at[4]:at[5]], sentences)
			out.WriteString(shown)
			rest = after
		}
		text = rest
	}
}

// maskValue masks the value at the start of text, which followed a secret's name and separator,
// such as "=" or ": ". It returns the replacement and the rest of text. If sentences is true, it
// keeps an unquoted value of several words.
func maskValue(text, separator string, sentences bool) (shown, after string) {
	line, _, _ := strings.Cut(text, "\n")
	if quote := opening.FindString(text); quote != "" {
		if end := closingQuote(text[len(quote):], quote); end >= 0 {
			return quote + maskedAs + quote, text[len(quote)+end+len(quote):]
		}
	} else if end := strings.IndexAny(line, " \t&;\"'"); strings.HasSuffix(separator, "=") && end >= 0 {
		line = line[:end] // the value is part of a list, a command line or a URL
	}
	value := strings.TrimSpace(line)
	if value == "" || value == maskedAs || blockMark.MatchString(value) || sentences && strings.Contains(value, " ") {
		return "", text
	}
	return maskedAs, text[len(strings.TrimRight(line, "\r")):]
}

// closingQuote returns the index of the first unescaped quote in text, or -1 if there is none.
func closingQuote(text, quote string) int {
	for from := 0; ; {
		i := strings.Index(text[from:], quote)
		if i < 0 {
			return -1
		}
		if i += from; i == 0 || text[i-1] != '\\' {
			return i
		}
		from = i + 1
	}
}
