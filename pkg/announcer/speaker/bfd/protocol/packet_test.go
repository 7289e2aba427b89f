package protocol

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

// polling returns a Poll packet, written out byte by byte from RFC 5880, section 4.1.
func polling() []byte {
	return []byte{0x23, 0xe0, 5, 24, 1, 2, 3, 4, 0, 0, 0, 9, 0, 0x04, 0x93, 0xe0, 0, 0x0f, 0x42, 0x40, 0, 0, 0, 0}
}

func TestPacketLayout(t *testing.T) {
	want := Packet{
		State: Up, Diagnostic: NeighborSignaledDown, Poll: true, MyDiscriminator: 0x01020304, YourDiscriminator: 9,
		Timers: Timers{DesiredMinTx: 300 * time.Millisecond, RequiredMinRx: time.Second, DetectMult: 5},
	}
	if got, err := Parse(polling()); got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := want.Marshal(); !bytes.Equal(got, polling()) {
		t.Errorf("got %x, want %x", got, polling())
	}
}

func TestParseDiscards(t *testing.T) {
	with := func(at int, values ...byte) []byte { b := polling(); copy(b[at:], values); return b }
	for want, b := range map[string][]byte{
		"only 23 bytes":             polling()[:23],
		"version 0":                 with(0, 0),
		"field says 23":             with(3, 23),
		"field says 25":             with(3, 25),
		"authentication":            with(1, 0xc4),
		"multipoint":                with(1, 0xc1),
		"multiplier is 0":           with(2, 0),
		"own discriminator is 0":    with(4, 0, 0, 0, 0),
		"without our discriminator": with(11, 0),
	} {
		if _, err := Parse(b); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Every packet that Parse accepts survives a round trip, and cannot make a Machine send an invalid
// packet or spin.
func FuzzParse(f *testing.F) {
	f.Add(polling())
	f.Add(append(polling(), 1, 2, 3))
	f.Add(Packet{State: Down, MyDiscriminator: 1, Timers: Timers{DetectMult: 1}}.Marshal())
	f.Add(append([]byte{0x3f, 0xb2, 255, 24, 0, 0, 0, 1, 0, 0, 0, 9}, bytes.Repeat([]byte{255}, 12)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := Parse(b)
		if err != nil {
			return
		}
		if again, err := Parse(p.Marshal()); again != p || err != nil {
			t.Fatalf("%+v came back as %+v, %v", p, again, err)
		}
		m, now := New(usual, 9), epoch
		_, _ = m.Receive(now, p) // a foreign discriminator is one of the cases
		for range 5 {
			m.Expire(now)
			for _, sent := range m.Transmit(now, 0.5) {
				if _, err := Parse(sent.Marshal()); err != nil || sent.Poll && sent.Final {
					t.Fatalf("sent %+v: %v", sent, err)
				}
			}
			next, ok := m.Next()
			if !ok || !next.After(now) {
				t.Fatalf("at %s the next wake-up is %s, %t", now, next, ok)
			}
			now = next
		}
	})
}
