# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# A cluster on Metal3 for Cluster API v1beta2, with its address by layer 2.
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata:
  name: ${CLUSTER_NAME}
  namespace: ${NAMESPACE}
  labels: {ccm: "${CLUSTER_NAME}"} # selected by the files in addons/
spec:
  clusterNetwork:
    pods: {cidrBlocks: ["${POD_CIDR:=10.244.0.0/16}"]}
    services: {cidrBlocks: ["${SERVICE_CIDR:=10.96.0.0/12}"]}
  controlPlaneEndpoint: {host: "${CONTROL_PLANE_ENDPOINT}", port: 6443}
  controlPlaneRef: {apiGroup: "controlplane.cluster.x-k8s.io", kind: "KubeadmControlPlane", name: "${CLUSTER_NAME}"}
  infrastructureRef: {apiGroup: "infrastructure.cluster.x-k8s.io", kind: "Metal3Cluster", name: "${CLUSTER_NAME}"}
---
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlane
metadata:
  name: ${CLUSTER_NAME}
  namespace: ${NAMESPACE}
spec:
  replicas: ${CONTROL_PLANE_MACHINE_COUNT:=3}
  version: ${KUBERNETES_VERSION}
  machineTemplate:
    spec:
      infrastructureRef: {apiGroup: "infrastructure.cluster.x-k8s.io", kind: "Metal3MachineTemplate", name: "${CLUSTER_NAME}-control-plane"}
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
    - path: /etc/kubernetes/manifests/control-plane-address.yaml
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
            - "--address=${CONTROL_PLANE_ENDPOINT}"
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
  name: ${CLUSTER_NAME}-worker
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
apiVersion: cluster.x-k8s.io/v1beta2
kind: MachineDeployment
metadata:
  name: ${CLUSTER_NAME}-worker
  namespace: ${NAMESPACE}
spec:
  clusterName: ${CLUSTER_NAME}
  replicas: ${WORKER_MACHINE_COUNT:=2}
  selector: {matchLabels: {nodepool: worker}}
  template:
    metadata: {labels: {nodepool: worker}}
    spec:
      clusterName: ${CLUSTER_NAME}
      version: ${KUBERNETES_VERSION}
      bootstrap:
        configRef: {apiGroup: "bootstrap.cluster.x-k8s.io", kind: "KubeadmConfigTemplate", name: "${CLUSTER_NAME}-worker"}
      infrastructureRef: {apiGroup: "infrastructure.cluster.x-k8s.io", kind: "Metal3MachineTemplate", name: "${CLUSTER_NAME}-worker"}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3Cluster
metadata:
  name: ${CLUSTER_NAME}
  namespace: ${NAMESPACE}
spec:
  controlPlaneEndpoint: {host: "${CONTROL_PLANE_ENDPOINT}", port: 6443}
  # The kubelets set the providerID themselves, so that Cluster API never waits
  # for ccm-baremetal, which is installed only when there is a control plane.
  cloudProviderEnabled: false
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3MachineTemplate
metadata:
  name: ${CLUSTER_NAME}-control-plane
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      dataTemplate: {name: "${CLUSTER_NAME}-control-plane"}
      image: {url: "${IMAGE_URL}", checksum: "${IMAGE_CHECKSUM:=${IMAGE_URL}.sha256sum}", checksumType: sha256, diskFormat: "${IMAGE_FORMAT:=raw}"}
      # Without a selector this is null, which leaves an existing template unchanged.
      hostSelector:
        ${CONTROL_PLANE_HOST_SELECTOR:= }
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3MachineTemplate
metadata:
  name: ${CLUSTER_NAME}-worker
  namespace: ${NAMESPACE}
spec:
  template:
    spec:
      dataTemplate: {name: "${CLUSTER_NAME}-worker"}
      image: {url: "${IMAGE_URL}", checksum: "${IMAGE_CHECKSUM:=${IMAGE_URL}.sha256sum}", checksumType: sha256, diskFormat: "${IMAGE_FORMAT:=raw}"}
      # Without a selector this is null, which leaves an existing template unchanged.
      hostSelector:
        ${WORKER_HOST_SELECTOR:= }
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3DataTemplate
metadata:
  name: ${CLUSTER_NAME}-control-plane
  namespace: ${NAMESPACE}
spec:
  metaData:
    # The key providerid is always there. A Node is named after its Machine, not
    # its host, because a leftover Node would keep its old providerID.
    objectNames:
    - {key: name, object: machine}
    - {key: local-hostname, object: machine}
    - {key: local_hostname, object: machine}
    ipAddressesFromPool:
    - {key: nodeIP, name: "${CLUSTER_NAME}-nodes", apiGroup: ipam.metal3.io, kind: IPPool}
  networkData:
    links:
      ethernets:
      - {type: phy, id: "${NODE_INTERFACE}", macAddress: {fromHostInterface: "${NODE_INTERFACE}"}}
    networks:
      ipv4:
      - id: nodes
        link: ${NODE_INTERFACE}
        ipAddressFromIPPool: ${CLUSTER_NAME}-nodes
        routes:
        - {network: 0.0.0.0, prefix: 0, gateway: {fromIPPool: "${CLUSTER_NAME}-nodes"}}
    services:
      dns: ${DNS_SERVERS:=[${NODE_GATEWAY}]}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: Metal3DataTemplate
metadata:
  name: ${CLUSTER_NAME}-worker
  namespace: ${NAMESPACE}
spec:
  metaData:
    # The key providerid is always there. A Node is named after its Machine, not
    # its host, because a leftover Node would keep its old providerID.
    objectNames:
    - {key: name, object: machine}
    - {key: local-hostname, object: machine}
    - {key: local_hostname, object: machine}
    ipAddressesFromPool:
    - {key: nodeIP, name: "${CLUSTER_NAME}-nodes", apiGroup: ipam.metal3.io, kind: IPPool}
  networkData:
    links:
      ethernets:
      - {type: phy, id: "${NODE_INTERFACE}", macAddress: {fromHostInterface: "${NODE_INTERFACE}"}}
    networks:
      ipv4:
      - id: nodes
        link: ${NODE_INTERFACE}
        ipAddressFromIPPool: ${CLUSTER_NAME}-nodes
        routes:
        - {network: 0.0.0.0, prefix: 0, gateway: {fromIPPool: "${CLUSTER_NAME}-nodes"}}
    services:
      dns: ${DNS_SERVERS:=[${NODE_GATEWAY}]}
---
apiVersion: ipam.metal3.io/v1alpha1
kind: IPPool
metadata:
  name: ${CLUSTER_NAME}-nodes
  namespace: ${NAMESPACE}
spec:
  clusterName: ${CLUSTER_NAME}
  namePrefix: ${CLUSTER_NAME}-nodes
  prefix: ${NODE_NETWORK_PREFIX:=24}
  gateway: ${NODE_GATEWAY}
  pools: [{start: "${NODE_IP_START}", end: "${NODE_IP_END}"}]
