// Package frrhost advertises Service IPs through an FRR sidecar or the host's FRR. A Speaker takes
// the desired plan.Peerings, and writes FRR's configuration to a shared directory.
// manifests/bgp-frr/reload.py applies it, and writes back the result and FRR's state, from which
// the sessions are reported. These three files are the only interface, so FRR can stay in its own
// image. Read speaker.go first.
//
// Files are replaced atomically, so a slow, broken or missing FRR blocks nothing. The sessions'
// state shows the problem.
//
// A sidecar leaves port 179 to the node's other programs unless a peer needs it. frr.conf declares
// that in a comment, because the announcer and the script may be of different releases.
//
// The script applies only the difference, and adds policy before the routes that use it. FRR's own
// reload tool takes seconds, flaps changed routes and removes the host's other settings.
package frrhost
