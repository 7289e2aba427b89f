package drain

import (
	"context"
	"fmt"
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// calico-node writes at least one of these annotations on its Node.
const (
	annotationCalicoIPv4 = "projectcalico.org/IPv4Address"
	annotationCalicoIPv6 = "projectcalico.org/IPv6Address"
)

// otherProgram describes the Service IPs that have announcedByOthers. A drain does not move them.
type otherProgram struct {
	addresses []netip.Addr // if empty, the other fields are false
	calico    bool         // Calico runs on the node

	// excluded is true if the Node has the exclude label with the value "true". Calico then
	// withdraws its Service routes. It ignores kubeadm's empty value.
	excluded bool
}

// findOtherProgram returns the IPs of verdicts that another program may announce from node.
func findOtherProgram(ctx context.Context, client kubeclient.Client, verdicts []plan.Verdict, node string) (otherProgram, error) {
	var other otherProgram
	for _, v := range verdicts {
		if v.Reason == plan.AnnouncedByOthers {
			other.addresses = append(other.addresses, v.Address)
		}
	}
	if len(other.addresses) == 0 {
		return other, nil
	}
	n, err := client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return other, fmt.Errorf("get node %s: %w", node, err)
	}
	other.calico = n.Annotations[annotationCalicoIPv4] != "" || n.Annotations[annotationCalicoIPv6] != ""
	other.excluded = n.Labels[config.LabelExclude] == "true"
	return other, nil
}

// calicoMayAdvertise reports whether Calico runs on the node, and has not been made to withdraw its
// routes. No such rule is known for other programs.
func (o otherProgram) calicoMayAdvertise() bool { return o.calico && !o.excluded }

// warning returns a sentence about the IPs, or "" if there are none.
func (o otherProgram) warning() string {
	const recipe = "docs/operations.md#reboot-a-node-that-another-program-announces-from"
	if len(o.addresses) == 0 {
		return ""
	}
	addresses := shortList(o.addresses) + " (announcedByOthers)"
	switch {
	case o.calicoMayAdvertise():
		return fmt.Sprintf("Calico may advertise %s from it until the Node has the label %s=true: see %s", addresses, config.LabelExclude, recipe)
	case o.calico:
		return fmt.Sprintf("The Node's exclude label stops Calico from advertising %s, but may not stop another program", addresses)
	}
	return fmt.Sprintf("Another program may still announce %s from it: see %s", addresses, recipe)
}
