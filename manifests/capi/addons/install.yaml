# Generated from tools/templates/source by make update. manifests/capi/README.md has the steps.
# manifests/base, for the ClusterResourceSets in this directory.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ${CLUSTER_NAME}-ccm-baremetal-install
  namespace: ${NAMESPACE}
data:
  install.yaml: |
    apiVersion: v1
    kind: ServiceAccount
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
    rules:
    - apiGroups:
      - ""
      resources:
      - services
      verbs:
      - get
      - list
      - watch
    - apiGroups:
      - ""
      resources:
      - services/status
      verbs:
      - patch
    - apiGroups:
      - ""
      resources:
      - nodes
      - namespaces
      verbs:
      - list
      - watch
    - apiGroups:
      - discovery.k8s.io
      resourceNames:
      - kubernetes
      resources:
      - endpointslices
      verbs:
      - list
      - watch
    - apiGroups:
      - ""
      resources:
      - nodes
      verbs:
      - get
      - update
      - patch
    - apiGroups:
      - ""
      resources:
      - nodes/status
      verbs:
      - patch
    - apiGroups:
      - ""
      resources:
      - events
      verbs:
      - create
      - patch
    - apiGroups:
      - authentication.k8s.io
      resources:
      - tokenreviews
      verbs:
      - create
    - apiGroups:
      - authorization.k8s.io
      resources:
      - subjectaccessreviews
      verbs:
      - create
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: ClusterRole
      name: ccm-baremetal
    subjects:
    - kind: ServiceAccount
      name: ccm-baremetal
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    rules:
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal
      - ccm-baremetal-accepted
      resources:
      - configmaps
      verbs:
      - get
      - list
      - watch
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal-accepted
      resources:
      - configmaps
      verbs:
      - update
    - apiGroups:
      - ""
      resources:
      - configmaps
      - secrets
      verbs:
      - create
    - apiGroups:
      - apps
      resourceNames:
      - announcer
      resources:
      - daemonsets
      verbs:
      - list
      - watch
    - apiGroups:
      - coordination.k8s.io
      resources:
      - leases
      verbs:
      - create
    - apiGroups:
      - coordination.k8s.io
      resourceNames:
      - ccm-baremetal
      resources:
      - leases
      verbs:
      - get
      - update
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: Role
      name: ccm-baremetal
    subjects:
    - kind: ServiceAccount
      name: ccm-baremetal
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
    rules:
    - apiGroups:
      - ""
      resources:
      - pods
      verbs:
      - list
    - apiGroups:
      - ""
      resources:
      - pods/status
      verbs:
      - patch
    - apiGroups:
      - discovery.k8s.io
      resources:
      - endpointslices
      verbs:
      - list
    - apiGroups:
      - coordination.k8s.io
      resources:
      - leases
      verbs:
      - get
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: ClusterRole
      name: ccm-baremetal-dead-nodes
    subjects:
    - kind: ServiceAccount
      name: ccm-baremetal
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
      namespace: kube-system
    rules:
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal-gossip
      resources:
      - secrets
      verbs:
      - list
      - watch
    - apiGroups:
      - ""
      resources:
      - pods/eviction
      verbs:
      - create
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
      namespace: kube-system
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: Role
      name: ccm-baremetal-dead-nodes
    subjects:
    - kind: ServiceAccount
      name: ccm-baremetal
      namespace: kube-system
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
    spec:
      failurePolicy: Fail
      matchConditions:
      - expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:ccm-baremetal$')
        name: is-controller
      matchConstraints:
        resourceRules:
        - apiGroups:
          - ""
          apiVersions:
          - v1
          operations:
          - UPDATE
          resources:
          - pods/status
        - apiGroups:
          - ""
          apiVersions:
          - v1
          operations:
          - CREATE
          resources:
          - pods/eviction
          - secrets
      validations:
      - expression: variables.kind != 'Pod' || variables.old.status.conditions.exists(c,
          c.type == 'Ready' && c.status == 'True') && variables.new.status.conditions.filter(c,
          c.type == 'Ready').map(c, c.status + ' ' + c.?reason.orValue('')) == ['False
          CCMBaremetalNodeDead']
        message: ccm-baremetal only changes a pod's Ready from True to False, with the
          reason CCMBaremetalNodeDead
      - expression: variables.kind != 'Pod' || variables.new.status.conditions.filter(c,
          c.type != 'Ready') == variables.old.status.conditions.filter(c, c.type != 'Ready')
        message: ccm-baremetal changes no other condition of a pod
      - expression: variables.kind != 'Pod' || size(variables.new.status) == size(variables.old.status)
          && variables.new.status.all(k, k == 'conditions' || k in variables.old.status
          && variables.new.status[k] == variables.old.status[k])
        message: ccm-baremetal changes nothing else in the status of a pod
      - expression: variables.kind != 'Pod' || ['labels', 'annotations', 'finalizers',
          'ownerReferences'].all(k, variables.new.metadata[?k] == variables.old.metadata[?k])
        message: ccm-baremetal does not change the metadata of a pod
      - expression: variables.kind != 'Eviction' || request.name in request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([])
        message: a replica of ccm-baremetal evicts only its own pod
      - expression: variables.kind != 'Secret' || variables.new.type == 'Opaque'
        message: ccm-baremetal creates only Opaque Secrets
      variables:
      - expression: request.kind.kind
        name: kind
      - expression: dyn(oldObject)
        name: old
      - expression: dyn(object)
        name: new
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-dead-nodes
    spec:
      policyName: ccm-baremetal-dead-nodes
      validationActions:
      - Deny
    ---
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      labels:
        app.kubernetes.io/name: ccm-baremetal
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    spec:
      minReadySeconds: 10
      replicas: 2
      selector:
        matchLabels:
          app.kubernetes.io/name: ccm-baremetal
      template:
        metadata:
          labels:
            app.kubernetes.io/name: ccm-baremetal
        spec:
          affinity:
            nodeAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - preference:
                  matchExpressions:
                  - key: node-role.kubernetes.io/control-plane
                    operator: Exists
                weight: 1
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - podAffinityTerm:
                  labelSelector:
                    matchLabels:
                      app.kubernetes.io/name: ccm-baremetal
                  topologyKey: kubernetes.io/hostname
                weight: 100
          containers:
          - args:
            - --leader-elect
            - --secure-port=7959
            - --permit-port-sharing
            env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            image: ${IMAGE_REGISTRY}/ccm-baremetal:v0.21.0
            imagePullPolicy: IfNotPresent
            livenessProbe:
              httpGet:
                path: /healthz?exclude=configuration-controller
                port: 7959
                scheme: HTTPS
              initialDelaySeconds: 20
              periodSeconds: 10
              timeoutSeconds: 5
            name: ccm-baremetal
            readinessProbe:
              httpGet:
                path: /healthz
                port: 7959
                scheme: HTTPS
              periodSeconds: 5
              timeoutSeconds: 5
            resources:
              requests:
                cpu: 20m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            startupProbe:
              exec:
                command:
                - /ccm-baremetal
                - probe
              failureThreshold: 300
              periodSeconds: 3
              timeoutSeconds: 5
          dnsPolicy: Default
          hostNetwork: true
          initContainers:
          - args:
            - --version
            image: ${IMAGE_REGISTRY}/ccm-baremetal:v0.21.0
            imagePullPolicy: IfNotPresent
            name: port
            ports:
            - containerPort: 7959
              name: https
            resources:
              requests:
                cpu: 20m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
          nodeSelector:
            kubernetes.io/os: linux
          priorityClassName: system-node-critical
          securityContext:
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: ccm-baremetal
          tolerations:
          - key: node-role.kubernetes.io/control-plane
            operator: Exists
          - key: node-role.kubernetes.io/etcd
            operator: Exists
          - key: CriticalAddonsOnly
            operator: Exists
          - key: node.cloudprovider.kubernetes.io/uninitialized
            operator: Exists
          - key: node.cluster.x-k8s.io/uninitialized
            operator: Exists
          - key: node.cilium.io/agent-not-ready
            operator: Exists
          - effect: NoSchedule
            key: node.kubernetes.io/network-unavailable
            operator: Exists
          - key: node.kubernetes.io/not-ready
            operator: Exists
          - effect: NoExecute
            key: node.kubernetes.io/unreachable
            operator: Exists
            tolerationSeconds: 30
          topologySpreadConstraints:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: ccm-baremetal
            maxSkew: 1
            topologyKey: kubernetes.io/hostname
            whenUnsatisfiable: ScheduleAnyway
    ---
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    spec:
      maxUnavailable: 100%
      selector:
        matchLabels:
          app.kubernetes.io/name: ccm-baremetal
    ---
    apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal
      namespace: kube-system
    spec:
      ingress:
      - ports:
        - port: 7959
          protocol: TCP
      podSelector:
        matchLabels:
          app.kubernetes.io/name: ccm-baremetal
      policyTypes:
      - Ingress
    ---
    apiVersion: v1
    kind: ServiceAccount
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
    rules:
    - apiGroups:
      - ""
      resources:
      - services
      - nodes
      verbs:
      - list
      - watch
    - apiGroups:
      - discovery.k8s.io
      resources:
      - endpointslices
      verbs:
      - list
      - watch
    - apiGroups:
      - ""
      resourceNames:
      - kube-system
      resources:
      - namespaces
      verbs:
      - get
    - apiGroups:
      - ""
      resources:
      - services/status
      verbs:
      - patch
    - apiGroups:
      - ""
      resources:
      - events
      verbs:
      - create
      - patch
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: ClusterRole
      name: announcer
    subjects:
    - kind: ServiceAccount
      name: announcer
      namespace: kube-system
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
      namespace: kube-system
    rules:
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal-accepted
      resources:
      - configmaps
      verbs:
      - list
      - watch
    - apiGroups:
      - ""
      resourceNames:
      - ccm-baremetal-gossip
      resources:
      - secrets
      verbs:
      - list
      - watch
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
      namespace: kube-system
    roleRef:
      apiGroup: rbac.authorization.k8s.io
      kind: Role
      name: announcer
    subjects:
    - kind: ServiceAccount
      name: announcer
      namespace: kube-system
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-announcer
    spec:
      failurePolicy: Fail
      matchConditions:
      - expression: request.userInfo.username == 'system:serviceaccount:kube-system:announcer'
          || request.userInfo.username.matches('^system:serviceaccount:[^:]+:announcer$')
          && authorizer.group('').resource('secrets').namespace(request.userInfo.username.split(':')[2]).name('ccm-baremetal-gossip').check('watch').allowed()
        name: is-announcer
      matchConstraints:
        resourceRules:
        - apiGroups:
          - ""
          apiVersions:
          - v1
          operations:
          - CREATE
          - UPDATE
          resources:
          - services
          - services/status
      validations:
      - expression: request.operation == 'UPDATE' && request.subResource == 'status'
        message: an announcer changes nothing but the status of a Service
      - expression: variables.before == variables.after
        message: an announcer changes no condition but ccm-baremetal.io/Announced
      - expression: object.?status.?loadBalancer == oldObject.?status.?loadBalancer
        message: an announcer does not choose addresses
      - expression: object.spec == oldObject.spec
        message: an announcer does not change the spec of a Service
      - expression: object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?annotations
          == oldObject.metadata.?annotations && object.metadata.?finalizers == oldObject.metadata.?finalizers
          && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        message: an announcer does not change the metadata of a Service
      variables:
      - expression: oldObject.?status.?conditions.orValue([]).filter(c, c.type != 'ccm-baremetal.io/Announced')
        name: before
      - expression: object.?status.?conditions.orValue([]).filter(c, c.type != 'ccm-baremetal.io/Announced')
        name: after
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-announcer
    spec:
      policyName: ccm-baremetal-announcer
      validationActions:
      - Deny
    ---
    apiVersion: apps/v1
    kind: DaemonSet
    metadata:
      labels:
        app.kubernetes.io/name: announcer
        app.kubernetes.io/part-of: ccm-baremetal
      name: announcer
      namespace: kube-system
    spec:
      selector:
        matchLabels:
          app.kubernetes.io/name: announcer
      template:
        metadata:
          labels:
            app.kubernetes.io/name: announcer
        spec:
          containers:
          - args:
            - --record=/var/lib/ccm-baremetal/record
            - --datapath
            env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            image: ${IMAGE_REGISTRY}/announcer:v0.21.0
            imagePullPolicy: IfNotPresent
            livenessProbe:
              httpGet:
                host: 127.0.0.1
                path: /healthz
                port: http
              initialDelaySeconds: 10
              periodSeconds: 10
              timeoutSeconds: 5
            name: announcer
            ports:
            - containerPort: 7956
              name: gossip-tcp
              protocol: TCP
            - containerPort: 7956
              name: gossip-udp
              protocol: UDP
            - containerPort: 7957
              name: http
            readinessProbe:
              httpGet:
                path: /readyz
                port: http
              periodSeconds: 5
              timeoutSeconds: 5
            resources:
              requests:
                cpu: 50m
                memory: 82Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                add:
                - NET_RAW
                - NET_ADMIN
                - BPF
                drop:
                - ALL
              readOnlyRootFilesystem: true
              runAsUser: 0
            volumeMounts:
            - mountPath: /var/lib/ccm-baremetal
              name: record
          dnsPolicy: Default
          hostNetwork: true
          nodeSelector:
            kubernetes.io/os: linux
          priorityClassName: system-node-critical
          securityContext:
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: announcer
          terminationGracePeriodSeconds: 30
          tolerations:
          - operator: Exists
          volumes:
          - hostPath:
              path: /var/lib/ccm-baremetal
              type: DirectoryOrCreate
            name: record
      updateStrategy:
        rollingUpdate:
          maxUnavailable: 10%
        type: RollingUpdate
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-source-ranges
    spec:
      failurePolicy: Ignore
      matchConditions:
      - expression: oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'ccm-baremetal.io/Allocated'
          && c.status == 'True')
        name: has-our-ip
      - expression: (size(object.metadata.?ownerReferences.orValue([])) == 0 && !object.metadata.?labels[?'gateway.networking.k8s.io/gateway-name'].hasValue())
          || size(oldObject.spec.?loadBalancerSourceRanges.orValue([])) > 0
        name: not-owned-or-had-the-field
      matchConstraints:
        resourceRules:
        - apiGroups:
          - ""
          apiVersions:
          - v1
          operations:
          - UPDATE
          resources:
          - services
      validations:
      - expression: variables.after == variables.before || variables.after.all(r, r.endsWith('/0'))
        message: put the source ranges into spec.loadBalancerSourceRanges, because service
          proxies ignore the annotation service.beta.kubernetes.io/load-balancer-source-ranges;
          to admit every client, remove that annotation
        reason: Forbidden
      variables:
      - expression: 'size(object.spec.?loadBalancerSourceRanges.orValue([])) > 0 ? []
          : object.metadata.?annotations[?''service.beta.kubernetes.io/load-balancer-source-ranges''].orValue('''')
          .split('','').map(r, r.trim()).filter(r, r != '''')'
        name: after
      - expression: 'size(oldObject.spec.?loadBalancerSourceRanges.orValue([])) > 0 ?
          [] : oldObject.metadata.?annotations[?''service.beta.kubernetes.io/load-balancer-source-ranges''].orValue('''')
          .split('','').map(r, r.trim()).filter(r, r != '''')'
        name: before
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata:
      labels:
        app.kubernetes.io/part-of: ccm-baremetal
      name: ccm-baremetal-source-ranges
    spec:
      policyName: ccm-baremetal-source-ranges
      validationActions:
      - Deny
