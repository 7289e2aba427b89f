apiVersion: apps/v1
kind: Deployment
metadata:
  name: ccm-baremetal
spec:
  template:
    spec:
      hostNetwork: null
      dnsPolicy: null
      containers:
      - name: ccm-baremetal
        args:
        - --leader-elect
        - --secure-port=7959
        - --permit-port-sharing
        - --controllers=configuration-controller,gossip-key-controller,service-lb-controller
