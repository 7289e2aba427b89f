# A Service with a fixed address.
apiVersion: v1
kind: Service
metadata:
  name: fixed
  annotations:
    ccm-baremetal.io/addresses: 192.0.2.140
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80}]
