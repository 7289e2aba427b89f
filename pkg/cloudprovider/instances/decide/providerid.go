package decide

import (
	"fmt"
	"slices"
	"strings"
)

// Form is the format of a providerID.
type Form string

// The values of Form.
const (
	FormNone      Form = ""              // there is no providerID
	FormOurs      Form = "baremetal"     // baremetal://ID, which we write
	FormMachine   Form = "machine"       // metal3://NAMESPACE/HOST/METAL3MACHINE, which CAPM3 and we write
	FormHost      Form = "host"          // metal3://NAMESPACE/HOST, the format of 2019
	FormUID       Form = "uid"           // metal3://HOST-UID, written by CAPM3 before 2022
	FormOpenShift Form = "baremetalhost" // baremetalhost:///NAMESPACE/HOST or .../HOST/UID
	FormForeign   Form = "foreign"       // another provider's format
)

// The providerID schemes that we parse.
const (
	schemeOurs      = "baremetal://"
	schemeMetal3    = "metal3://"
	schemeOpenShift = "baremetalhost:///"
)

// A ProviderID is a parsed Node.spec.providerID. Which fields are set depends on Form. It is used
// only for lookups, and has no conversion back to text because a providerID is never rewritten.
type ProviderID struct {
	Form      Form
	ID        string // set for FormOurs
	Namespace string
	Host      string
	Machine   string // the Metal3Machine
	UID       string // the host's UID
}

// ParseProviderID parses a providerID. The scheme is case-sensitive, and an unknown scheme yields
// FormForeign. It returns an error if the scheme is known but the rest is malformed.
func ParseProviderID(text string) (ProviderID, error) {
	switch {
	case text == "":
		return ProviderID{}, nil
	case strings.HasPrefix(text, schemeOurs):
		id := strings.TrimPrefix(text, schemeOurs)
		if id == "" {
			return ProviderID{}, fmt.Errorf("providerID %q names no machine", text)
		}
		return ProviderID{Form: FormOurs, ID: id}, nil
	case strings.HasPrefix(text, schemeOpenShift):
		return parseOpenShift(text)
	case strings.HasPrefix(text, schemeMetal3):
		return parseMetal3(text)
	}
	return ProviderID{Form: FormForeign}, nil
}

func parseMetal3(text string) (ProviderID, error) {
	parts, err := splitParts(text, schemeMetal3, 1, 3)
	if err != nil {
		return ProviderID{}, err
	}
	switch len(parts) {
	case 1:
		return ProviderID{Form: FormUID, UID: parts[0]}, nil
	case 2:
		return ProviderID{Form: FormHost, Namespace: parts[0], Host: parts[1]}, nil
	}
	return ProviderID{Form: FormMachine, Namespace: parts[0], Host: parts[1], Machine: parts[2]}, nil
}

func parseOpenShift(text string) (ProviderID, error) {
	parts, err := splitParts(text, schemeOpenShift, 2, 3)
	if err != nil {
		return ProviderID{}, err
	}
	id := ProviderID{Form: FormOpenShift, Namespace: parts[0], Host: parts[1]}
	if len(parts) == 3 {
		id.UID = parts[2]
	}
	return id, nil
}

// splitParts splits the text after scheme at slashes. It returns an error unless there are between
// least and most parts, all non-empty.
func splitParts(text, scheme string, least, most int) ([]string, error) {
	parts := strings.Split(strings.TrimPrefix(text, scheme), "/")
	if len(parts) < least || len(parts) > most || slices.Contains(parts, "") {
		return nil, fmt.Errorf("providerID %q: want %d to %d non-empty parts after %s", text, least, most, scheme)
	}
	return parts, nil
}

// OwnProviderID returns baremetal://NODE, the default for a Node that gets no providerID from
// another source.
func OwnProviderID(node string) string { return schemeOurs + node }

// MachineProviderID returns the providerID for the Node on h, or false if it is not known yet. If a
// Metal3Machine uses h, the ID is exactly as CAPM3 writes it. Otherwise it is
// metal3://NAMESPACE/HOST, but only once h is provisioned, because a Metal3Machine may claim h
// until then.
func MachineProviderID(h Host) (id string, ok bool) {
	switch h.Consumer.Kind {
	case KindMachine:
		if h.Consumer.Namespace == "" || h.Consumer.Name == "" {
			return "", false
		}
		return schemeMetal3 + h.Consumer.Namespace + "/" + h.Name + "/" + h.Consumer.Name, true
	case KindCluster:
		return "", false
	}
	if h.State != "provisioned" && h.State != "externally provisioned" {
		return "", false
	}
	return schemeMetal3 + h.Namespace + "/" + h.Name, true
}
