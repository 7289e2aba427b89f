# The Service of an ingress controller. Select its pods and name their ports.
apiVersion: v1
kind: Service
metadata:
  name: ingress
  annotations:
    ccm-baremetal.io/addresses: 192.0.2.141
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: web}
  ports: [{port: 80}]
