// Package doctor implements the doctor command. It reads the whole cluster with package gather, and
// prints the findings of diagnose.Doctor. To add a check, see package diagnose.
package doctor

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

const doctorHelp = `Check for problems that keep addresses from being announced, or will. It changes
nothing. Run it before and after an installation, and when something is wrong.

Each check has a verdict: ok; warn, if it works but may not be intended; fail, if
something does not work; unknown, if it cannot be checked from here. An unknown
check says how to find out. After a summary come the failures and warnings, with the
likeliest cause first. Checks that could only repeat it are left out.

  installation        shown only if ccm-baremetal is not installed
  internal-ips        only if Nodes have the same InternalIP
  nodes               if a node is in trouble: since when, and where its addresses are
  hosts               where the nodes' network settings differ; do two have one MAC
  pods                if our pods do not run: why
  controller          is there a leader
  announcers          are all ready; if none is, do some still announce
  configuration       is the one in the ConfigMap active
  initialization      only if a Node waits for a cloud provider: why
  host-parts          if pools have hostParts: which subnet each uses, or waits for
  pool-addresses      only if a pool has an address of an interface or of the API server
  exclude-label       which Nodes carry it, also with an empty value
  gossip              do all announcers see each other
  conntrack           only if a node's conntrack table is full
  forwarding          only if a node says that it does not forward
  machines            who stands in for whom, who answers no echo requests
  detection           would the pause of a virtual machine count as its death
  dead-nodes          which machines are dead; would their pods leave Services
  same-configuration  do all announcers use the active configuration
  kube-proxy          what serves Services; IPVS needs strictARP
  pod-range           only if the nodes' LAN overlaps kube-proxy's clusterCIDR
  ports               Pods on the host's network that have our ports
  rights              RBAC permissions that our service accounts lack
  policies            do admission policies confine our accounts, in this namespace
  other-products      MetalLB, kube-vip, PureLB, OpenELB, Cilium, k3s servicelb
  servicelb-pods      only if k3s servicelb is disabled, and its pods are left over
  clocks              of Nodes, by their heartbeats
  rp_filter, mtu      of the interfaces, as announcers see them
  neighbours          only where a subnet's nodes may not fit the hosts' neighbour table
  services            if a Service has a finding, as status and explain show it
  clients             what check finds for a sample of addresses
  replies             if replies leave by another interface than the requests came in on
  stand-ins           during and after a long stand-in: its effect with EVPN
  subnets             layer 2 pools outside the nodes' subnets or on the wrong interface,
                      and BGP pools inside them
  bgp                 sessions with routers that are down, and why
  bgp-paths           what can break routed traffic where no node sees it
  hold-time           BGP peers with a long hold time and no BFD
  bgp-reconnect       routers that dropped routes because they refused to reconnect
  conflicts           addresses that another machine claims too
  versions            do all pods run the same version
  drained, spread     is an undrain or a rebalance due
  session-affinity    Services with ClientIP affinity that are advertised by BGP
  datapath            if the nftables table is used or needed: does it work
  dead-node-cost      for how long requests would fail if a node died now
  ingress-backends    a hint, if you may list Ingresses: are their backends marked too
  cilium-ipam         beside Cilium: does its LB-IPAM remove our addresses
  cilium-links        beside Cilium: does it ignore an interface that we announce on
  metal3              if it is the source of Nodes: can the controller read the hosts
  control-plane       if static pods keep its address: who owns it, can a Service get it

You need permission to list Nodes, Pods, Services and Leases, to get ConfigMaps, the
DaemonSet and ValidatingAdmissionPolicies with their bindings, to create
SubjectAccessReviews, and to port-forward to the announcers.
A check is unknown if you lack a permission for it.

With -o json: {"verdict": "warn", "checks": [{"name": "gossip", "verdict": "ok",
"seen": "3 announcers see each other", "do": ""}]}
The first verdict is the gravest of all checks but bgp-paths, which is always unknown.
"serviceLB": true is added if the load balancer of k3s is active.

Exit code: 0; 1 if a check failed or the API server cannot be reached.`

const doctorExamples = `  kubectl baremetal doctor
  kubectl baremetal doctor -o json | jq -r '.checks[] | select(.verdict == "fail")'`

// NewCommand returns the doctor command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	format := output.NewFlag()
	var tryAll bool
	cmd := &cobra.Command{
		Use:     "doctor",
		Short:   "Check for problems that keep addresses from being announced",
		Long:    doctorHelp,
		Example: doctorExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			try := gather.Sample
			if tryAll {
				try = gather.All
			}
			d, err := Examine(cmd.Context(), c, try)
			if err != nil {
				return err
			}
			if err := output.Write(cmd.OutOrStdout(), format.Format, d); err != nil {
				return err
			}
			if d.Verdict == finding.Fail {
				return errors.New("a check failed")
			}
			return nil
		},
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	cmd.Flags().BoolVar(&tryAll, "try-all", false, gather.TryAllUsage)
	return cmd
}

// Diagnosis is the result of the doctor command.
type Diagnosis struct {
	Verdict finding.Verdict   `json:"verdict"` // see diagnose.Overall
	Checks  []finding.Finding `json:"checks"`

	ServiceLB bool `json:"serviceLB,omitempty"` // k3s's own load balancer is active
}

// Examine reads the cluster and runs all of doctor's checks. try selects the Service IPs to probe.
// Examine returns an error if it is interrupted, because the results are then incomplete.
func Examine(ctx context.Context, c *cluster.Cluster, try gather.Chooser) (Diagnosis, error) {
	r, err := gather.New(c)
	if err == nil {
		err = r.Ping(ctx)
	}
	if err != nil {
		return Diagnosis{}, err
	}
	m := r.Read(ctx, gather.Scope{Causes: true, NamedPorts: true, Installation: true, Environment: true, Thorough: true, Try: try})
	checks := diagnose.Doctor(m)
	return Diagnosis{diagnose.Overall(checks), checks, observed.RunsServiceLB(m)}, cluster.Interrupted(ctx)
}
