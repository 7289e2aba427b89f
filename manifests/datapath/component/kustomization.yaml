# The announcer's nftables table, for any overlay.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: DaemonSet, name: announcer}
  patch: |
    - {op: test, path: /spec/template/spec/containers/0/name, value: announcer}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --datapath}
    - {op: add, path: /spec/template/spec/containers/0/securityContext/capabilities/add/-, value: NET_ADMIN}
