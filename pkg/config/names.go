package config

// Names of our objects in the namespace of the installation. Changing one is an
// API change.
const (
	UserConfigMap     = "ccm-baremetal"          // edited by the user
	AcceptedConfigMap = "ccm-baremetal-accepted" // the controller's copy of the last valid configuration

	// GossipSecret contains the gossip keys. Announcers encrypt with the key stored under
	// GossipSecretKey, and decrypt with any key.
	GossipSecret    = "ccm-baremetal-gossip"
	GossipSecretKey = "key"

	// LeaseName differs from the framework's default, so that we do not share a leader election
	// with another cloud controller manager.
	LeaseName = "ccm-baremetal"

	// ControllerName and AnnouncerName name the Deployment and the DaemonSet and
	// their service accounts. Their pods carry them in LabelName.
	ControllerName = "ccm-baremetal"
	AnnouncerName  = "announcer"
)

// Labels on our objects. Changing one is an API change.
const (
	LabelName      = "app.kubernetes.io/name"
	LabelManagedBy = "app.kubernetes.io/managed-by" // set to ControllerManager or AnnouncerManager on the objects that they create
)

// The field managers of both programs. Changing one is an API change, because the old manager would
// keep ownership of its fields.
const (
	ControllerManager = "ccm-baremetal"
	AnnouncerManager  = "ccm-baremetal-announcer"
)

// Annotations that both programs, or the plugin and a program, use. Changing one
// is an API change.
const (
	AnnotationDrain  = "ccm-baremetal.io/drain"  // "true": move this node's addresses to other nodes
	AnnotationIgnore = "ccm-baremetal.io/ignore" // "true": do not manage this Service
)

// Names for the pods of dead nodes. Changing one is an API change.
const (
	AnnotationMarkDeadPods = "ccm-baremetal.io/mark-dead-pods" // "true": mark its pods of any kind not ready on a [dead node](failover.md#dead-nodes); "false": never mark them

	ReasonNodeDead = "NodeDead"             // the node's Kubernetes components do not respond, and the listed pods were marked not ready
	DeadPodReason  = "CCMBaremetalNodeDead" // the reason in a marked pod's Ready condition; the admission policy refers to it
)

// Annotations of a Service that announcers read. Changing one is an API change.
const (
	AnnotationEgress      = "ccm-baremetal.io/egress"        // "true": SNAT its pods' [outgoing traffic to its IP](../datapath.md#egress)
	AnnotationStayWithPod = "ccm-baremetal.io/stay-with-pod" // "true": with policy Local, its layer 2 address stays with a terminating pod while the pod is serving
)

// AnnotationDecline is named after DHCPDECLINE, the message for an address that turns out to be in
// use. Changing it is an API change.
const AnnotationDecline = "ccm-baremetal.io/decline" // an IP to replace if it is [withheld](../layer2.md#conflict-detection) because another host uses it

// AnnotationRefused is set on the accepted ConfigMap while the user's configuration is refused
// because it would change too many allocations. Changing it is an API change.
const AnnotationRefused = "ccm-baremetal.io/refused" // the hash of a configuration refused as a mass change

// ReasonNotInitialized is the reason of an event on a Node. Changing it is an API change.
const ReasonNotInitialized = "NodeNotInitialized" // the Node keeps the cloud provider's taint, and the message explains why

// Reasons of events on Services. Changing one is an API change.
const (
	ReasonOverwritten = "StatusOverwritten" // another writer keeps changing the status
	ReasonNotWritten  = "StatusNotWritten"  // the API server refused the status, or keeps failing to write it
)
