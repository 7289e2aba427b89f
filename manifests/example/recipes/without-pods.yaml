# An address that is announced although no pod is behind it.
apiVersion: v1
kind: Service
metadata:
  name: floating
  annotations:
    ccm-baremetal.io/addresses: 192.0.2.149
spec:
  type: LoadBalancer
  allocateLoadBalancerNodePorts: false
  ports: [{port: 9}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: floating
  labels: {kubernetes.io/service-name: floating}
addressType: IPv4
ports: []
endpoints: [{addresses: [203.0.113.1]}]
