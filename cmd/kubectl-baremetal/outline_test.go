package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"
)

// elements and attributes list everything that the page's template uses, except for its script and
// its internal links. None of them makes a browser fetch or run anything.
var (
	elements = strings.Fields("html head meta title style body h1 h2 p div table tbody tr th td progress br time svg g line circle rect text " +
		"noscript header main footer section h3 a span ul li thead input output b details summary")
	attributes = strings.Fields("lang charset name content class colspan max value datetime title width height role aria-label x y dy x1 x2 y1 y2 cx cy r " +
		"id data-refresh data-key data-state data-states data-nodes data-addresses data-label type placeholder hidden open")
)

// outline returns a page's text, with one line per heading, paragraph and table row, annotated with
// CSS classes. It fails the test if the page has an element or attribute that the template does not
// use.
func outline(t *testing.T, page *html.Node) string {
	t.Helper()
	var out strings.Builder
	for n := range page.Descendants() {
		if n.Type != html.ElementNode {
			continue
		}
		ownScript := n.Data == "script" && n.Parent.Data == "body"
		if !slices.Contains(elements, n.Data) && !ownScript {
			t.Errorf("the page has an element %s", n.Data)
		}
		for _, a := range n.Attr {
			setsFilter := a.Key == "href" && strings.HasPrefix(a.Val, "#q=")
			if !slices.Contains(attributes, a.Key) && !setsFilter {
				t.Errorf("an element %s has an attribute %s=%q", n.Data, a.Key, a.Val)
			}
		}
		if slices.Contains(n.Attr, html.Attribute{Key: "hidden"}) || n.FirstChild == nil {
			continue
		}
		switch n.Data {
		case "title", "h1", "h3", "p", "li":
			fmt.Fprintf(&out, "%s: %s\n", n.Data, shownIn(n))
		case "h2":
			fmt.Fprintf(&out, "\n%s\n", shownIn(n))
		case "tr":
			var cells []string
			for cell := range n.ChildNodes() {
				if cell.Type == html.ElementNode {
					cells = append(cells, shownIn(cell))
				}
			}
			fmt.Fprintln(&out, strings.TrimSpace(strings.Join(cells, " | ")))
		}
	}
	return out.String()
}

// shownIn returns the text of an element, annotated with its colour class, progress bar and
// timestamp.
func shownIn(n *html.Node) string {
	text := textOf(n)
	if bar := find(n, "progress"); bar != nil {
		text = fmt.Sprintf("[%s] %s", strings.TrimSpace(attribute(bar, "class")+" "+attribute(bar, "value")), text)
	}
	if moment := find(n, "time"); moment != nil {
		text += " [" + attribute(moment, "title") + "]"
	}
	for _, class := range strings.Fields(attribute(n, "class")) {
		if class == "good" || class == "bad" || class == "doubt" || class == "alarm" {
			text = class + "(" + text + ")"
		}
	}
	return text
}

// textOf returns the text of an element, with a space for each <br>, and without the fallback text
// of progress bars.
func textOf(n *html.Node) string {
	var out strings.Builder
	for d := range n.Descendants() {
		switch {
		case d.Type == html.TextNode && d.Parent.Data != "progress":
			out.WriteString(d.Data)
		case d.Data == "br":
			out.WriteString(" ")
		}
	}
	return strings.TrimSpace(out.String())
}

// find returns the first descendant of in with the tag name kind, or nil if there is none.
func find(in *html.Node, kind string) *html.Node {
	for n := range in.Descendants() {
		if n.Type == html.ElementNode && n.Data == kind {
			return n
		}
	}
	return nil
}

func attribute(n *html.Node, key string) string {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

// timeless replaces the times, the address of the fake API server and the plugin's version in a
// page's text with placeholders.
func timeless(shown string) string {
	shown = regexp.MustCompile(`\d\w+ ago`).ReplaceAllString(shown, "AGE")
	shown = regexp.MustCompile(`[\d-]{10}[ T][\d:]{8}(Z| [A-Z]+)?`).ReplaceAllString(shown, "TIME")
	shown = regexp.MustCompile(`silent since [^;\n]*`).ReplaceAllString(shown, "silent since TIME")
	shown = regexp.MustCompile(`\(127\.[\d.]+:\d+\)`).ReplaceAllString(shown, "(SERVER)")
	return pluginVersion.ReplaceAllString(shown, "plugin VERSION")
}
