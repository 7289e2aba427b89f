package frrhost_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
)

// A real FRR accepts each golden file on top of the previous one, and its running configuration
// then equals the file. Some files are applied twice, which must change nothing, and some to an
// empty FRR.
func TestFRRAppliesEveryGoldenFile(t *testing.T) { withEachFRR(t, hasEveryGoldenFile) }

func hasEveryGoldenFile(t *testing.T, library string) {
	h := newHost(t, "g")
	h.library = library
	h.frr("")
	h.reloader()
	files, err := filepath.Glob("../frr/testdata/*.conf")
	if err != nil || len(files) < 20 {
		t.Fatalf("%d files (%v)", len(files), err)
	}
	for i, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		h.applyConfig(text)
		switch i % 5 {
		case 1:
			before := h.vtysh("show running-config")
			h.applyConfig(append(bytes.Clone(text), "! again\n"...))
			if after := h.vtysh("show running-config"); before != after {
				t.Errorf("%s: FRR has been changed by what it had", name)
			}
		case 3:
			h.applyConfig([]byte(frr.Empty))
			h.applyConfig(text)
		}
	}
}

// applyConfig writes text to frr.conf, and waits until FRR has applied it.
func (h *host) applyConfig(text []byte) {
	h.t.Helper()
	conf := filepath.Join(h.dir, "frr.conf")
	if err := os.WriteFile(conf+".new", text, 0o600); err != nil {
		h.t.Fatal(err)
	}
	if err := os.Rename(conf+".new", conf); err != nil {
		h.t.Fatal(err)
	}
	sum := sha256.Sum256(text)
	h.eventually(func() error {
		output, err := os.ReadFile(filepath.Join(h.dir, "result.json"))
		if err != nil {
			return err
		}
		var r struct{ Hash, Error string }
		if err := json.Unmarshal(output, &r); err != nil {
			return err
		}
		if r.Error != "" && r.Hash == hex.EncodeToString(sum[:]) {
			h.t.Fatalf("%s\nof\n%s", r.Error, text)
		}
		if r.Hash != hex.EncodeToString(sum[:]) {
			return fmt.Errorf("FRR has not looked at %s", text)
		}
		return nil
	})
}
