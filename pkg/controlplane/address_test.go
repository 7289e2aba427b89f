package controlplane

import (
	"strings"
	"testing"
)

func TestAddressIsLocalOnlyWhileItIsServed(t *testing.T) {
	l, a, _, _ := newLAN(t)
	a.start()
	l.complains(a, "connection refused")
	if r, _ := a.report(); r.Owner != "" {
		t.Errorf("%s owns the address without an API server", r.Owner)
	}
	a.startAPI()
	l.reaches(l.client, a)
	l.reaches(a.Host, a)
	output(a.Host, "nft", "flush ruleset; add table ip other") // a firewall reloads
	l.reaches(l.client, a)
	a.stop()
	if left := output(a.Host, "ip", "route", "show", "table", "all"); strings.Contains(left, shared4) || strings.Contains(left, shared6) {
		t.Errorf("routes after a stop:\n%s", left)
	}
	if tables := output(a.Host, "nft", "list", "tables"); tables != "table ip other\n" {
		t.Errorf("tables after a stop:\n%s", tables)
	}
}
