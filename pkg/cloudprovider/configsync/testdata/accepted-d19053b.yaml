# The accepted ConfigMap as commit d19053b wrote it, with every key of that commit. Never edit it.
apiVersion: v1
data:
  config.yaml: |
    apiVersion: ccm-baremetal.io/v1alpha1
    kind: CloudConfig
    clusterName: prod-a
    services:
      loadBalancerClass: example.com/bare
      handleUnclassed: false
      compatibility: [metallb, kube-vip]
      allowMassChange: true
      reassignInterval: 5s
    pools:
    - name: public
      addresses: [192.0.2.10-192.0.2.60, 198.51.100.0/28, "2001:db8:1::/120", 203.0.113.9]
      exclude: [192.0.2.20, 198.51.100.1]
      priority: 10
      autoAssign: false
      state: draining
      order: hash
      avoidBuggyIPs: true
      namespaces: [web, edge]
      namespaceSelector: "tier in (web)"
      serviceSelector: ["expose=public", "team=edge"]
      enforceNamespaces: true
      maxPerNamespace: 5
      reservations:
      - service: web/gw
        addresses: [192.0.2.11, "2001:db8:1::b"]
      onMismatch: reassign
    - name: spare
      priority: -1
      order: highest
      addresses:
      - 198.51.100.1
    advertisements:
    - name: lan
      pools: [public]
      serviceSelector: ""
      nodeSelector: "edge=true"
      layer2: {interfaces: ["bond0", "eth*"], gratuitousRefresh: 2m30s, conflictDetection: refuse}
    - name: rest
      pools: [spare]
      serviceSelector: "a,!b"
      nodeSelector: [rack=a, rack=b]
      layer2: {}
      bgp:
        peers: [tor-a]
        communities: ["65000:100", no-export, blue, "65000:1:2"]
        localPref: 200
        aggregationLength: 32
        aggregationLengthV6: 64
    bgp:
      backend: embedded
      localASN: 65010
      routerID: 10.0.0.1
      leavePause: 5s
      communityAliases: {blue: "65000:7"}
      peers:
      - name: tor-a
        address: 192.0.2.1
        port: 1179
        asn: internal
        sourceAddress: 192.0.2.11
        holdTime: 30s
        keepaliveTime: 5s
        connectTime: 10s
        ttlSecurity: 1
        passwordSecret: bgp-tor
        gracefulRestart: 120s
        families: [IPv6, IPv4]
        nodeSelector: "rack=a"
      - name: tor-b
        address: "2001:db8::1"
        asn: 65001
        localASN: 4200000000
        routerID: 10.0.0.2
        multihop: 2
    membership:
      port: 17956
      advertise: 10.0.0.0/8
      detection: lan
      settle: 1m30s
      quorum: majority
    excludeLabel: ignore
    dataPathCheck: off
    nodes:
      source: metal3
      inventory:
      - name: node-1
        providerID: "baremetal://rack1-u7"
        addresses: [192.0.2.200, "2001:db8:2::11"]
        zone: rack1
        region: dc1
        instanceType: r650
        labels: {rack: a7, example.com/disk: nvme}
      - selector: "rack=b"
        zone: rack2
        decommissioned: true
      internalCIDRs: [192.0.2.0/24, "2001:db8:2::/64"]
      externalCIDRs: [203.0.113.0/24]
      excludeAddresses: [192.0.2.5]
      deleteGone: true
      goneAfter: 10m
      goneSightings: 5
      offAfter: 3m
      metal3:
        kubeconfigSecret: ccm-baremetal-management
        namespace: hosts
        zoneLabel: example.com/zone
        regionLabel: example.com/region
        instanceTypeLabel: example.com/type
        labels: [rack, "example.com/*"]
        hostAddresses: true
        matchHostNames: true
        initializeWithoutHost: false
        onMissingHost: delete
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/managed-by: ccm-baremetal
  name: ccm-baremetal-accepted
  namespace: kube-system
