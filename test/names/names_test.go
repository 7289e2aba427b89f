// Package names keeps docs/reference/names.md in sync with the constants in the code. That page
// lists every name that the product reads from or writes to API objects.
package names

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

const (
	root      = "../.."
	reference = root + "/docs/reference/names.md"
	domain    = "ccm-baremetal.io/"
)

// about gives the object that carries a name, and either an annotation's writer or an event's type.
type about struct{ on, writer string }

// annotations lists all of the product's annotations.
var annotations = map[string]about{
	domain + "addresses":      {"Service", "you"},
	domain + "pool":           {"Service", "you"},
	domain + "address-count":  {"Service", "you"},
	domain + "sharing-key":    {"Service", "you"},
	domain + "ignore":         {"Service", "you"},
	domain + "mark-dead-pods": {"Service", "you"},
	domain + "egress":         {"Service", "you"},
	domain + "decline":        {"Service", "you"},
	domain + "stay-with-pod":  {"Service", "you"},
	domain + "drain":          {"Node", "you, or `kubectl baremetal drain`"},
	domain + "node-labels":    {"Node", "`ccm-baremetal`"},
	domain + "metal3":         {"ConfigMap `ccm-baremetal-accepted`", "`ccm-baremetal`"},
	domain + "refused":        {"ConfigMap `ccm-baremetal-accepted`", "`ccm-baremetal`"},
}

// others describes the names under our domain that are not annotations.
var others = map[string]string{
	domain + "Allocated":    "Service condition, set by `ccm-baremetal`: [reasons](services.md#status)",
	domain + "Placed":       "Service condition that records the [home](failover.md#homes) (assigned node) of each address",
	domain + "Announced":    "Service condition, set by the announcers; `AnnouncedByOthers` by `ccm-baremetal`, and `NoAnnouncer` by either: [reasons](services.md#status)",
	domain + "announcer":    "`loadBalancerClass` of the Services that ccm-baremetal manages, unless `services.loadBalancerClass` overrides it",
	domain + "v1alpha1":     "`apiVersion` of the [configuration](configuration.md)",
	domain + "witness/v1":   "label used to derive the keys that sign reports of dead nodes",
	domain + "gossip/v1":    "label used to derive gossip keys",
	domain + "gossip/v1/id": "label used to derive the IDs of gossip keys",
}

// events are the reasons of Events, besides those of the conditions.
var events = map[string]about{
	"ConfigurationAccepted": {"ConfigMap `ccm-baremetal`", "Normal"},
	"ConfigurationRefused":  {"ConfigMap `ccm-baremetal`", "Warning"},
	"Released":              {"Service", "Normal"},
	"AddressDeclined":       {"Service", "Warning"},
	"Renumbered":            {"Service", "Normal"},
	"SubnetWaiting":         {"ConfigMap `ccm-baremetal`", "Warning"},
	"SubnetChanged":         {"ConfigMap `ccm-baremetal`", "Normal"},
	"Announcing":            {"Service", "Normal"},
	"EgressIncomplete":      {"Service", "Warning"},
	"SubnetBoundary":        {"Service", "Warning"},
	"OtherNamespaceJoined":  {"Service", "Warning"},
	"SharingEnded":          {"Service", "Warning"},
	"SourceRangesIgnored":   {"Service", "Warning"},
	"FamilyClosed":          {"Service", "Warning"},
	"DuplicateAddress":      {"Service", "Warning"},
	"UnknownAnnotation":     {"Service", "Warning"},
	"StatusNotWritten":      {"Service", "Warning"},
	"StatusOverwritten":     {"Service", "Warning"},
	"ExternalIPConflict":    {"Service", "Warning"},
	"Metal3Unavailable":     {"ConfigMap `ccm-baremetal-accepted`", "Warning"},
	"Metal3Available":       {"ConfigMap `ccm-baremetal-accepted`", "Normal"},
	"ForwardingFault":       {"Node", "Warning"},
	"NodeDead":              {"Node", "Warning"},
	"NodeNotInitialized":    {"Node", "Warning or Normal"},
	"PossibleNodeDeletion":  {"Node", "Warning"},
	"NodeDeletionHeld":      {"Node", "Warning"},
	"NodeLabelsNotWritten":  {"Node", "Warning"},
	"NodeAddressesReplaced": {"Node", "Warning"},
}

// A constant is a constant declaration found in the source.
type constant struct{ name, kind, value, comment string }

// constants returns the constants declared in the non-test files below dir.
func constants(t *testing.T, dir string) []constant {
	t.Helper()
	var all []constant
	err := filepath.WalkDir(filepath.Join(root, dir), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			if g, ok := declaration.(*ast.GenDecl); ok && g.Tok == token.CONST {
				all = append(all, declared(g)...)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func declared(g *ast.GenDecl) []constant {
	var all []constant
	for _, s := range g.Specs {
		v := s.(*ast.ValueSpec)
		for i, name := range v.Names {
			if i >= len(v.Values) {
				continue
			}
			c := constant{name: name.Name, value: text(v.Values[i])}
			if kind, ok := v.Type.(*ast.Ident); ok {
				c.kind = kind.Name
			}
			for _, comment := range []*ast.CommentGroup{v.Comment, v.Doc, g.Doc} {
				if c.comment == "" {
					c.comment = strings.Join(strings.Fields(comment.Text()), " ")
				}
			}
			all = append(all, c)
		}
	}
	return all
}

// text evaluates a string literal, or an expression of the form prefix + literal. It returns "" for
// any other expression.
func text(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if s, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return s
		}
	case *ast.BinaryExpr:
		if first, ok := e.X.(*ast.Ident); ok && first.Name == "prefix" {
			return domain + text(e.Y)
		}
	}
	return ""
}

// meaning returns the constant's comment without the leading name and the note about API changes.
func (c constant) meaning() string {
	said, _, _ := strings.Cut(c.comment, " Changing ")
	said = strings.TrimSuffix(strings.TrimPrefix(said, c.name+" "), ".")
	return said
}

// ours returns the constants whose value starts with our domain, by value.
func ours(t *testing.T) map[string]constant {
	t.Helper()
	all := map[string]constant{}
	for _, c := range slices.Concat(constants(t, "pkg"), constants(t, "internal"), constants(t, "cmd")) {
		if strings.HasPrefix(c.value, domain) && c.value != domain && all[c.value].comment == "" {
			all[c.value] = c
		}
	}
	// The default class is a value in a table, and no constant.
	all[domain+"announcer"] = constant{}
	return all
}

func TestEveryNameOfOurDomainIsKnown(t *testing.T) {
	found := slices.Sorted(maps.Keys(ours(t)))
	known := slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Keys(annotations)), slices.Collect(maps.Keys(others)))))
	if !slices.Equal(found, known) {
		t.Errorf("the code has\n%q\nand the lists here\n%q", found, known)
	}
}

// reasons returns the constants that are used only as event reasons, by value.
func reasons(t *testing.T) map[string]constant {
	t.Helper()
	exported := []string{"Announcing", "ReasonNodeDead", "ReasonNotInitialized", "ReasonOverwritten", "ReasonNotWritten"}
	all := map[string]constant{}
	for _, c := range slices.Concat(constants(t, "pkg"), constants(t, "internal")) {
		if strings.HasPrefix(c.name, "reason") || slices.Contains(exported, c.name) {
			all[c.value] = c
		}
	}
	return all
}

func TestEveryReasonOfAnEventIsKnown(t *testing.T) {
	found, known := slices.Sorted(maps.Keys(reasons(t))), slices.Sorted(maps.Keys(events))
	if !slices.Equal(found, known) {
		t.Errorf("the code has\n%q\nand the list here\n%q", found, known)
	}
}

// The comment of each of the announcers' own reasons for Announced starts with the condition's
// status.
func TestEveryReasonOfAnnouncedIsExplained(t *testing.T) {
	page, err := os.ReadFile(root + "/docs/reference/services.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for _, c := range constants(t, "pkg/announcer/report/status") {
		status, _, said := strings.Cut(c.comment, ": ")
		if !said || status != "True" && status != "False" {
			continue
		}
		rows++
		if row := "| " + status + " | `" + c.value + "` |"; !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/services.md has no row %q: %s", row, c.comment)
		}
	}
	if rows < 5 {
		t.Errorf("there are %d reasons", rows)
	}
}

// The manual must explain every reason of the Allocated condition.
func TestEveryReasonOfAllocatedIsExplained(t *testing.T) {
	page, err := os.ReadFile(root + "/docs/reference/services.md")
	if err != nil {
		t.Fatal(err)
	}
	all := typed(t, "pkg/cloudprovider/ipam")
	for _, c := range all {
		if !strings.Contains(string(page), "`"+c.value+"`") {
			t.Errorf("docs/reference/services.md does not explain %s: %s", c.value, c.meaning())
		}
	}
	if len(all) < 10 {
		t.Errorf("there are %d reasons", len(all))
	}
}

// typed returns the constants of type Reason in a package, by value.
func typed(t *testing.T, dir string) []constant {
	t.Helper()
	all := slices.DeleteFunc(constants(t, dir), func(c constant) bool { return c.kind != "Reason" })
	slices.SortFunc(all, func(a, b constant) int { return strings.Compare(a.value, b.value) })
	return all
}

// A guide is a page of the reference that explains some names in its own tables. names.md only lists those.
type guide struct {
	title, file, text string
	names             []string // the names that it has been found to explain
}

func readGuide(t *testing.T, title, file string) *guide {
	t.Helper()
	text, err := os.ReadFile(root + "/docs/reference/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return &guide{title: title, file: file, text: string(text)}
}

// explains reports whether a row of the guide's tables begins with name, and records the name if so. The
// row may also begin with a condition's status, or with other names.
func (g *guide) explains(name string) bool {
	row := regexp.MustCompile("(?m)^\\| (\\w+ \\| )?(`\\w+`, )*`" + regexp.QuoteMeta(name) + "`[ ,]")
	if !row.MatchString(g.text) {
		return false
	}
	g.names = append(g.names, "`"+name+"`")
	return true
}

// paragraph lists the names that the guide explains, and forgets them.
func (g *guide) paragraph() string {
	list := strings.Join(g.names, ", ")
	g.names = nil
	return fmt.Sprintf("\n[%s](%s) explains %s.\n", g.title, g.file, list)
}

func TestReferenceOfNamesIsUpToDate(t *testing.T) {
	var b strings.Builder
	b.WriteString("<!-- Generated from the source by: make update -->\n# Annotations, conditions, events and reasons\n\n" +
		"These names are part of the API, as are the [metrics](metrics.md). For their use, see [Services](services.md), [Nodes](../nodes.md) and [Failover rules](failover.md#how-the-owner-is-chosen).\n" +
		"Those pages also list the supported annotations of other products, and the Kubernetes labels and taints that have an effect.\n\n" +
		"## Annotations\n\n| annotation | on | written by | meaning |\n|---|---|---|---|\n")
	found := ours(t)
	services, failover := readGuide(t, "Services", "services.md"), readGuide(t, "Failover rules", "failover.md")
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		if !services.explains(name) {
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, annotations[name].on, annotations[name].writer, found[name].meaning())
		}
	}
	b.WriteString(services.paragraph())
	b.WriteString("\n## Other names under ccm-baremetal.io\n\n| name | what it is |\n|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(others)) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, others[name])
	}
	b.WriteString("\n## Events\n\nIn addition to these, events that report a Service's [condition](services.md#status) use that condition's reason.\n\n" +
		"| reason | type | on | meaning |\n|---|---|---|---|\n")
	said := reasons(t)
	for _, name := range slices.Sorted(maps.Keys(events)) {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", name, events[name].writer, events[name].on, said[name].meaning())
	}
	b.WriteString("\n## Reasons in `announcer explain` and `/debug/plan`\n\nThese reasons explain why a node does or does not announce an address.\n\n| reason | meaning |\n|---|---|\n")
	for _, c := range typed(t, "pkg/announcer/plan") {
		if !failover.explains(c.value) && !services.explains(c.value) {
			fmt.Fprintf(&b, "| `%s` | %s |\n", c.value, c.meaning())
		}
	}
	b.WriteString(failover.paragraph() + services.paragraph())
	golden.Check(t, reference, b.String())
}
