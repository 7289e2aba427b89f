package input

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestReadReturnsWhenCancelled(t *testing.T) {
	silent, hand := io.Pipe()
	defer hand.Close()
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	if _, err := Read("-", Until(ctx, silent), 1<<20); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestFilesHaveALimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "page.json")
	if err := os.WriteFile(name, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := Read(name, nil, 1<<20); err != nil || len(text) != 1<<20 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
	_, err := Read("-", Until(t.Context(), strings.NewReader(strings.Repeat("x", 1<<20+1))), 1<<20)
	if err == nil || err.Error() != "the standard input has more than the 1 MiB that are read" {
		t.Error(err)
	}
	if _, err := Read(name+"x", nil, 1); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}
