package placement

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// TestScenarios runs the lines that begin with ">" in the testdata files. The indented line below
// each shows the resulting owners, the homes in brackets where they differ, and the number of
// controller writes.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("scenarios: %d, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			golden.Check(t, file, newCluster(t).play(string(text)))
		})
	}
}

func (c *cluster) play(script string) string {
	var out strings.Builder
	for line := range strings.Lines(script) {
		if !strings.HasPrefix(line, "  ") {
			out.WriteString(line)
		}
		if commands, ok := strings.CutPrefix(line, ">"); ok {
			c.writes = 0
			for command := range strings.SplitSeq(commands, ";") {
				words := strings.Fields(command)
				c.do(words[0], words[1:])
			}
			out.WriteString(c.describe(c.settle()))
		}
	}
	return out.String()
}

func (c *cluster) do(verb string, args []string) {
	states := map[string]machine{
		"up": {}, "silent": {unreachable: true}, "not-ready": {lost: true}, "dead": {unreachable: true, lost: true},
		"edge": {labels: map[string]string{"edge": "true"}}, "other-subnet": {otherSubnet: true},
		"drained": {drained: true}, "no-network": {noNetwork: true}, "settling": {settling: true},
	}
	switch verb {
	case "service":
		size, _ := strconv.Atoi(args[1])
		c.resize(args[0], size)
	case "share":
		c.service(args[0]).Addresses = c.service(args[1]).Addresses
	case "adopt": // a dual-stack Service of another product
		c.resize(args[0], 1)
		s := c.service(args[0])
		s.Addresses = append(s.Addresses, netip.MustParseAddr(args[1]))
		s.Ingress = s.Addresses
	case "pods":
		c.pods[args[0]] = args[1:]
	case "delete":
		c.remove(args[0])
		delete(c.machines, args[0])
	case "configure":
		c.configure(strings.Join(args, " "))
	case "restart":
		c.restart()
	case "rebalance":
		c.rebalance()
	default:
		for _, node := range args {
			state, ok := states[verb]
			if !ok {
				c.t.Fatalf("unknown command %q", verb)
			}
			c.machines[node] = &state
		}
	}
}

func (c *cluster) describe(now owners) string {
	text := " "
	for _, s := range c.services {
		text += " " + s.Key + ":"
		for _, a := range s.Addresses {
			if text += " " + now[a]; s.Stored.Of(a) != now[a] {
				text += "[" + s.Stored.Of(a) + "]"
			}
		}
		text += ","
	}
	return fmt.Sprintf("%s writes: %d\n", text, c.writes)
}
