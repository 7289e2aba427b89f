package decide

// AnnotationSource stores the SourceState on the accepted ConfigMap. Changing it is an API change.
const AnnotationSource = "ccm-baremetal.io/metal3" // whether the controller can read the BareMetalHosts

// SourceState describes whether the controller can read the BareMetalHosts. The empty value means
// not known yet.
type SourceState string

// The values of SourceState. Changing one is an API change.
const (
	SourceAvailable    SourceState = "Available"
	SourceEmpty        SourceState = "NoHosts"
	SourceNoKubeconfig SourceState = "NoKubeconfig"
	SourceUnauthorized SourceState = "Unauthorized"
	SourceForbidden    SourceState = "Forbidden"
	SourceUnreachable  SourceState = "Unreachable"
)

// Explain returns a description of s for the user, and advice on fixing it. The advice is empty
// only for SourceAvailable.
func (s SourceState) Explain() (seen, advice string) {
	const afterMove = "after clusterctl move, point the kubeconfig at the new management cluster"
	switch s {
	case SourceAvailable:
		return "the controller reads the BareMetalHosts", ""
	case SourceEmpty:
		// The kubeconfig is read again only after an error, and this watch works.
		return "the management cluster has no BareMetalHosts in the namespace", "check nodes.metal3.namespace; " + afterMove + ", and restart the controller"
	case SourceNoKubeconfig:
		return "the controller cannot load the management cluster's kubeconfig",
			"check the Secret named by nodes.metal3.kubeconfigSecret, and grant access to it with the Helm values nodes.metal3.enabled and nodes.metal3.kubeconfigSecret, or manifests/metal3"
	case SourceUnauthorized:
		return "the management cluster rejects the token", "create a new token and put it into the kubeconfig"
	case SourceForbidden:
		return "the controller may not read the BareMetalHosts", "apply manifests/capi/management/rbac.yaml to the management cluster"
	}
	return "the controller cannot get BareMetalHosts from the management cluster", "read the controller's log; " + afterMove
}
