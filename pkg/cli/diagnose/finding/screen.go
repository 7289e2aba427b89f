package finding

import "strings"

// The lengths of text on a screen, in characters. JSON always has the full text.
const (
	maxLine   = 96  // a longer line is broken between its clauses
	maxQuote  = 160 // another program's message on its own line
	maxClause = 340 // only a clause that contains another program's message is longer
)

// quoteIndent begins each line that contains only another program's message.
const quoteIndent = "  "

// Quote formats another program's message as separate lines of Seen.
func Quote(message string) string {
	return quoteIndent + strings.ReplaceAll(message, "\n", "\n"+quoteIndent)
}

// BreakLines gives each clause of a long line of Seen its own line.
func BreakLines(seen string) string {
	lines := strings.Split(seen, "\n")
	for i, line := range lines {
		if len(line) > maxLine && !strings.HasPrefix(line, quoteIndent) {
			lines[i] = strings.ReplaceAll(line, "; ", ";\n")
		}
	}
	return strings.Join(lines, "\n")
}

// Shorten shortens other programs' messages in Seen, so that they do not hide the advice.
func Shorten(seen string) string {
	lines := strings.Split(seen, "\n")
	for i := range lines {
		lines[i] = shortenLine(lines[i])
	}
	return strings.Join(lines, "\n")
}

func shortenLine(line string) string {
	if strings.HasPrefix(line, quoteIndent) {
		return cutMiddle(line, maxQuote)
	}
	clauses := strings.Split(line, "; ")
	for i := range clauses {
		clauses[i] = cutMiddle(clauses[i], maxClause)
	}
	return strings.Join(clauses, "; ")
}

// cutMiddle limits the length of text. It keeps both ends, because a wrapped error begins with the
// operation and ends with the cause.
func cutMiddle(text string, limit int) string {
	const gap = " ... "
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	keep := (limit - len(gap)) / 2
	return string(runes[:keep]) + gap + string(runes[len(runes)-keep:])
}
