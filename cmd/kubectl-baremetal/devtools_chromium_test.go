//go:build chromium

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"
)

// manualClock replaces a page's timers. They fire only when the test calls advanceClock, so no test
// waits for a timer, and a slow machine makes none expire.
const manualClock = `{
  const timers = new Map();
  let now = 0, lastID = 0;
  window.setTimeout = (run, delay) => {
    timers.set(++lastID, { run, due: now + delay });
    return lastID;
  };
  window.clearTimeout = (id) => timers.delete(id);
  AbortSignal.timeout = (delay) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(), delay);
    return controller.signal;
  };

  // The result settles when the work that the timers have started is done.
  window.advanceClock = (milliseconds) => {
    now += milliseconds;
    const due = [...timers].filter(([, timer]) => timer.due <= now);
    due.forEach(([id]) => timers.delete(id));
    return Promise.all(due.map(([, timer]) => timer.run()));
  };
}`

// tab is a page that stays open in Chromium, and is controlled by the DevTools protocol. Only the
// test's own goroutine may use it.
type tab struct {
	t        *testing.T
	commands *os.File
	replies  *bufio.Reader
	session  string
	lastID   int
}

type parameters = map[string]any

// openTab loads url in a window of the given width, with manualClock.
func openTab(t *testing.T, url string, width int) *tab {
	t.Helper()
	commandsIn, commandsOut := newPipe(t)
	repliesIn, repliesOut := newPipe(t)
	cmd := newBrowser(t).command(t, url, "--remote-debugging-pipe", "about:blank")
	cmd.ExtraFiles = []*os.File{commandsIn, repliesOut}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	repliesOut.Close()                   // so that reading ends if Chromium exits

	p := &tab{t: t, commands: commandsOut, replies: bufio.NewReader(repliesIn)}
	var created struct{ TargetID string }
	p.call("Target.createTarget", parameters{"url": "about:blank"}, &created)
	var attached struct{ SessionID string }
	p.call("Target.attachToTarget", parameters{"targetId": created.TargetID, "flatten": true}, &attached)
	p.session = attached.SessionID
	p.call("Page.enable", nil, nil)
	p.call("Page.addScriptToEvaluateOnNewDocument", parameters{"source": manualClock}, nil)
	p.resize(width)
	p.call("Page.navigate", parameters{"url": url}, nil)
	for p.evaluate("location.protocol + document.readyState") != "http:complete" {
		time.Sleep(50 * time.Millisecond) // browserTimeout ends the wait
	}
	return p
}

func newPipe(t *testing.T) (in, out *os.File) {
	t.Helper()
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		out.Close()
	})
	return in, out
}

// message is a reply to a command, or an event.
type message struct {
	ID            int
	Result, Error json.RawMessage
}

func (p *tab) receive() (m message) {
	p.t.Helper()
	text, err := p.replies.ReadBytes(0)
	if err == nil {
		err = json.Unmarshal(bytes.TrimSuffix(text, []byte{0}), &m)
	}
	if err != nil {
		p.t.Fatalf("read from Chromium: %v", err)
	}
	return m
}

// call sends a command, and decodes its reply into result unless that is nil.
func (p *tab) call(method string, params parameters, result any) {
	p.t.Helper()
	p.lastID++
	text, err := json.Marshal(struct {
		ID      int        `json:"id"`
		Session string     `json:"sessionId,omitempty"`
		Method  string     `json:"method"`
		Params  parameters `json:"params,omitempty"`
	}{p.lastID, p.session, method, params})
	if err == nil {
		_, err = p.commands.Write(append(text, 0))
	}
	if err != nil {
		p.t.Fatalf("%s: %v", method, err)
	}
	reply := p.receive()
	for reply.ID != p.lastID {
		reply = p.receive()
	}
	if reply.Error != nil {
		p.t.Fatalf("%s: %s", method, reply.Error)
	}
	if result == nil {
		return
	}
	if err := json.Unmarshal(reply.Result, result); err != nil {
		p.t.Fatalf("%s: %v", method, err)
	}
}

// evaluate runs JavaScript in the page, and returns the value of the last statement as text. It
// waits for a promise.
func (p *tab) evaluate(script string) string {
	p.t.Helper()
	var reply struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	p.call("Runtime.evaluate", parameters{"expression": script, "awaitPromise": true, "returnByValue": true}, &reply)
	if reply.ExceptionDetails != nil {
		p.t.Fatalf("%s: %s", script, reply.ExceptionDetails)
	}
	return fmt.Sprint(reply.Result.Value)
}

func (p *tab) resize(width int) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride", parameters{"width": width, "height": 844, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// advance advances the page's clock, and waits for any refresh that this starts.
func (p *tab) advance(d time.Duration) {
	p.t.Helper()
	p.evaluate(fmt.Sprintf("advanceClock(%d)", d.Milliseconds()))
}

// shows fails the test unless the page's outline contains each of parts. See checkOutline.
func (p *tab) shows(parts ...string) {
	p.t.Helper()
	document, err := html.Parse(strings.NewReader(p.evaluate("document.documentElement.outerHTML")))
	if err != nil {
		p.t.Fatal(err)
	}
	checkOutline(p.t, document, parts...)
}

// screenshot saves a picture of the window, which go test -artifacts keeps.
func (p *tab) screenshot(name string) {
	p.t.Helper()
	var picture struct{ Data []byte }
	p.call("Page.captureScreenshot", nil, &picture)
	if err := os.WriteFile(filepath.Join(p.t.ArtifactDir(), name+".png"), picture.Data, 0o600); err != nil {
		p.t.Fatal(err)
	}
}
