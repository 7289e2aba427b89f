# manifests/base with the announcer's nftables table: connections survive planned
# moves, addresses answer ping, and gateways and egress work (docs/datapath.md).
#
#   kubectl apply -k manifests/datapath
#
# To combine it with another overlay, such as manifests/bgp, list
# manifests/datapath/component under components in your kustomization.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
components:
- component
