package decide

import (
	"fmt"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Verdict is the result of checking whether a machine exists.
type Verdict string

// The values of Verdict.
const (
	Exists  Verdict = "exists"  // there is no evidence that the machine is gone
	Gone    Verdict = "gone"    // there is evidence that the machine is gone
	Unknown Verdict = "unknown" // the source is unreachable, or its data is unreliable
)

// Reason explains a Verdict.
type Reason string

// The values of Reason. Changing one is an API change.
const (
	ReasonStatic         Reason = "Static"              // only the configuration could declare the machine gone
	ReasonForeign        Reason = "ForeignProviderID"   // the Node belongs to another provider
	ReasonInUse          Reason = "HostInUse"           // the host is in use by the machine
	ReasonUnsettled      Reason = "HostUnsettled"       // the host is in transition, as after a move of the management cluster
	ReasonMissing        Reason = "HostMissing"         // there is no such host
	ReasonDecommissioned Reason = "Decommissioned"      // the inventory marks the machine as decommissioned
	ReasonDeprovisioned  Reason = "HostDeprovisioned"   // the host is being wiped, or waits to be used again
	ReasonTaken          Reason = "HostTaken"           // the host is in use by another machine
	ReasonFrozen         Reason = "HostFrozen"          // the host is paused or detached
	ReasonMismatch       Reason = "HostMismatch"        // the host's UID does not match the providerID
	ReasonMalformed      Reason = "ProviderIDMalformed" // the providerID cannot be parsed
	ReasonUnavailable    Reason = "SourceUnavailable"   // the management cluster cannot be read
)

// An Answer is a verdict with its explanation.
type Answer struct {
	Verdict Verdict
	Reason  Reason
	Message string
}

// Existence determines whether the machine with the Metal3 providerID id exists, from the state of
// its BareMetalHost. A nil host means that a complete list contained no such host, and missing is
// the policy for that case.
func Existence(id ProviderID, host *Host, missing config.OnMissingHost) Answer {
	switch {
	case host == nil && id.Form == FormUID:
		return Answer{Unknown, ReasonMismatch, "no host has the UID " + id.UID + ", which changes when hosts move between management clusters"}
	case host == nil && missing == config.MissingDelete:
		return Answer{Gone, ReasonMissing, fmt.Sprintf("there is no BareMetalHost %s/%s", id.Namespace, id.Host)}
	case host == nil:
		return Answer{Exists, ReasonMissing, fmt.Sprintf("there is no BareMetalHost %s/%s, but the machine may still run", id.Namespace, id.Host)}
	}
	name := "BareMetalHost " + host.Namespace + "/" + host.Name
	switch {
	case id.UID != "" && id.UID != host.UID:
		return Answer{Unknown, ReasonMismatch, fmt.Sprintf("%s has the UID %s, not %s", name, host.UID, id.UID)}
	case host.Frozen != "":
		return Answer{Unknown, ReasonFrozen, name + " is " + host.Frozen}
	case id.Machine != "" && !usedBy(id, host.Consumer):
		return usedByOther(name, host)
	}
	return byState(name, host)
}

func usedBy(id ProviderID, c Consumer) bool {
	return c == Consumer{KindMachine, id.Namespace, id.Machine} || c == Consumer{}
}

// usedByOther returns the verdict for a host whose consumer is not the Node's machine: Gone if it
// is another Metal3Machine or a Cluster, and otherwise Exists. name is the host's name for the
// message.
func usedByOther(name string, host *Host) Answer {
	message := fmt.Sprintf("%s is in use by %s", name, host.Consumer)
	if host.Consumer.Kind == KindMachine || host.Consumer.Kind == KindCluster {
		return Answer{Gone, ReasonTaken, message}
	}
	return Answer{Exists, ReasonUnsettled, message}
}

// byState returns the existence verdict for host's provisioning state. name is the host's name for
// the message. A provisioned host without a consumer still exists: it is about to be wiped or
// adopted.
func byState(name string, host *Host) Answer {
	message := fmt.Sprintf("%s, in use by %s, is %s", name, host.Consumer, host.State)
	switch host.State {
	case "provisioned", "externally provisioned", "provisioning", "servicing":
		return Answer{Exists, ReasonInUse, message}
	case "":
		return Answer{Exists, ReasonUnsettled, name + " has no state yet"}
	case "unmanaged", "registering", "match profile", "inspecting", "preparing":
		return Answer{Exists, ReasonUnsettled, message}
	case "deprovisioning", "powering off before delete", "deleting":
		return Answer{Gone, ReasonDeprovisioned, message}
	case "available", "ready":
		if host.Consumer == (Consumer{}) {
			return Answer{Gone, ReasonDeprovisioned, message}
		}
		return Answer{Exists, ReasonUnsettled, message}
	}
	return Answer{Unknown, ReasonUnsettled, message + ", which is an unknown state"}
}

// Off reports whether host is reliably known to be powered off. If not, why gives the reason.
func Off(host Host) (off bool, why string) {
	switch {
	case host.Frozen != "":
		return false, "the host is " + host.Frozen
	case host.State != "provisioned" && host.State != "externally provisioned":
		return false, "the host is " + host.State
	case host.Operational != "OK" && host.Operational != "servicing":
		return false, "the operational status of the host is " + host.Operational
	case !host.Registered:
		return false, "the host is not registered"
	case host.PoweredOn:
		return false, "the host is powered on"
	}
	return true, ""
}
