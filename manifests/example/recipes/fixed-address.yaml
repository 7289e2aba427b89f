# A Service with a fixed address.
apiVersion: v1
kind: Service
metadata:
  name: web
  annotations:
    ccm-baremetal.io/addresses: 198.51.100.50
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80, targetPort: http}]
