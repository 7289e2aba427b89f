// Package input reads files named on the command line, where "-" means standard input. It enforces
// size limits, and makes blocking reads cancellable.
package input

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

// Read returns the contents of the named file, or of stdin if name is "-". It returns an error if
// there are more than maxBytes.
func Read(name string, stdin io.Reader, maxBytes int64) ([]byte, error) {
	if name == "-" {
		return Limited(stdin, "the standard input", maxBytes)
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	text, err := Limited(file, name, maxBytes)
	return text, errors.Join(err, file.Close())
}

// Limited reads r to EOF, and returns an error if there are more than maxBytes. name identifies the
// input in that error.
func Limited(r io.Reader, name string, maxBytes int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if int64(len(text)) > maxBytes {
		return nil, fmt.Errorf("%s has more than the %d MiB that are read", name, maxBytes>>20)
	}
	return text, err
}

// Until wraps r so that reads fail as soon as ctx is cancelled, even while blocked on a terminal or
// pipe. Data from an interrupted read is discarded.
func Until(ctx context.Context, r io.Reader) io.Reader { return contextReader{ctx, r} }

type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	text, err := Await(r.ctx, func() ([]byte, error) {
		text := make([]byte, len(p))
		n, err := r.from.Read(text)
		return text[:n], err
	})
	return copy(p, text), err
}

// Await runs work and returns its result, or an error as soon as ctx is cancelled. It is meant for
// uncancellable work without side effects, because work keeps running in the background until it
// finishes or the process exits.
func Await[T any](ctx context.Context, work func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := work()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, fmt.Errorf("interrupted: %w", ctx.Err())
	}
}
