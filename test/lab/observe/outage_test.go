package observe

import (
	"io"
	"testing"
	"time"
)

func TestOutageCountsFromTheFault(t *testing.T) {
	fault := time.Now()
	at := func(ms time.Duration, err error) Attempt {
		return Attempt{fault.Add(ms * time.Millisecond), time.Second, err}
	}
	slow := Attempt{fault, 2 * time.Second, nil}
	got := Attempts{at(-1500, io.EOF), at(-500, io.EOF), slow, at(2000, io.EOF), at(3000, io.EOF), at(4000, nil)}.Outage(fault)
	if want := (Outage{Requests: 5, Failed: 3, Slow: 4, Late: 1, Last: 3 * time.Second}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
