// Package witness tells controllers which machines an announcer has found dead.
//
// A controller asks on the announcer's HTTP port, and the announcer holds the
// request until it has news. The request carries a fresh nonce, and the answer is
// signed over it with the gossip keys, so a recorded answer is of no use. Times are
// relative to the request: nobody compares clocks.
package witness

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"
)

// Path is where an announcer serves reports. Changing it is an API change.
const Path = "/v1/dead-nodes"

const (
	// keyContext separates the signing key from the gossip's own.
	keyContext = "ccm-baremetal.io/witness/v1"

	signatureHeader = "Report-Signature" // one value for each key of the announcer
	nonceParameter  = "nonce"
	knownParameter  = "known" // the version of the report that the client has

	// hold is how long an announcer keeps a request when it has no news.
	hold = 10 * time.Second
)

// message is the body of an answer.
type message struct {
	Version string `json:"version"`

	// Dead has for each machine the time from the arrival of the request to the start
	// of its silence. It is negative if the silence came first.
	Dead map[string]time.Duration `json:"dead"`
}

// sign returns the signature of an answer to the request with that nonce.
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
