package check

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressAppearsAfterTwoSeconds(t *testing.T) {
	for name, test := range map[string]struct {
		takes      time.Duration
		text, want string
	}{
		"a fast check":          {1900 * time.Millisecond, "1 of 2", ""},
		"a slow check":          {time.Minute, "1 of 2", "\r1 of 2\r      \r"},
		"no probes are started": {time.Minute, "", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var terminal strings.Builder
			stopped := make(chan struct{})
			time.AfterFunc(test.takes, func() { close(stopped) })
			drawProgress(t.Context(), &terminal, func() string { return test.text }, stopped)
			if got := terminal.String(); got != test.want {
				t.Errorf("%s: got %q, want %q", name, got, test.want)
			}
		})
	}
}
