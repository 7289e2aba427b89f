# Adds nothing, because manifests/base has the nftables rules. This directory remains for the
# kustomizations that name it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches: [] # kustomize refuses a file without a field
