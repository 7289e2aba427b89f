# What a Gateway's implementation creates from spec.addresses. docs/recipes.md has the Gateway.
apiVersion: v1
kind: Service
metadata:
  name: gateway
spec:
  type: LoadBalancer
  externalIPs: [192.0.2.142]
  selector: {app: web}
  ports: [{port: 80}]
