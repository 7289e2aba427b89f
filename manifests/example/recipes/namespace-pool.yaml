# A Service that gets its address from the pool of its namespace.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Service
metadata:
  name: cart
  namespace: shop
spec:
  type: LoadBalancer
  selector: {app: cart}
  ports: [{port: 80, targetPort: http}]
