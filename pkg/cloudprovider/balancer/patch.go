package balancer

import (
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A Patch collects changes to the status of a Service. The zero value changes nothing.
//
// It is encoded as a strategic merge patch, so the field manager owns only the conditions and
// ingress that it sets. Server-side apply would do the same, but would need force to override
// manual edits, and cannot remove a finalizer in the same request.
type Patch struct {
	DropFinalizer bool

	loadBalancer map[string]any // nil if unchanged
	conditions   []any
}

// SetIngress makes the patch replace status.loadBalancer.ingress.
func (p *Patch) SetIngress(ingress []v1.LoadBalancerIngress) {
	p.loadBalancer = map[string]any{"ingress": ingress}
}

// ChangeCondition makes the patch replace old with wanted, unless their status, reason and message
// are equal. A nil old adds the condition, and a nil wanted removes it.
func (p *Patch) ChangeCondition(old, wanted *metav1.Condition) {
	switch {
	case sameCondition(old, wanted):
	case wanted == nil:
		p.RemoveCondition(old.Type)
	default:
		p.conditions = append(p.conditions, wanted)
	}
}

// RemoveCondition makes the patch remove the condition of type kind, which must exist.
func (p *Patch) RemoveCondition(kind string) {
	p.conditions = append(p.conditions, map[string]string{"$patch": "delete", "type": kind})
}

// For encodes the patch for the status subresource of svc, or returns nil if nothing changes. The
// patch carries the resourceVersion, so a writer with stale data, such as a leader that was frozen,
// gets a conflict.
func (p *Patch) For(svc *v1.Service) ([]byte, error) {
	status := map[string]any{}
	if p.loadBalancer != nil {
		status["loadBalancer"] = p.loadBalancer
	}
	if len(p.conditions) > 0 {
		status["conditions"] = p.conditions
	}
	if len(status) == 0 && !p.DropFinalizer {
		return nil, nil
	}
	metadata := map[string]any{"resourceVersion": svc.ResourceVersion}
	if p.DropFinalizer {
		metadata["$deleteFromPrimitiveList/finalizers"] = []string{Finalizer}
	}
	body := map[string]any{"metadata": metadata}
	if len(status) > 0 {
		body["status"] = status
	}
	out, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("build the patch of %s: %w", KeyOf(svc), err)
	}
	return out, nil
}

func sameCondition(a, b *metav1.Condition) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Status == b.Status && a.Reason == b.Reason && a.Message == b.Message
}
