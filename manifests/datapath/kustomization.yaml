# The same objects as manifests/base. This directory remains for the kustomizations that name it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
