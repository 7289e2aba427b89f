// Package kubeadm checks the examples in manifests/kubeadm with kubeadm's own validation. It is in
// this module because no other module depends on k8s.io/kubernetes.
package kubeadm
