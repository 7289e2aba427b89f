// Package input reads the files that a command line names, and - for the standard
// input. It stops at a size limit, and returns at once when it is interrupted.
package input

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

// Read returns the whole of a file, or of stdin if the name is "-". It refuses
// input of more than maxBytes.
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

// Limited returns all that r gives, and refuses more than maxBytes. The name
// is for the error.
func Limited(r io.Reader, name string, maxBytes int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if int64(len(text)) > maxBytes {
		return nil, fmt.Errorf("%s has more than the %d MiB that are read", name, maxBytes>>20)
	}
	return text, err
}

// Until returns a reader that fails as soon as ctx ends, also while a terminal
// or a pipe says nothing. What r gives after that is lost.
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

// Await returns the result of work, or fails as soon as ctx ends. It is for work that cannot
// be cancelled and changes nothing: that goes on until it is done or the process exits.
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
