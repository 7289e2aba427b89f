package sanitize

import "testing"

func TestInterfaceKeepsOrdinaryNames(t *testing.T) {
	for _, name := range []string{"", "eth0", "bond0.12", "br-lan_1", "enp3s0f1@2", "vlan+#(a)", "büro", "网卡0"} {
		if got := Interface(name); got != name {
			t.Errorf("%q becomes %q", name, got)
		}
	}
}

func TestInterfaceEscapesOddNames(t *testing.T) {
	for name, want := range map[string]string{
		"a\x1b[2J":  `a\x1b[2J`,
		"a, b;":     `a\x2c\x20b\x3b`,
		"a\u2003b":  `a\xe2\x80\x83b`,
		"a\u202eb":  `a\xe2\x80\xaeb`,
		"b\xfcro":   `b\xfcro`,
		`b\xfcro`:   `b\x5cxfcro`,
		"\xe2\x80a": `\xe2\x80a`,
	} {
		if got := Interface(name); got != want {
			t.Errorf("%q becomes %s, want %s", name, got, want)
		}
	}
}
