# The Service of an ingress controller. Select its pods and name their ports.
apiVersion: v1
kind: Service
metadata:
  name: ingress
  annotations:
    ccm-baremetal.io/addresses: 198.51.100.51
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: ingress}
  ports:
  - {name: http, port: 80, targetPort: http}
  - {name: https, port: 443, targetPort: https}
