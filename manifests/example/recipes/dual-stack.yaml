# A Service with an IPv4 and an IPv6 address.
apiVersion: v1
kind: Service
metadata:
  name: dual
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  selector: {app: web}
  ports: [{port: 80}]
