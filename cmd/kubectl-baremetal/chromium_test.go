//go:build chromium

package main

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/html"
)

// The size of the browser window, in pixels.
const (
	windowWidth  = 1280
	windowHeight = 2200
)

// browserTimeout limits one run of Chromium, which takes four seconds on an idle machine.
const browserTimeout = 4 * time.Minute

// These tests need Chromium, so they have a build tag. Run them with scripts/test ui. With
// CCM_UPDATE=1 they rewrite their golden file and the README's screenshot.

// browser is a headless Chromium that can reach only the page under test. All other requests go to
// a proxy that records them and fetches nothing.
type browser struct {
	mu        sync.Mutex
	requested []string // the requested URLs; for TLS, only the host and port
	proxy     *httptest.Server
	window    image.Point
}

func newBrowser(t *testing.T) *browser {
	t.Helper()
	b := &browser{window: image.Pt(windowWidth, windowHeight)}
	b.proxy = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.requested = append(b.requested, r.URL.String())
		http.Error(w, "nothing is fetched", http.StatusForbidden)
	}))
	t.Cleanup(b.proxy.Close)
	return b
}

// requestsTo returns the URLs that the browser requested from host. This filters out Chromium's own
// background requests.
func (b *browser) requestsTo(host string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.requested), func(url string) bool { return !strings.Contains(url, host) })
}

// command returns the command that runs Chromium with args, and lets it reach the host of url.
// Chromium is killed after browserTimeout, or when the test ends.
func (b *browser) command(t *testing.T, url string, args ...string) *exec.Cmd {
	t.Helper()
	dir := profile(t)
	host, _, _ := strings.Cut(strings.TrimPrefix(url, "http://"), "/")
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-breakpad",
		"--user-data-dir="+filepath.Join(dir, "profile"),
		"--proxy-server="+b.proxy.URL, "--proxy-bypass-list=<-loopback>;"+host,
		fmt.Sprintf("--window-size=%d,%d", b.window.X, b.window.Y), "--force-device-scale-factor=1", "--hide-scrollbars")
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "XDG_CACHE_HOME="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Minute
	return cmd
}

// open loads url, and returns the resulting DOM and a screenshot. go test -artifacts keeps the
// screenshot.
func (b *browser) open(t *testing.T, url string, flags ...string) (*html.Node, image.Image) {
	t.Helper()
	picture := filepath.Join(t.ArtifactDir(), "screenshot.png")
	cmd := b.command(t, url, append(flags, "--screenshot="+picture, "--dump-dom", url)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // kill any remaining child processes
	}
	if err != nil {
		t.Fatalf("chromium: %v\n%s", err, &stderr)
	}
	document, err := html.Parse(&stdout)
	if err != nil {
		t.Fatal(err)
	}
	return document, decode(t, picture)
}

// profile returns a temporary directory for one browser run. Unlike t.TempDir, it tolerates writes
// that are still going on when the test ends.
func profile(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "ccm-baremetal-chromium-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for range 50 {
			if err = os.RemoveAll(dir); err == nil {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Error(err)
	})
	return dir
}

func decode(t *testing.T, file string) image.Image {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	picture, err := png.Decode(f)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return picture
}

// colours counts the distinct colours of a picture.
func colours(picture image.Image) int {
	seen := map[color.RGBA]bool{}
	for y := range picture.Bounds().Dy() {
		for x := range picture.Bounds().Dx() {
			seen[at(picture, x, y)] = true
		}
	}
	return len(seen)
}

// bars returns the widths of the solid bars of the given colour in picture, from top to bottom. It
// ignores areas as small as letters or dots.
func bars(picture image.Image, of color.RGBA) []int {
	const high, long = 5, 20 // pixels
	var lengths []int
	longest, lines := 0, 0
	for y := range picture.Bounds().Dy() + 1 {
		run := longestRun(picture, y, of)
		if run >= high {
			longest, lines = max(longest, run), lines+1
			continue
		}
		if lines >= high && longest >= long {
			lengths = append(lengths, longest)
		}
		longest, lines = 0, 0
	}
	return lengths
}

// longestRun returns the length of the longest run of pixels of the given colour in row y, or 0 if
// y is outside the picture.
func longestRun(picture image.Image, y int, of color.RGBA) int {
	longest, run := 0, 0
	for x := range picture.Bounds().Dx() {
		if !image.Pt(x, y).In(picture.Bounds()) || at(picture, x, y) != of {
			run = 0
			continue
		}
		run++
		longest = max(longest, run)
	}
	return longest
}

func at(picture image.Image, x, y int) color.RGBA {
	return color.RGBAModel.Convert(picture.At(x, y)).(color.RGBA)
}
