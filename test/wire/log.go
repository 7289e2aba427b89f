package wire

import (
	"bytes"
	"os"
	"sync"
	"testing"
)

// Log is a buffer that is safe for concurrent use. The zero value is ready to use.
type Log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write appends to the log. It never fails.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns the text written so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// ClosedPipe returns the write end of a pipe without a reader. A container's output is such a pipe
// once containerd's shim has exited.
func ClosedPipe(t testing.TB) *os.File {
	t.Helper()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = writer.Close() }) // nothing is buffered
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	return writer
}
