package debugapi

import (
	"fmt"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"testing"
)

func TestCheckQueryRoundTrips(t *testing.T) {
	want := []Question{
		{Address: netip.MustParseAddr("192.0.2.1"), AsClient: true, Through: []string{"n1", "n2"}},
		{Address: netip.MustParseAddr("2001:db8::1"), PodsOn: []string{"n3"}},
	}
	if got, err := ParseCheckQuery(CheckQuery(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestCheckQueryHasLimits(t *testing.T) {
	manyAddresses := ""
	for i := range MaxChecks + 1 {
		manyAddresses += fmt.Sprintf("pods=192.0.2.%d,n1&", i)
	}
	for text, want := range map[string]string{
		"":                  "name 1 to 16 addresses",
		"address=web":       "address: ",
		"through=192.0.2.1": "names no node",
		manyAddresses:       "the limits are",
		strings.Repeat("address=192.0.2.1&", MaxChecks+1):     "the limits are",
		strings.Repeat("through=192.0.2.1,n1&", MaxThrough+1): "the limits are",
		strings.Repeat("pods=192.0.2.1,n1&", MaxPodNodes+1):   "the limits are",
	} {
		query, _ := url.ParseQuery(text)
		if _, err := ParseCheckQuery(query); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
