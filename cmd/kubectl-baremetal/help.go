package main

const help = `See what ccm-baremetal and its announcers do, and take nodes out of service.

To install this kubectl plugin, put it on your PATH as kubectl-baremetal. It accepts
kubectl's connection flags, and runs with your permissions.
Only drain, undrain, rebalance and cleanup --yes change anything. For completion,
link it into your PATH as kubectl_complete-baremetal too.
NO_COLOR=1 turns colour off.

Where to begin:
  Something does not work         kubectl baremetal status, then doctor
  One address or Service          kubectl baremetal explain web -n shop
  What happened last night        kubectl baremetal history
  Where a connection fails        kubectl baremetal check web -n shop
  Before you reboot a node        kubectl baremetal drain NODE --dry-run

The plugin reads the announcers' debug pages, which listen only on the node's
loopback. It uses port-forward, so you need permission to create pods/portforward
in the namespace of the installation. If that does not work, --announcer-url
http://{address}:7958 reaches announcers directly. They must then run with
--debug-address 0.0.0.0:7958, which exposes the pages to the whole network.`

const examples = `  kubectl baremetal status
  kubectl baremetal doctor
  kubectl baremetal explain 192.0.2.100
  kubectl baremetal drain n1 --dry-run
  kubectl baremetal ui`
