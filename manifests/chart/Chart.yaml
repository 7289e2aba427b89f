apiVersion: v2
name: ccm-baremetal
description: Allocates IPs to LoadBalancer Services on bare metal, and announces them by ARP, NDP or BGP
type: application
version: 0.21.0
appVersion: v0.21.0
kubeVersion: ">=1.30.0-0"
