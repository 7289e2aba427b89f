package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"
)

// elements and attributes are all that the template of the page has, besides its script and its
// links to itself. None of them makes a browser ask for or run anything.
var (
	elements = strings.Fields("html head meta title style body h1 h2 p div table tbody tr th td progress br time svg g line circle rect text " +
		"noscript header main footer section h3 a span ul li thead input output")
	attributes = strings.Fields("lang charset name content class colspan max value datetime title width height role aria-label x y dy x1 x2 y1 y2 cx cy r " +
		"id data-refresh type placeholder hidden")
)

// outline returns the text of a page, a line for each heading, paragraph and row
// of a table, with the class of what has one. It fails the test if the page has an
// element or an attribute that the template has not.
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
		if slices.Contains(n.Attr, html.Attribute{Key: "hidden"}) {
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

// shownIn returns the text in an element, marked if it is good or bad, and its bar.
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

// textOf returns the text in an element, with a space for each end of a line, and
// without what stands for a bar where none can be drawn.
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

// find returns the first element of a kind in another, nil if there is none.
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

// timeless removes from an outline what differs from run to run.
func timeless(shown string) string {
	shown = regexp.MustCompile(`\d\w+ ago`).ReplaceAllString(shown, "AGE")
	shown = regexp.MustCompile(`[\d-]{10}[ T][\d:]{8}(Z| [A-Z]+)?`).ReplaceAllString(shown, "TIME")
	shown = regexp.MustCompile(`silent since [^;\n]*`).ReplaceAllString(shown, "silent since TIME")
	return pluginVersion.ReplaceAllString(shown, "plugin VERSION")
}
