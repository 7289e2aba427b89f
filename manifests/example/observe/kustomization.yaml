# manifests/base as a dry run: both programs report what they would do, but announce and write
# nothing. The announcers read your ConfigMap directly, because the controller stores no accepted
# configuration. docs/migrate.md#the-dry-run says what to check. To end the dry run, apply
# manifests/base.
#
#   kubectl apply -k manifests/example/observe
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
resources:
- ../../base
components:
- ../../no-datapath
patches:
- target: {kind: Deployment, name: ccm-baremetal}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --observe-only}
- target: {kind: DaemonSet, name: announcer}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --observe-only}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --cloud-config=/etc/ccm-baremetal/config.yaml}
    - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: config, mountPath: /etc/ccm-baremetal, readOnly: true}}
    - {op: add, path: /spec/template/spec/volumes/-, value: {name: config, configMap: {name: ccm-baremetal}}}
    - {op: add, path: /spec/updateStrategy, value: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 100%}}}
