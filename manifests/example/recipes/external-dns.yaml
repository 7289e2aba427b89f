# A Service whose address ExternalDNS publishes.
apiVersion: v1
kind: Service
metadata:
  name: www
  annotations:
    external-dns.kubernetes.io/hostname: www.example.org
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80}]
