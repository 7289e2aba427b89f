# Prometheus alerts, for rule_files or the spec of a PrometheusRule. docs/monitoring.md has the
# remedy for each. They need the metrics of both programs, and one also needs kube-state-metrics.
#
# critical: a Service is not served. warning: investigate today. info: no impact yet.
groups:
- name: ccm-baremetal
  rules:
  - alert: CCMBaremetalPoolAlmostFull
    expr: 100 * max by (pool, family) (ccm_baremetal_pool_addresses_used) / max by (pool, family) (ccm_baremetal_pool_addresses > 0) > 85 < 100
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanize }} % of the {{ $labels.family }} addresses of pool {{ $labels.pool }} are in use"
  - alert: CCMBaremetalPoolExhausted
    expr: >-
      max by (pool, family) (ccm_baremetal_pool_addresses > 0) - max by (pool, family) (ccm_baremetal_pool_addresses_used) <= 0
      and on (pool) ccm_baremetal_pool_services_waiting > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "pool {{ $labels.pool }} has no {{ $labels.family }} address left, and a Service waits for one"
  - alert: CCMBaremetalServicesWaiting
    # A Service that only prefers a second family, which its pools do not have, is not counted.
    expr: >-
      max by (reason) (ccm_baremetal_services_waiting{reason="PartialFamilies"}
      - ignoring (reason) group_left () ccm_baremetal_services_single_stack_fallback
      or ccm_baremetal_services_waiting) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} Services are waiting for an address: {{ $labels.reason }}"
  - alert: CCMBaremetalConfigurationStale
    expr: max(ccm_baremetal_config_stale) > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "the configuration was refused, and an older one is active"
  - alert: CCMBaremetalWithoutLeader
    expr: absent(leader_election_master_status{name="ccm-baremetal"} == 1)
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "ccm-baremetal has no leader: new Services get no address"
  - alert: CCMBaremetalMetal3Unavailable
    expr: max(ccm_baremetal_metal3_up * ccm_baremetal_metal3_hosts) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "the controller cannot read the BareMetalHosts, so it cannot detect hosts that are powered off or removed"
- name: announcer
  rules:
  - alert: CCMBaremetalNodeDied
    expr: max(increase(ccm_baremetal_dead_node_reports_total{verdict="Dead"}[15m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "a node has died in the last 15 minutes"
  - alert: CCMBaremetalDeadNodeNotMarked
    expr: >-
      max by (verdict) (increase(ccm_baremetal_dead_node_reports_total{verdict=~"NeverReached|TooManyDead|Expired"}[15m])) > 0
      unless on () max(increase(ccm_baremetal_dead_node_reports_total{verdict="Dead"}[15m])) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "announcers reported a dead node, but its pods kept getting requests: {{ $labels.verdict }}"
  - alert: CCMBaremetalDeadNodesUnwatched
    expr: max(ccm_baremetal_dead_node_witnesses) == 0 and max(ccm_baremetal_dead_node_watched_nodes) > 0 and max(announcer_ready) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "no announcer reports to the controller, so the pods of a dead node would keep getting requests"
  - alert: AnnouncerNobodyAnnounces
    # Behind a closed gossip port, one node may serve an address that another reports as unannounced.
    # So a report is ignored if any node responds for the address without reporting it too.
    expr: >-
      count by (reason) (max by (address, reason) (announcer_unannounced or on (address) announcer_unannounced_in_minority)
      unless on (address) ((announcer_announced or announcer_proxied)
      unless ignoring (link, reason) (announcer_unannounced or announcer_unannounced_in_minority)))
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value }} addresses are not announced by any node: {{ $labels.reason }}"
  - alert: AnnouncerNoneReady
    expr: absent(announcer_ready == 1)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "no announcer is ready"
  - alert: AnnouncerAddressConflict
    expr: max by (address, mac, cause) (announcer_layer2_conflict) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.mac }} also responds to ARP or NDP for {{ $labels.address }} ({{ $labels.cause }})"
  - alert: AnnouncerMembersMissing
    expr: min(announcer_members) < max(kube_daemonset_status_desired_number_scheduled{daemonset="announcer"})
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "an announcer sees {{ $value }} gossip members, fewer than the DaemonSet should have"
  - alert: AnnouncerNodeNotForwarding
    expr: announcer_forwarding_fault == 1
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} does not forward traffic to Services: {{ $labels.cause }}"
  - alert: AnnouncerAddressesWander
    expr: >-
      max(sum by (instance) (increase(announcer_move_causes_total{cause!~"released|no endpoints"}[1h])))
      > 3 * max(sum by (instance) (announcer_addresses))
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanize }} address moves in an hour: more than three per address"
  - alert: AnnouncerAddressesUneven
    expr: max(announcer_surplus_addresses > 1 and 3 * announcer_surplus_addresses >= ignoring (reason) announcer_addresses{reason="Owner"})
    for: 30m
    labels: {severity: info}
    annotations:
      summary: "one node could give {{ $value }} addresses to nodes that have fewer: run kubectl baremetal rebalance"
  - alert: AnnouncerBGPSessionDown
    expr: announcer_bgp_session_up == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has no BGP session with {{ $labels.peer }}"
  - alert: AnnouncerNoBGPSession
    expr: max(announcer_bgp_unadvertised_addresses) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value }} addresses have no route: none of their nodes has a BGP session"
  - alert: AnnouncerBGPRoutesStuck
    expr: max without (peer) (announcer_bgp_routes_stuck) == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "routes cannot change on {{ $labels.instance }}: new Services get no route from there, and old routes stay"
  - alert: AnnouncerBFDDown
    expr: announcer_bgp_bfd_up == 0 and announcer_bgp_session_up == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has no BFD with {{ $labels.peer }}: if the node dies, its routes stay for the hold time"
  - alert: AnnouncerKeepsFailing
    expr: count_over_time((max by (owner) (announcer_standing_in) > 0)[30m:1m]) >= 5
    labels: {severity: warning}
    annotations:
      summary: "other nodes stood in for the announcer on {{ $labels.owner }} in {{ $value }} of the last 30 minutes"
  - alert: AnnouncerTableNotInPlace
    expr: announcer_datapath_ok == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "the announcer on {{ $labels.instance }} cannot apply its nftables rules"
  - alert: AnnouncerConfigurationsDiffer
    expr: count(count by (hash) (announcer_config_info)) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "announcers have {{ $value }} different active configurations"
