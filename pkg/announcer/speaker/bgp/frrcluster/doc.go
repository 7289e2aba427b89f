// Package frrcluster advertises addresses through the cluster's frr-k8s. A Speaker takes the wanted
// plan.Peerings, maintains one FRRConfiguration for its node, and returns the sessions as frr-k8s
// reports them. FRR keeps its configuration while the announcer is down. Read speaker.go first.
//
// A slow API server or a missing frr-k8s blocks nothing. The sessions' state shows
// the problem.
//
// frr-k8s rejects a whole node for one mistake. So the object omits peers with a
// missing Secret and leaving sessions that contradict remaining ones, and names
// BFD profiles after their values. Sessions with a new AS number or router ID
// wait until the old ones have left. The object is written only when it differs,
// and survives a restart only where routers would keep the routes.
//
// A stopping announcer cuts the pause of a graceful leave to 9 s. A changed session restarts 6 s
// after its leave, and has no leave if it changed while no announcer ran. A prefix counts as sent
// once FRR's configuration has it.
package frrcluster
