# Three addresses for one name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: edge
  annotations:
    ccm-baremetal.io/address-count: "3"
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80}]
