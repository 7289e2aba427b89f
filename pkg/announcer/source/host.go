package source

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// HostLink is how this node has set up a link that may carry announcements.
type HostLink struct {
	Name        string
	MTU         int
	ReversePath int  // the greater of all's and its own: 0 off, 1 strict, 2 loose; -1: not known
	NoIPv4      bool // it has no address of that family
}

// sysctls is where the kernel shows its settings for IPv4.
const sysctls = "/proc/sys/net/ipv4/conf"

// Host returns the links by name; none while they are not known.
func (w *World) Host() []HostLink {
	from, err := w.o.Links.Table()
	if err != nil {
		return nil
	}
	c, configErr := w.Config()
	var out []HostLink
	for _, l := range from.Links {
		if configErr == nil && mayUse(c, l) {
			out = append(out, HostLink{l.Name, l.MTU, ReversePath(l.Name), !slices.ContainsFunc(l.Addresses, netip.Addr.Is4)})
		}
	}
	return out
}

// ReversePath returns the rp_filter that counts for a link of this host, -1 if it is not known.
func ReversePath(link string) int { return reversePath(sysctls, link) }

// reversePath returns what counts for a link. The kernel takes the greater.
func reversePath(dir, link string) int {
	all, err := readNumber(fmt.Sprintf("%s/all/rp_filter", dir))
	if err != nil {
		return -1
	}
	own, err := readNumber(fmt.Sprintf("%s/%s/rp_filter", dir, link))
	if err != nil {
		return -1
	}
	return max(all, own)
}

func readNumber(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}
