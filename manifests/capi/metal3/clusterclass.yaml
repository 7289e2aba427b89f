# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# A ClusterClass for Metal3. Clusters with the variable bgp get their address by
# BGP, others by layer 2. Cluster API needs CLUSTER_TOPOLOGY=true for it.
apiVersion: cluster.x-k8s.io/v1beta2
kind: ClusterClass
metadata:
  name: ccm-baremetal-metal3
  namespace: ${NAMESPACE}
spec:
  infrastructure:
    templateRef: {apiVersion: "infrastructure.cluster.x-k8s.io/v1beta2", kind: "Metal3ClusterTemplate", name: ccm-baremetal-metal3}
  controlPlane:
    templateRef: {apiVersion: controlplane.cluster.x-k8s.io/v1beta2, kind: KubeadmControlPlaneTemplate, name: ccm-baremetal-metal3-v0.21.0}
    machineInfrastructure:
      templateRef: {apiVersion: "infrastructure.cluster.x-k8s.io/v1beta2", kind: "Metal3MachineTemplate", name: ccm-baremetal-metal3-control-plane}
  workers:
    machineDeployments:
    - class: worker
      bootstrap:
        templateRef: {apiVersion: bootstrap.cluster.x-k8s.io/v1beta2, kind: KubeadmConfigTemplate, name: ccm-baremetal-metal3-worker}
      infrastructure:
        templateRef: {apiVersion: "infrastructure.cluster.x-k8s.io/v1beta2", kind: "Metal3MachineTemplate", name: ccm-baremetal-metal3-worker}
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
  - name: image
    required: true
    schema:
      openAPIV3Schema:
        type: object
        description: The machines' disk image.
        required: [url, checksum, checksumType, diskFormat]
        properties:
          url: {type: string}
          checksum: {type: string}
          checksumType: {type: string}
          diskFormat: {type: string}
  - name: controlPlaneHostSelector
    required: false
    schema:
      openAPIV3Schema:
        type: object
        description: The labels of the BareMetalHosts for control-plane machines.
        properties:
          matchLabels: {type: object, additionalProperties: {type: string}}
          matchExpressions:
            type: array
            items:
              type: object
              required: [key, operator]
              properties:
                key: {type: string}
                operator: {type: string}
                values: {type: array, items: {type: string}}
  - name: workerHostSelector
    required: false
    schema:
      openAPIV3Schema:
        type: object
        description: The labels of the BareMetalHosts for worker machines.
        properties:
          matchLabels: {type: object, additionalProperties: {type: string}}
          matchExpressions:
            type: array
            items:
              type: object
              required: [key, operator]
              properties:
                key: {type: string}
                operator: {type: string}
                values: {type: array, items: {type: string}}
  patches:
  - name: endpoint
    definitions:
    - selector:
        apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
        kind: Metal3ClusterTemplate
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
  - name: control-plane-hosts
    definitions:
    - selector:
        apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
        kind: Metal3MachineTemplate
        matchResources: {controlPlane: true}
      jsonPatches:
      - {op: add, path: /spec/template/spec/image, valueFrom: {variable: image}}
      - op: add
        path: /spec/template/spec/dataTemplate
        valueFrom:
          template: 'name: "{{ .builtin.cluster.name }}-control-plane"'
  - name: worker-hosts
    definitions:
    - selector:
        apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
        kind: Metal3MachineTemplate
        matchResources: {machineDeploymentClass: {names: [worker]}}
      jsonPatches:
      - {op: add, path: /spec/template/spec/image, valueFrom: {variable: image}}
      - op: add
        path: /spec/template/spec/dataTemplate
        valueFrom:
          template: 'name: "{{ .builtin.cluster.name }}-worker"'
  - name: control-plane-host-selector
    enabledIf: '{{ if .controlPlaneHostSelector }}true{{ end }}'
    definitions:
    - selector:
        apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
        kind: Metal3MachineTemplate
        matchResources: {controlPlane: true}
      jsonPatches:
      - {op: add, path: /spec/template/spec/hostSelector, valueFrom: {variable: controlPlaneHostSelector}}
  - name: worker-host-selector
    enabledIf: '{{ if .workerHostSelector }}true{{ end }}'
    definitions:
    - selector:
        apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
        kind: Metal3MachineTemplate
        matchResources: {machineDeploymentClass: {names: [worker]}}
      jsonPatches:
      - {op: add, path: /spec/template/spec/hostSelector, valueFrom: {variable: workerHostSelector}}
---
# This kind is immutable, so each release creates its own template.
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlaneTemplate
metadata:
  name: ccm-baremetal-metal3-v0.21.0
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      kubeadmConfigSpec:
        initConfiguration:
          nodeRegistration:
            name: '{{ ds.meta_data.name }}'
            kubeletExtraArgs:
            - {name: cloud-provider, value: external}
            - {name: provider-id, value: 'metal3://{{ ds.meta_data.providerid }}'}
            - {name: node-ip, value: '{{ ds.meta_data.nodeIP }}'}
            - {name: node-labels, value: 'metal3.io/uuid={{ ds.meta_data.uuid }}'}
        joinConfiguration:
          nodeRegistration:
            name: '{{ ds.meta_data.name }}'
            kubeletExtraArgs:
            - {name: cloud-provider, value: external}
            - {name: provider-id, value: 'metal3://{{ ds.meta_data.providerid }}'}
            - {name: node-ip, value: '{{ ds.meta_data.nodeIP }}'}
            - {name: node-labels, value: 'metal3.io/uuid={{ ds.meta_data.uuid }}'}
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
  name: ccm-baremetal-metal3-worker
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      joinConfiguration:
        nodeRegistration:
          name: '{{ ds.meta_data.name }}'
          kubeletExtraArgs:
          - {name: cloud-provider, value: external}
          - {name: provider-id, value: 'metal3://{{ ds.meta_data.providerid }}'}
          - {name: node-ip, value: '{{ ds.meta_data.nodeIP }}'}
          - {name: node-labels, value: 'metal3.io/uuid={{ ds.meta_data.uuid }}'}
      users:
      - name: ${SSH_USER:=capi}
        sudo: ALL=(ALL) NOPASSWD:ALL
        sshAuthorizedKeys: ${SSH_KEYS:=null}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3ClusterTemplate
metadata:
  name: ccm-baremetal-metal3
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      controlPlaneEndpoint: {host: patched.invalid, port: 6443}
      # The kubelets set the providerID themselves, so that Cluster API never waits
      # for ccm-baremetal, which is installed only when there is a control plane.
      cloudProviderEnabled: false
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3MachineTemplate
metadata:
  name: ccm-baremetal-metal3-control-plane
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      image: {url: "http://patched.invalid/image", checksum: "http://patched.invalid/checksum"}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3MachineTemplate
metadata:
  name: ccm-baremetal-metal3-worker
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      image: {url: "http://patched.invalid/image", checksum: "http://patched.invalid/checksum"}
