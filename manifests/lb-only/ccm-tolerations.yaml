# With this toleration, the scheduler would keep placing replicas on a node that is shutting down.
- {op: test, path: /spec/template/spec/tolerations/7/key, value: node.kubernetes.io/not-ready}
- {op: remove, path: /spec/template/spec/tolerations/7}
