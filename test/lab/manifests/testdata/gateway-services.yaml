# Envoy Gateway copies all spec.addresses of a Gateway to externalIPs.
apiVersion: v1
kind: Service
metadata: {name: envoy}
spec:
  type: LoadBalancer
  externalIPs: [198.51.100.54, 198.51.100.55]
  externalTrafficPolicy: Local
  selector: {app: proxy}
  ports: [{name: http-80, port: 80, targetPort: http}]
---
# So does NGINX Gateway Fabric, which also prefers both families.
apiVersion: v1
kind: Service
metadata: {name: nginx}
spec:
  type: LoadBalancer
  externalIPs: [198.51.100.56]
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  selector: {app: proxy}
  ports: [{name: port-80, port: 80, targetPort: http}]
---
# Its NginxProxy resource can set the address and the class instead.
apiVersion: v1
kind: Service
metadata: {name: nginx-proxy}
spec:
  type: LoadBalancer
  loadBalancerIP: 198.51.100.57
  loadBalancerClass: ccm-baremetal.io/announcer
  externalTrafficPolicy: Local
  ipFamilyPolicy: SingleStack
  ipFamilies: [IPv4]
  selector: {app: proxy}
  ports: [{name: port-80, port: 80, targetPort: http}]
