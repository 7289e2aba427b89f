package migrate

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

const poolWithComment = "# größer 🙂\r\n{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lan}, spec: {addresses: [192.0.2.0/28]}}\r\n"

func TestImportReadsEachUnicodeEncoding(t *testing.T) {
	const advertisement = "---\r\n{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: lan}}\r\n"
	want, err := Import([]Source{{"a.yaml", []byte(poolWithComment + advertisement)}})
	if err != nil {
		t.Fatal(err)
	}
	for name, e := range map[string]encoding.Encoding{
		"UTF-8 with a byte order mark": unicode.UTF8BOM,
		"UTF-16, little-endian":        unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16, big-endian":           unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		var concatenated []byte // each part has its own byte order mark
		for _, part := range []string{poolWithComment, advertisement} {
			encoded, err := e.NewEncoder().String(part)
			if err != nil {
				t.Fatal(err)
			}
			concatenated = append(concatenated, encoded...)
		}
		if got, err := Import([]Source{{"a.yaml", concatenated}}); err != nil || string(got.Document) != string(want.Document) {
			t.Errorf("%s: got the error %v, and\n%s", name, err, got.Document)
		}
	}
}

func TestImportNamesAByteThatIsNotUTF8(t *testing.T) {
	for _, start := range []string{"", "\ufeff"} {
		_, err := Import([]Source{{"a.yaml", []byte(start + strings.Replace(poolWithComment, "ö", "\xf6", 1))}})
		if err == nil || !strings.Contains(err.Error(), "the byte 0xF6") {
			t.Errorf("after %q: got %v", start, err)
		}
	}
}
