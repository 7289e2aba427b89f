package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Community is a BGP community: a standard one (RFC 1997) of two parts of 16
// bits each, or a large one (RFC 8092) of three parts of 32 bits each.
type Community struct {
	Large  bool
	Global uint32 // the first part, an ASN by convention
	Local1 uint32
	Local2 uint32 // 0 in a standard community
}

// GracefulShutdown is the community that marks a path as about to be withdrawn (RFC 8326).
var GracefulShutdown = Community{Global: 65535, Local1: 0}

// wellKnown maps IANA's names to the well-known communities that may be sent to a router.
var wellKnown = map[string]Community{
	"accept-own":          {Global: 65535, Local1: 1},
	"blackhole":           {Global: 65535, Local1: 666},
	"graceful-shutdown":   GracefulShutdown,
	"llgr-stale":          {Global: 65535, Local1: 6},
	"no-advertise":        {Global: 65535, Local1: 65282},
	"no-export":           {Global: 65535, Local1: 65281},
	"no-export-subconfed": {Global: 65535, Local1: 65283},
	"no-llgr":             {Global: 65535, Local1: 7},
	"no-peer":             {Global: 65535, Local1: 65284},
}

// String returns the colon-separated form that ParseCommunity accepts.
func (c Community) String() string {
	if c.Large {
		return fmt.Sprintf("%d:%d:%d", c.Global, c.Local1, c.Local2)
	}
	return fmt.Sprintf("%d:%d", c.Global, c.Local1)
}

// Compare orders standard communities before large communities, and otherwise compares their parts
// numerically.
func (c Community) Compare(other Community) int {
	if c.Large != other.Large {
		if other.Large {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(c.Global, other.Global), cmp.Compare(c.Local1, other.Local1), cmp.Compare(c.Local2, other.Local2))
}

// ParseCommunity parses a standard community ("65000:100"), a large community ("65000:1:2") or a
// well-known name. The error is phrased to follow the quoted text in a message.
func ParseCommunity(text string) (Community, error) {
	if c, ok := wellKnown[text]; ok {
		return c, nil
	}
	parts := strings.Split(strings.TrimPrefix(text, "large:"), ":")
	large := len(parts) == 3
	if len(parts) < 2 || len(parts) > 3 || !large && strings.HasPrefix(text, "large:") {
		return Community{}, fmt.Errorf("is not a community: write 65000:100, 65000:1:2 for a large one, or one of %s",
			strings.Join(slices.Sorted(maps.Keys(wellKnown)), ", "))
	}
	size := 16
	if large {
		size = 32
	}
	var numbers [3]uint32
	for i, part := range parts {
		n, err := communityPart(part, size)
		if err != nil {
			return Community{}, err
		}
		numbers[i] = n
	}
	return Community{Large: large, Global: numbers[0], Local1: numbers[1], Local2: numbers[2]}, nil
}

func communityPart(text string, size int) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	switch {
	case err != nil || text != strconv.FormatUint(n, 10):
		return 0, fmt.Errorf("is not a community: %s is not a number from 0 to %d", quote(text), uint64(1)<<size-1)
	case n >= 1<<size:
		return 0, fmt.Errorf("does not fit: %d is more than the 16 bits of a part of a standard community; a large one has three parts of 32 bits", n)
	}
	return uint32(n), nil
}
