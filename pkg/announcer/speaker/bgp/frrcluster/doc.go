// Package frrcluster advertises Service IPs through the cluster's frr-k8s. A Speaker takes the
// desired plan.Peerings, maintains one FRRConfiguration for its node, and returns the sessions as
// frr-k8s reports them. FRR keeps its configuration while the announcer is down. Read speaker.go
// first.
//
// A slow API server or a missing frr-k8s blocks nothing. The sessions' state shows the problem.
//
// frr-k8s rejects all configurations of a node if one has a mistake. The FRRConfiguration therefore
// omits peers whose Secret is missing, and sessions in shutdown that conflict with remaining
// sessions. It also names BFD profiles after their values. Sessions with a new AS number or router
// ID wait until the old sessions have shut down. The object is written only when it differs, and
// survives an announcer restart only for sessions with graceful restart.
//
// A stopping announcer limits the pause of a graceful shutdown to 9 s. A session whose settings
// change reconnects 6 s after its graceful shutdown. If they changed while no announcer was
// running, there is no graceful shutdown. A prefix counts as advertised once it is in FRR's running
// configuration.
package frrcluster
