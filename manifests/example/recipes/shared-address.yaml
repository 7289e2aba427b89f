# Two Services on one address.
apiVersion: v1
kind: Service
metadata:
  name: first
  annotations:
    ccm-baremetal.io/addresses: 192.0.2.143
    ccm-baremetal.io/sharing-key: web
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80}]
---
apiVersion: v1
kind: Service
metadata:
  name: second
  annotations:
    ccm-baremetal.io/addresses: 192.0.2.143
    ccm-baremetal.io/sharing-key: web
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 8080, targetPort: 80}]
