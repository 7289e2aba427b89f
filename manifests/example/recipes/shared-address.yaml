# Two Services on one address, for TCP and UDP 53.
apiVersion: v1
kind: Service
metadata:
  name: dns-tcp
  annotations:
    ccm-baremetal.io/addresses: 198.51.100.53
    ccm-baremetal.io/sharing-key: dns
spec:
  type: LoadBalancer
  selector: {app: dns}
  ports: [{port: 53, protocol: TCP, targetPort: tcp}]
---
apiVersion: v1
kind: Service
metadata:
  name: dns-udp
  annotations:
    ccm-baremetal.io/addresses: 198.51.100.53
    ccm-baremetal.io/sharing-key: dns
spec:
  type: LoadBalancer
  selector: {app: dns}
  ports: [{port: 53, protocol: UDP, targetPort: udp}]
