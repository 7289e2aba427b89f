# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# A ClusterClass for any provider. Clusters with the variable bgp get their address by
# BGP, others by layer 2. Cluster API needs CLUSTER_TOPOLOGY=true for it.
# Add your provider's objects: a CLUSTER_KINDTemplate named ccm-baremetal-generic, and two of
# MACHINE_TEMPLATE_KIND named ccm-baremetal-generic-control-plane and ccm-baremetal-generic-worker.
apiVersion: cluster.x-k8s.io/v1beta2
kind: ClusterClass
metadata:
  name: ccm-baremetal-generic
  namespace: ${NAMESPACE}
spec:
  infrastructure:
    templateRef: {apiVersion: "${INFRASTRUCTURE_GROUP:=infrastructure.cluster.x-k8s.io}/${INFRASTRUCTURE_VERSION}", kind: "${CLUSTER_KIND}Template", name: ccm-baremetal-generic}
  controlPlane:
    templateRef: {apiVersion: controlplane.cluster.x-k8s.io/v1beta2, kind: KubeadmControlPlaneTemplate, name: ccm-baremetal-generic-v0.21.0}
    machineInfrastructure:
      templateRef: {apiVersion: "${INFRASTRUCTURE_GROUP:=infrastructure.cluster.x-k8s.io}/${INFRASTRUCTURE_VERSION}", kind: "${MACHINE_TEMPLATE_KIND}", name: ccm-baremetal-generic-control-plane}
  workers:
    machineDeployments:
    - class: worker
      bootstrap:
        templateRef: {apiVersion: bootstrap.cluster.x-k8s.io/v1beta2, kind: KubeadmConfigTemplate, name: ccm-baremetal-generic-worker}
      infrastructure:
        templateRef: {apiVersion: "${INFRASTRUCTURE_GROUP:=infrastructure.cluster.x-k8s.io}/${INFRASTRUCTURE_VERSION}", kind: "${MACHINE_TEMPLATE_KIND}", name: ccm-baremetal-generic-worker}
  variables:
  - name: controlPlaneEndpoint
    required: true
    schema:
      openAPIV3Schema: {type: string, pattern: "^[0-9A-Fa-f.:]+$", description: A free IP address for the API servers.}
  - name: bgp
    required: false
    schema:
      openAPIV3Schema:
        type: object
        description: The router that learns that address.
        required: [localASN, peerAddress, peerASN]
        properties:
          localASN: {type: string, pattern: "^[0-9]+$"}
          peerAddress: {type: string, pattern: "^[0-9A-Fa-f.:]+$"}
          peerASN: {type: string, pattern: "^[0-9]+$"}
  patches:
  - name: endpoint
    definitions:
    - selector:
        apiVersion: ${INFRASTRUCTURE_GROUP:=infrastructure.cluster.x-k8s.io}/${INFRASTRUCTURE_VERSION}
        kind: ${CLUSTER_KIND}Template
        matchResources: {infrastructureCluster: true}
      jsonPatches:
      - op: add
        path: /spec/template/spec/controlPlaneEndpoint
        valueFrom:
          template: '{host: "{{ .controlPlaneEndpoint }}", port: 6443}'
  - name: address-by-layer2
    enabledIf: '{{ if not .bgp }}true{{ end }}'
    definitions:
    - selector:
        apiVersion: controlplane.cluster.x-k8s.io/v1beta2
        kind: KubeadmControlPlaneTemplate
        matchResources: {controlPlane: true}
      jsonPatches:
      - op: add
        path: /spec/template/spec/kubeadmConfigSpec/files/0
        valueFrom:
          template: |
            path: /etc/kubernetes/manifests/control-plane-address.yaml
            owner: root:root
            permissions: "0600"
            content: |
              # Made by announcer control-plane manifest. Replace it on one machine at a time.
              apiVersion: v1
              kind: Pod
              metadata:
                name: control-plane-address
                namespace: kube-system
                labels: {app.kubernetes.io/name: control-plane-address}
              spec:
                hostNetwork: true
                priorityClassName: system-node-critical
                priority: 2000001000 # the kubelet cannot look the class up
                containers:
                - name: announcer
                  image: "${IMAGE_REGISTRY}/announcer:v0.21.0"
                  imagePullPolicy: IfNotPresent
                  args:
                  - "control-plane"
                  - "run"
                  - "--address={{ .controlPlaneEndpoint }}"
                  env:
                  - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
                  resources:
                    requests: {cpu: 100m, memory: 32Mi}
                  livenessProbe:
                    httpGet: {host: 127.0.0.1, port: 7961, path: /status}
                    initialDelaySeconds: 10
                    timeoutSeconds: 10
                  securityContext:
                    allowPrivilegeEscalation: false
                    capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW]}
                    readOnlyRootFilesystem: true
                    seccompProfile: {type: RuntimeDefault}
                  volumeMounts:
                  - {name: dir-0, mountPath: "/etc/kubernetes", readOnly: true}
                  - {name: dir-1, mountPath: "/etc/kubernetes/pki", readOnly: true}
                volumes:
                - {name: dir-0, hostPath: {path: "/etc/kubernetes", type: Directory}}
                - {name: dir-1, hostPath: {path: "/etc/kubernetes/pki", type: Directory}}
  - name: address-by-bgp
    enabledIf: '{{ if .bgp }}true{{ end }}'
    definitions:
    - selector:
        apiVersion: controlplane.cluster.x-k8s.io/v1beta2
        kind: KubeadmControlPlaneTemplate
        matchResources: {controlPlane: true}
      jsonPatches:
      - op: add
        path: /spec/template/spec/kubeadmConfigSpec/files/0
        valueFrom:
          template: |
            path: /etc/kubernetes/manifests/control-plane-address.yaml
            owner: root:root
            permissions: "0600"
            content: |
              # Made by announcer control-plane manifest. Replace it on one machine at a time.
              apiVersion: v1
              kind: Pod
              metadata:
                name: control-plane-address
                namespace: kube-system
                labels: {app.kubernetes.io/name: control-plane-address}
              spec:
                hostNetwork: true
                priorityClassName: system-node-critical
                priority: 2000001000 # the kubelet cannot look the class up
                containers:
                - name: announcer
                  image: "${IMAGE_REGISTRY}/announcer:v0.21.0"
                  imagePullPolicy: IfNotPresent
                  args:
                  - "control-plane"
                  - "run"
                  - "--address={{ .controlPlaneEndpoint }}"
                  - "--bgp={localASN: {{ .bgp.localASN }}, peers: [{name: router, address: '{{ .bgp.peerAddress }}', asn: {{ .bgp.peerASN }}, holdTime: 9s}]}"
                  env:
                  - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
                  resources:
                    requests: {cpu: 100m, memory: 32Mi}
                  livenessProbe:
                    httpGet: {host: 127.0.0.1, port: 7961, path: /status}
                    initialDelaySeconds: 10
                    timeoutSeconds: 10
                  securityContext:
                    allowPrivilegeEscalation: false
                    capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW]}
                    readOnlyRootFilesystem: true
                    seccompProfile: {type: RuntimeDefault}
                  volumeMounts:
                  - {name: dir-0, mountPath: "/etc/kubernetes", readOnly: true}
                  - {name: dir-1, mountPath: "/etc/kubernetes/pki", readOnly: true}
                volumes:
                - {name: dir-0, hostPath: {path: "/etc/kubernetes", type: Directory}}
                - {name: dir-1, hostPath: {path: "/etc/kubernetes/pki", type: Directory}}
---
# This kind is immutable, so each release creates its own template.
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlaneTemplate
metadata:
  name: ccm-baremetal-generic-v0.21.0
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      kubeadmConfigSpec:
        initConfiguration:
          nodeRegistration:
            kubeletExtraArgs:
            - {name: provider-id, value: "${PROVIDER_ID}"}
        joinConfiguration:
          nodeRegistration:
            kubeletExtraArgs:
            - {name: provider-id, value: "${PROVIDER_ID}"}
        users:
        - name: ${SSH_USER:=capi}
          sudo: ALL=(ALL) NOPASSWD:ALL
          sshAuthorizedKeys: ${SSH_KEYS:=null}
        # A machine without the image could join through an older one, replace it, and
        # leave the cluster without its address.
        preKubeadmCommands:
        - sh /etc/kubernetes/pull-image.sh /etc/kubernetes/manifests/control-plane-address.yaml || exit 1
        files:
        - path: /etc/kubernetes/pull-image.sh
          owner: root:root
          permissions: "0600"
          content: |
            # Fails unless the container runtime has the image of the static pod in file $1, or can pull it.
            image=$(sed -n 's/^ *image: //p' "$1" | tr -d '"')
            if command -v crictl >/dev/null; then
              present() { crictl inspecti "$1" >/dev/null 2>&1; }
              pull() { crictl pull "$1"; }
            else
              present() { ctr -n k8s.io images list -q | grep -qxF "$1"; }
              pull() { ctr -n k8s.io images pull --hosts-dir /etc/containerd/certs.d "$1" >/dev/null; }
            fi
            for pause in 0 2 5 15 30; do
              sleep "$pause"
              if present "$image" || pull "$image"; then exit 0; fi
            done
            echo "cannot pull $image, so kubeadm does not run on this machine" >&2
            exit 1
---
apiVersion: bootstrap.cluster.x-k8s.io/v1beta2
kind: KubeadmConfigTemplate
metadata:
  name: ccm-baremetal-generic-worker
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      joinConfiguration:
        nodeRegistration:
          kubeletExtraArgs:
          - {name: provider-id, value: "${PROVIDER_ID}"}
      users:
      - name: ${SSH_USER:=capi}
        sudo: ALL=(ALL) NOPASSWD:ALL
        sshAuthorizedKeys: ${SSH_KEYS:=null}
