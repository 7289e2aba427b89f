package detector

import (
	"encoding/binary"
	"errors"
	"unicode/utf8"
)

// formatVersion is the first byte of every payload that members send. Adding a field does not
// change it, because readers ignore trailing data. Raise it only if old readers would misinterpret
// a payload. The release that raises it must still write the previous version.
const formatVersion = 1

// ErrMalformed is returned for data from a member that cannot be decoded or exceeds a limit.
var ErrMalformed = errors.New("unreadable or out of bounds")

// reader decodes values from the front of a buffer. After the first error, bad is set and all reads
// return zero values.
type reader struct {
	buf []byte
	bad bool
}

// take consumes and returns the next n bytes, without copying them.
func (r *reader) take(n int) []byte {
	if r.bad || n < 0 || n > len(r.buf) {
		r.bad = true
		return nil
	}
	b := r.buf[:n:n]
	r.buf = r.buf[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint64() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.buf)
	if n <= 0 {
		r.bad = true
	}
	r.take(n)
	if r.bad {
		return 0
	}
	return v
}

// number reads a uvarint. A value above limit is a decoding error.
func (r *reader) number(limit int) int {
	v := r.uvarint()
	if v > uint64(limit) {
		r.bad = true
		return 0
	}
	return int(v)
}

// chunk reads a length-prefixed byte slice of at most limit bytes.
func (r *reader) chunk(limit int) []byte { return r.take(r.number(limit)) }

// text reads a length-prefixed UTF-8 string of at most limit bytes.
func (r *reader) text(limit int) string {
	b := r.chunk(limit)
	if !utf8.Valid(b) {
		r.bad = true
		return ""
	}
	return string(b)
}

// version reads the version byte. Any value but formatVersion is a decoding error.
func (r *reader) version() {
	if r.byte() != formatVersion {
		r.bad = true
	}
}

// err returns ErrMalformed if any read has failed.
func (r *reader) err() error {
	if r.bad {
		return ErrMalformed
	}
	return nil
}

// appendChunk appends chunk to b, prefixed with its length as a uvarint.
func appendChunk[T string | []byte](b []byte, chunk T) []byte {
	b = binary.AppendUvarint(b, uint64(len(chunk)))
	return append(b, chunk...)
}

// flag returns bit if set is true, and 0 otherwise.
func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}
