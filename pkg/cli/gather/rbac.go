package gather

import (
	"context"
	"fmt"
	"slices"
	"strings"

	admission "k8s.io/api/admissionregistration/v1"
	authorization "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// denied returns the permissions that our service accounts need but do not have.
func (rd reading) denied(ctx context.Context) ([]model.Permission, error) {
	i, err := rd.m.Installation()
	if err != nil {
		return nil, err
	}
	return rd.missing(ctx, model.Permissions(i))
}

func (rd reading) deniedMarking(ctx context.Context) {
	rd.m.DeniedMarking = model.KnownIf(rd.missing(ctx, model.MarkingPermissions(rd.namespace)))
}

// missing returns the subset of permissions that the API server denies.
func (rd reading) missing(ctx context.Context, permissions []model.Permission) ([]model.Permission, error) {
	var denied []model.Permission
	for _, r := range permissions {
		allowed, err := rd.allowed(ctx, r)
		if err != nil {
			return nil, fmt.Errorf("check the permissions of %s: %w", r.Account, err)
		}
		if !allowed {
			denied = append(denied, r)
		}
	}
	return denied, nil
}

// allowed reports whether one of our service accounts has a permission, using a
// SubjectAccessReview.
func (rd reading) allowed(ctx context.Context, r model.Permission) (bool, error) {
	attributes := &authorization.ResourceAttributes{Verb: r.Verb, Group: r.Group, Name: r.Name, Namespace: r.Namespace}
	attributes.Resource, attributes.Subresource, _ = strings.Cut(r.Resource, "/")
	review := &authorization.SubjectAccessReview{Spec: authorization.SubjectAccessReviewSpec{
		User:               "system:serviceaccount:" + rd.namespace + ":" + r.Account,
		Groups:             []string{"system:serviceaccounts", "system:serviceaccounts:" + rd.namespace, "system:authenticated"},
		ResourceAttributes: attributes,
	}}
	answer, err := rd.client.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
	if err != nil {
		return false, err
	}
	return answer.Status.Allowed, nil
}

// policies reads the admission policies that the installation should have. It skips a policy if
// our account does not have the permission that calls for it.
func (rd reading) policies(ctx context.Context) ([]model.Policy, error) {
	i, err := rd.m.Installation()
	if err != nil {
		return nil, err
	}
	var out []model.Policy
	for _, p := range model.Policies(i) {
		granted, err := rd.allowed(ctx, p.Permission)
		if err != nil {
			return nil, fmt.Errorf("check the permissions of %s: %w", p.Permission.Account, err)
		}
		if !granted {
			continue
		}
		if err := rd.readPolicy(ctx, &p); err != nil && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("get the admission policy %s: %w", p.Name, err)
		}
		out = append(out, p)
	}
	return out, nil
}

// readPolicy reads the ValidatingAdmissionPolicy p.Name and its binding into p. If either is
// missing, it returns NotFound and leaves the remaining fields unset.
func (rd reading) readPolicy(ctx context.Context, p *model.Policy) error {
	client := rd.client.AdmissionregistrationV1()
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
