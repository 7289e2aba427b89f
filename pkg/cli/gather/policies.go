package gather

import (
	"context"
	"fmt"
	"slices"

	admission "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// policies reads the admission policies for those rights that our accounts have.
func (g Gatherer) policies(ctx context.Context) ([]diagnose.Policy, error) {
	i, err := g.installation(ctx)
	if err != nil {
		return nil, err
	}
	var out []diagnose.Policy
	for _, p := range diagnose.Policies(i) {
		granted, err := g.may(ctx, p.Right)
		if err != nil {
			return nil, fmt.Errorf("ask what %s may do: %w", p.Right.Account, err)
		}
		if !granted {
			continue
		}
		if err := g.readPolicy(ctx, &p); err != nil && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("get the admission policy %s: %w", p.Name, err)
		}
		out = append(out, p)
	}
	return out, nil
}

// readPolicy fills in what exists of a policy and its binding.
func (g Gatherer) readPolicy(ctx context.Context, p *diagnose.Policy) error {
	client := g.client.AdmissionregistrationV1()
	policy, err := client.ValidatingAdmissionPolicies().Get(ctx, p.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	p.Exists = true
	for _, c := range policy.Spec.MatchConditions {
		p.Conditions = append(p.Conditions, c.Expression)
	}
	binding, err := client.ValidatingAdmissionPolicyBindings().Get(ctx, p.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	p.Denies = binding.Spec.PolicyName == p.Name && slices.Contains(binding.Spec.ValidationActions, admission.Deny)
	return nil
}
