// Package nodereport implements the protocol by which an announcer reports dead nodes, and its own
// node's subnets, to the controller.
//
// The controller sends requests to the announcer's HTTP port. Requests for dead nodes are long
// polls. Each request carries a fresh nonce, and the response is signed over that nonce with the
// gossip keys, so it cannot be replayed. Times are relative to the request, so clocks need not be
// synchronized.
//
// Reports bypass the API server, because otherwise every node would need write access to it.
//
// This file defines the format and the signatures; read it first. server.go runs in the announcer,
// and client.go in the controller. subnets.go contains both sides of the subnet report.
package nodereport

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"
)

// Path is the HTTP path of the dead node report. Changing it is an API change.
const Path = "/v1/dead-nodes"

const (
	// keyContext is the HKDF context that separates the signing key from the gossip encryption key.
	keyContext = "ccm-baremetal.io/witness/v1"

	signatureHeader = "Report-Signature" // one value for each key of the announcer
	nonceParameter  = "nonce"
	knownParameter  = "known" // the version of the report that the client has

	// longPollTimeout is how long an announcer waits for its report to change before it responds.
	longPollTimeout = 10 * time.Second
)

// A Finding describes a dead node, on which no Kubernetes component responds.
type Finding struct {
	Since time.Time

	// Silent is true if several announcers agree that the host does not respond at all. Otherwise
	// its kernel may still be running and refusing connections.
	Silent bool

	// Alone is true if no peer can confirm the finding, so the reporting announcer may itself be
	// cut off.
	Alone bool
}

// message is the response body. Each duration is the offset of Finding.Since from the arrival of
// the request, and is negative if the node died before the request arrived.
type message struct {
	Version string `json:"version"`

	// Dead contains the Silent findings. The controller assumes that peers have confirmed each entry.
	Dead map[string]time.Duration `json:"dead"`

	Gone map[string]goneNode `json:"gone,omitempty"` // the other findings
}

type goneNode struct {
	Since time.Duration `json:"since"`
	Alone bool          `json:"alone,omitempty"`
}

func newMessage(dead map[string]Finding, arrived time.Time) message {
	m := message{Version: versionOf(dead), Dead: map[string]time.Duration{}, Gone: map[string]goneNode{}}
	for name, f := range dead {
		if f.Silent {
			m.Dead[name] = f.Since.Sub(arrived)
		} else {
			m.Gone[name] = goneNode{f.Since.Sub(arrived), f.Alone}
		}
	}
	return m
}

// findings converts m back to findings by node name, adding each time offset to arrived. It is the
// inverse of newMessage.
func (m message) findings(arrived time.Time) map[string]Finding {
	dead := make(map[string]Finding, len(m.Dead)+len(m.Gone))
	for name, n := range m.Gone {
		dead[name] = Finding{Since: arrived.Add(n.Since), Alone: n.Alone}
	}
	for name, since := range m.Dead {
		dead[name] = Finding{Since: arrived.Add(since), Silent: true}
	}
	return dead
}

// signWithEach signs nonce and body once with each key.
func signWithEach(keys [][]byte, nonce string, body []byte) ([]string, error) {
	var signatures []string
	for _, key := range keys {
		signature, err := sign(key, nonce, body)
		if err != nil {
			return nil, err
		}
		signatures = append(signatures, signature)
	}
	return signatures, nil
}

// verify returns ErrSignature unless at least one of the signatures is valid for nonce and body
// under one of the keys.
func verify(keys [][]byte, nonce string, body []byte, signatures []string) error {
	for _, key := range keys {
		want, err := sign(key, nonce, body)
		if err != nil {
			return err
		}
		for _, got := range signatures {
			if len(key) > 0 && hmac.Equal([]byte(got), []byte(want)) {
				return nil
			}
		}
	}
	return ErrSignature
}

// sign returns the hex-encoded HMAC-SHA256 of nonce and body, using a key derived from secret.
func sign(secret []byte, nonce string, body []byte) (string, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, keyContext, sha256.Size)
	if err != nil {
		return "", fmt.Errorf("derive the signing key: %w", err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(fmt.Appendf(nil, "%d:%s", len(nonce), nonce))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil)), nil
}
