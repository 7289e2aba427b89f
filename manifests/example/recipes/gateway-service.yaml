# What a Gateway's implementation creates from spec.addresses. docs/recipes.md has the Gateway.
apiVersion: v1
kind: Service
metadata:
  name: gateway
spec:
  type: LoadBalancer
  externalIPs: [198.51.100.52]
  selector: {app: gateway}
  ports: [{port: 80, targetPort: http}]
