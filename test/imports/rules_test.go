package imports

// pure lists the packages that only compute results from their inputs, without I/O or clocks.
var pure = []string{
	"pkg/cli/reports",
	"pkg/cli/locate",
	"pkg/cli/preview",
	"pkg/cli/replay",
	"pkg/cli/timeline",
	"internal/condition",
	"pkg/controlplane/owner",
	"pkg/controlplane/report",
	"internal/lbrequest",
	"internal/output",
	"internal/placement",
	"internal/routegain",
	"internal/sanitize",
	"internal/shell",
	"internal/subnet",
	"internal/unannounced",
	"internal/yamlsize",
	"pkg/announcer/datapath/decide",
	"pkg/announcer/election",
	"pkg/announcer/health/detector",
	"pkg/announcer/health/healthcheck",
	"pkg/announcer/health/selfstate",
	"pkg/announcer/health/settling",
	"pkg/announcer/plan",
	"pkg/announcer/report/debugapi",
	"pkg/announcer/serviceproxy",
	"pkg/announcer/speaker/bfd/protocol",
	"pkg/announcer/speaker/bgp/frr",
	"pkg/announcer/speaker/bgp/frrk8s",
	"pkg/announcer/speaker/bgp/peerset",
	"pkg/announcer/takeover",
	"pkg/cloudprovider/deadnode/decide",
	"pkg/cloudprovider/instances/decide",
	"pkg/cloudprovider/ipam",
	"pkg/config",
	"pkg/migrate",
}

// pureOnObjects are pure packages whose values include the API's objects.
var pureOnObjects = []string{
	"pkg/cli/diagnose", "pkg/cli/diagnose/advice", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
	"pkg/cli/diagnose/probecheck", "pkg/cli/diagnose/servicecheck", "pkg/cli/model", "pkg/cli/poolcheck",
	"internal/kubenode", "internal/sourceranges", "pkg/cloudprovider/balancer",
}

// impure lists the packages that a pure package must not import directly. An entry that ends in a
// slash matches everything below it.
var impure = []string{
	"os", "os/", "net", "net/http", "net/http/", "log", "log/", "syscall", "context",
	"crypto/rand", "math/rand", "math/rand/",
	"k8s.io/api/", "k8s.io/client-go/", "k8s.io/klog/", "k8s.io/cloud-provider/", "k8s.io/component-base/",
	"github.com/prometheus/", "github.com/hashicorp/", "github.com/mdlayher/", "github.com/vishvananda/",
	"golang.org/x/sys/", "golang.org/x/net/",
}

// clocks are the functions of package time that read the clock or wait.
var clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}

// layers are the folders of pkg. Each may import only the folders after it.
var layers = []string{"cli", "controlplane", "migrate", "cloudprovider", "announcer", "config"}

// belowInternal lists the only packages of pkg that a package of internal may import.
var belowInternal = []string{"pkg/config", "pkg/announcer/plan", "pkg/announcer/election"}

// ours maps each package to the packages of this module that it may import.
var ours = map[string][]string{
	// What all programs share.
	"internal/condition":   {"internal/sanitize"},
	"internal/dryrun":      {"internal/sanitize"},
	"internal/input":       {},
	"internal/lbrequest":   {"internal/sanitize", "pkg/config"},
	"internal/nft":         {},
	"internal/nodereport":  {"internal/subnet"},
	"internal/output":      {"internal/sanitize"},
	"internal/quota":       {},
	"internal/rawapi":      {},
	"internal/sanitize":    {},
	"internal/shell":       {"internal/sanitize"},
	"internal/routegain":   {"pkg/config"},
	"internal/subnet":      {"pkg/config"},
	"internal/unannounced": {"internal/condition", "internal/shell", "pkg/config"},
	"internal/version":     {},
	"internal/yamlsize":    {},
	"pkg/config":           {"internal/condition", "internal/sanitize", "internal/yamlsize"},
	"pkg/migrate":          {"internal/lbrequest", "internal/yamlsize", "pkg/cloudprovider/ipam", "pkg/config"},

	"internal/sourceranges": {"internal/condition", "internal/lbrequest", "pkg/config"},

	// The plan, whose types all stages of a pass use.
	"pkg/announcer/serviceproxy": {"pkg/announcer/plan"},
	"internal/kubenode":          {"pkg/announcer/plan", "pkg/config"},
	"internal/placement":         {"internal/condition", "pkg/announcer/election", "pkg/announcer/plan", "pkg/config"},
	"pkg/announcer/election":     {"pkg/config"},
	"pkg/announcer/plan":         {"pkg/announcer/election", "pkg/config"},

	// Observe.
	"pkg/announcer/observe/kube": {
		"internal/condition", "internal/kubenode", "internal/lbrequest", "internal/rawapi", "internal/sourceranges", "pkg/announcer/health/detector",
		"pkg/announcer/health/selfstate", "pkg/announcer/observe/links", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/config",
		"pkg/announcer/health/settling", "pkg/announcer/serviceproxy",
	},
	"pkg/announcer/observe/links": {"internal/subnet", "pkg/announcer/plan"},

	// Evaluate health.
	"pkg/announcer/health/detector": {"pkg/announcer/plan"},
	"pkg/announcer/health/gossip": {
		"internal/quota", "pkg/announcer/election", "pkg/announcer/health/detector", "pkg/announcer/plan", "pkg/config",
	},
	"pkg/announcer/health/healthcheck": {"pkg/announcer/health/detector", "pkg/announcer/plan", "pkg/config"},
	"pkg/announcer/health/ping":        {},
	"pkg/announcer/health/prober": {
		"pkg/announcer/health/detector", "pkg/announcer/health/healthcheck", "pkg/announcer/observe/links",
		"pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/announcer/speaker/l2", "pkg/config",
	},
	"pkg/announcer/health/selfstate": {
		"internal/condition", "pkg/announcer/health/healthcheck", "pkg/announcer/health/settling", "pkg/announcer/plan",
		"pkg/config",
	},
	"pkg/announcer/health/settling":  {},
	"pkg/announcer/health/statefile": {"pkg/announcer/health/settling"},

	// Take over.
	"pkg/announcer/takeover": {
		"internal/condition", "pkg/announcer/health/healthcheck", "pkg/announcer/health/selfstate", "pkg/announcer/plan",
		"pkg/config",
	},

	// Speak.
	"pkg/announcer/speaker/bfd":          {"pkg/announcer/speaker/bfd/protocol"},
	"pkg/announcer/speaker/bfd/protocol": {},
	"pkg/announcer/speaker/bgp": {
		"pkg/announcer/plan", "pkg/announcer/speaker/bfd", "pkg/announcer/speaker/bfd/protocol",
		"pkg/announcer/speaker/bgp/peerset", "pkg/config",
	},
	"pkg/announcer/speaker/bgp/frr": {"pkg/announcer/plan", "pkg/config"},
	"pkg/announcer/speaker/bgp/frrcluster": {
		"pkg/announcer/plan", "pkg/announcer/speaker/bgp", "pkg/announcer/speaker/bgp/frrk8s",
		"pkg/announcer/speaker/bgp/peerset", "pkg/announcer/speaker/bgp/reconciler", "pkg/config",
	},
	"pkg/announcer/speaker/bgp/frrhost": {
		"internal/input", "pkg/announcer/plan", "pkg/announcer/speaker/bgp", "pkg/announcer/speaker/bgp/frr",
		"pkg/announcer/speaker/bgp/peerset", "pkg/announcer/speaker/bgp/reconciler", "pkg/config",
	},
	"pkg/announcer/speaker/bgp/frrk8s":     {"internal/sanitize", "pkg/announcer/plan", "pkg/config"},
	"pkg/announcer/speaker/bgp/peerset":    {"pkg/announcer/plan", "pkg/config"},
	"pkg/announcer/speaker/bgp/reconciler": {"pkg/announcer/plan", "pkg/announcer/speaker/bgp", "pkg/announcer/speaker/bgp/peerset"},
	"pkg/announcer/speaker/l2": {
		"internal/unannounced", "pkg/announcer/election", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/config",
	},

	// Report.
	"pkg/announcer/report/debugapi": {
		"internal/condition", "pkg/announcer/plan", "pkg/announcer/datapath/decide", "pkg/config",
	},
	"pkg/announcer/report/journal":    {"pkg/announcer", "pkg/announcer/plan", "pkg/announcer/report/debugapi"},
	"pkg/announcer/report/scrapeauth": {},
	"pkg/announcer/report/status": {
		"pkg/announcer/report/scrapeauth",
		"internal/condition", "internal/output", "internal/quota", "internal/sanitize", "internal/unannounced", "pkg/announcer",
		"pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/announcer/datapath/decide",
		"pkg/config",
	},

	// The nftables rules, which are updated after each pass.
	"pkg/announcer/datapath": {
		"internal/nft", "pkg/announcer/health/healthcheck", "pkg/announcer/plan", "pkg/announcer/report/debugapi",
		"pkg/announcer/serviceproxy", "pkg/announcer/datapath/decide", "pkg/announcer/datapath/tcx", "pkg/config",
		"pkg/announcer/observe/links",
	},
	"pkg/announcer/datapath/tcx": {"pkg/announcer/datapath/decide", "pkg/config"},
	"pkg/announcer/datapath/decide": {
		"pkg/announcer/health/healthcheck", "pkg/announcer/plan", "pkg/announcer/serviceproxy", "pkg/config",
	},

	// The announcer's loop, and its wiring.
	"pkg/announcer": {
		"pkg/announcer/health/detector", "pkg/announcer/health/selfstate", "pkg/announcer/health/settling",
		"pkg/announcer/plan", "pkg/announcer/takeover",
	},
	"pkg/announcer/daemon": {
		"internal/condition", "internal/dryrun", "internal/nodereport", "internal/placement", "internal/subnet",
		"internal/unannounced", "internal/version", "pkg/announcer", "pkg/announcer/health/detector", "pkg/announcer/health/gossip",
		"pkg/announcer/health/healthcheck", "pkg/announcer/health/ping", "pkg/announcer/health/prober",
		"pkg/announcer/health/selfstate", "pkg/announcer/health/statefile", "pkg/announcer/observe/kube",
		"pkg/announcer/observe/links", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/report/journal",
		"pkg/announcer/report/status", "pkg/announcer/speaker/bgp", "pkg/announcer/speaker/bgp/frrcluster",
		"pkg/announcer/speaker/bgp/frrhost", "pkg/announcer/speaker/bgp/frrk8s", "pkg/announcer/datapath",
		"pkg/announcer/speaker/l2", "pkg/announcer/report/scrapeauth", "pkg/config",
	},

	// The control plane's address.
	"pkg/controlplane": {
		"pkg/controlplane/apiserver", "pkg/controlplane/check", "pkg/controlplane/filter",
		"pkg/controlplane/local", "pkg/controlplane/owner", "pkg/controlplane/report",
		"pkg/announcer/health/gossip", "pkg/announcer/health/ping", "pkg/announcer/observe/links", "pkg/announcer/plan",
		"pkg/announcer/speaker/bgp", "pkg/announcer/speaker/l2", "pkg/config",
	},
	"pkg/controlplane/apiserver": {"pkg/controlplane/owner"},
	"pkg/controlplane/check":     {"pkg/controlplane/owner", "pkg/announcer/health/ping"},
	"pkg/controlplane/filter":    {"internal/nft"},
	"pkg/controlplane/local":     {},
	"pkg/controlplane/manifest":  {},
	"pkg/controlplane/owner":     {"pkg/announcer/election"},
	"pkg/controlplane/report":    {"pkg/controlplane/owner"},

	// The controller.
	"pkg/cloudprovider": {
		"internal/dryrun", "pkg/cloudprovider/antiaffinity", "pkg/cloudprovider/balancer", "pkg/cloudprovider/configsync",
		"pkg/cloudprovider/deadnode", "pkg/cloudprovider/fence", "pkg/cloudprovider/informer", "pkg/cloudprovider/instances",
		"pkg/cloudprovider/inventory", "pkg/cloudprovider/ipam", "pkg/cloudprovider/service", "pkg/cloudprovider/subnetsurvey",
		"pkg/cloudprovider/watchdog", "pkg/config",
	},
	"pkg/cloudprovider/antiaffinity": {"pkg/config"},
	"pkg/cloudprovider/balancer": {
		"internal/condition", "internal/kubenode", "internal/lbrequest", "internal/routegain", "internal/sanitize", "internal/sourceranges",
		"internal/subnet", "internal/unannounced", "pkg/announcer/plan", "pkg/cloudprovider/ipam", "pkg/config",
	},
	"pkg/cloudprovider/configsync": {
		"internal/dryrun", "internal/sanitize", "internal/subnet", "pkg/cloudprovider/balancer", "pkg/cloudprovider/informer",
		"pkg/config",
	},
	"pkg/cloudprovider/deadnode": {
		"internal/nodereport", "internal/output", "internal/sanitize", "pkg/cloudprovider/deadnode/decide", "pkg/config",
	},
	"pkg/cloudprovider/deadnode/decide":  {},
	"pkg/cloudprovider/fence":            {"internal/dryrun"},
	"pkg/cloudprovider/informer":         {},
	"pkg/cloudprovider/instances":        {"internal/dryrun", "internal/sanitize", "pkg/cloudprovider/instances/decide", "pkg/config"},
	"pkg/cloudprovider/instances/decide": {"pkg/config"},
	"pkg/cloudprovider/inventory":        {"pkg/cloudprovider/balancer"},
	"pkg/cloudprovider/ipam":             {"internal/condition", "internal/sanitize", "pkg/config"},
	"pkg/cloudprovider/service": {
		"internal/condition", "internal/dryrun", "internal/kubenode", "internal/lbrequest", "internal/placement",
		"internal/sanitize", "pkg/announcer/plan", "pkg/cloudprovider/balancer", "pkg/cloudprovider/informer",
		"pkg/cloudprovider/ipam", "pkg/config",
		"internal/sourceranges",
	},
	"pkg/cloudprovider/subnetsurvey": {"internal/nodereport", "internal/subnet", "pkg/cloudprovider/balancer", "pkg/config"},
	"pkg/cloudprovider/watchdog":     {"pkg/config"},

	// The commands. Reading the cluster is separate from evaluating it, so gather never imports
	// diagnose.
	"pkg/cli/check": {
		"pkg/cli/cluster", "pkg/cli/diagnose", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/diagnose/probecheck", "pkg/cli/diagnose/servicecheck", "pkg/cli/explain", "pkg/cli/gather",
		"pkg/cli/locate", "pkg/cli/model", "pkg/cli/query", "pkg/cli/reports", "internal/output", "internal/sanitize",
		"pkg/announcer/plan",
	},
	"pkg/cli/cleanup": {
		"pkg/cli/exit", "pkg/cli/inspect", "pkg/cli/kubeclient", "internal/output", "pkg/cloudprovider/balancer",
		"pkg/config",
	},
	"pkg/cli/cluster": {
		"pkg/cli/inspect", "pkg/cli/kubeclient", "pkg/cli/query", "pkg/cli/reports", "internal/input",
		"internal/output", "internal/subnet", "pkg/announcer/report/debugapi", "pkg/config",
	},
	"pkg/cli/diagnose": {
		"pkg/cli/diagnose/advice", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/diagnose/probecheck", "pkg/cli/diagnose/servicecheck", "pkg/cli/model", "pkg/cli/poolcheck",
		"pkg/cli/reports", "internal/condition", "pkg/controlplane/report", "internal/kubenode", "internal/output",
		"internal/sanitize", "internal/shell", "internal/subnet", "pkg/announcer/plan", "pkg/announcer/report/debugapi",
		"pkg/announcer/serviceproxy", "pkg/announcer/datapath/decide", "pkg/cloudprovider/balancer",
		"pkg/cloudprovider/instances/decide", "pkg/config",
		"internal/sourceranges",
	},
	"pkg/cli/diagnose/advice": {
		"pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed", "internal/output", "internal/shell", "pkg/announcer/plan",
		"pkg/announcer/report/debugapi", "pkg/config",
	},
	"pkg/cli/diagnose/finding": {"internal/output"},
	"pkg/cli/diagnose/observed": {
		"pkg/cli/diagnose/finding", "pkg/cli/model", "pkg/cli/reports", "internal/output", "internal/shell",
		"pkg/announcer/health/healthcheck", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy",
		"pkg/announcer/datapath/decide", "pkg/config",
	},
	"pkg/cli/diagnose/probecheck": {
		"pkg/cli/diagnose/advice", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/diagnose/servicecheck", "pkg/cli/locate", "pkg/cli/model", "pkg/cli/reports", "internal/output",
		"internal/shell", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/config",
	},
	"pkg/cli/diagnose/servicecheck": {
		"pkg/cli/diagnose/advice", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed", "pkg/cli/model",
		"pkg/cli/timeline", "internal/condition", "internal/kubenode", "internal/lbrequest", "internal/output",
		"internal/shell", "internal/unannounced", "pkg/announcer/plan", "pkg/cloudprovider/balancer", "pkg/config",
		"internal/sourceranges", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy",
	},
	"pkg/cli/doctor": {
		"pkg/cli/cluster", "pkg/cli/diagnose", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/gather", "internal/output",
	},
	"pkg/cli/drain": {
		"pkg/cli/cluster", "pkg/cli/gather", "pkg/cli/kubeclient", "pkg/cli/model", "pkg/cli/query",
		"pkg/cli/reports", "internal/kubenode", "internal/output", "internal/sanitize", "internal/shell", "pkg/announcer/election",
		"pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/cloudprovider/balancer", "pkg/config",
	},
	"pkg/cli/dump": {
		"pkg/cli/cluster", "pkg/cli/doctor", "pkg/cli/gather", "pkg/cli/history", "pkg/cli/kubeclient",
		"internal/output", "internal/sanitize", "pkg/config",
	},
	"pkg/cli/exit": {},
	"pkg/cli/explain": {
		"pkg/cli/cluster", "pkg/cli/diagnose", "pkg/cli/diagnose/observed", "pkg/cli/diagnose/probecheck",
		"pkg/cli/diagnose/servicecheck", "pkg/cli/gather", "pkg/cli/model", "pkg/cli/query",
		"pkg/cli/reports", "pkg/cli/timeline", "internal/condition", "pkg/announcer/plan", "pkg/announcer/report/debugapi",
		"pkg/cli/diagnose/finding", "internal/sourceranges",
	},
	"pkg/cli/gather": {
		"pkg/cli/cluster", "pkg/cli/inspect", "pkg/cli/kubeclient", "pkg/cli/model", "pkg/cli/poolcheck",
		"pkg/cli/reports", "pkg/cli/timeline", "internal/condition", "pkg/controlplane/report", "internal/rawapi", "internal/version",
		"pkg/announcer/health/healthcheck", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy",
		"pkg/cloudprovider/balancer", "pkg/cloudprovider/inventory", "pkg/config",
	},
	"pkg/cli/history": {
		"pkg/cli/cluster", "pkg/cli/gather", "pkg/cli/query", "pkg/cli/reports", "pkg/cli/timeline",
		"internal/output", "internal/sanitize", "pkg/announcer/report/debugapi",
	},
	"pkg/cli/inspect": {
		"pkg/cli/exit", "pkg/cli/kubeclient", "pkg/cli/poolcheck", "pkg/cli/preview",
		"pkg/cli/reports", "internal/condition", "internal/rawapi",
		"pkg/controlplane/report", "internal/input", "internal/kubenode", "internal/lbrequest", "internal/output", "internal/sanitize",
		"internal/subnet", "pkg/announcer/election", "pkg/announcer/plan", "pkg/cloudprovider/balancer",
		"pkg/cloudprovider/instances/decide", "pkg/cloudprovider/inventory", "pkg/config", "pkg/migrate", "pkg/announcer/serviceproxy",
	},
	"pkg/cli/kubeclient": {},
	"pkg/cli/locate":     {"internal/output", "pkg/announcer/health/healthcheck", "pkg/announcer/plan"},
	"pkg/cli/model": {
		"pkg/cli/poolcheck", "pkg/cli/reports", "pkg/controlplane/report", "pkg/announcer/plan",
		"pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/cloudprovider/balancer", "pkg/config", "internal/output",
	},
	"pkg/cli/poolcheck": {
		"pkg/cli/preview", "internal/output", "pkg/announcer/plan", "pkg/announcer/report/debugapi",
		"pkg/cloudprovider/balancer", "pkg/config",
	},
	"pkg/cli/preview": {
		"internal/output", "internal/routegain", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/announcer/speaker/bgp/peerset",
		"pkg/announcer/datapath/decide", "pkg/config",
	},
	"pkg/cli/query": {
		"pkg/cli/preview", "pkg/cli/replay", "pkg/cli/reports", "pkg/cli/timeline", "internal/condition", "internal/input",
		"internal/output", "internal/placement", "internal/sanitize", "internal/subnet", "pkg/announcer/plan",
		"pkg/announcer/report/debugapi", "pkg/announcer/serviceproxy", "pkg/announcer/datapath/decide", "pkg/config",
	},
	"pkg/cli/replay": {
		"pkg/announcer/election", "pkg/announcer/health/settling", "pkg/announcer/plan", "pkg/config",
	},
	"pkg/cli/reports": {"internal/output", "pkg/announcer/plan", "pkg/announcer/report/debugapi"},
	"pkg/cli/status": {
		"pkg/cli/cluster", "pkg/cli/diagnose", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/diagnose/servicecheck", "pkg/cli/gather", "pkg/cli/inspect", "pkg/cli/model",
		"pkg/cli/query", "pkg/cli/reports", "internal/output",
	},
	"pkg/cli/timeline": {"internal/condition", "internal/output", "pkg/announcer/plan", "pkg/announcer/report/debugapi"},
	"pkg/cli/ui": {
		"pkg/cli/cluster", "pkg/cli/diagnose", "pkg/cli/diagnose/finding", "pkg/cli/diagnose/observed",
		"pkg/cli/diagnose/servicecheck", "pkg/cli/gather", "pkg/cli/history", "pkg/cli/inspect",
		"pkg/cli/model", "pkg/cli/query", "pkg/cli/reports", "pkg/cli/status", "pkg/cli/timeline",
		"internal/output", "internal/shell", "pkg/announcer/plan", "pkg/announcer/report/debugapi", "pkg/config",
	},
	"pkg/cli/usage": {"internal/version"},
}

// foreign lists the third-party import prefixes that each package must not import directly.
var foreign = map[string][]string{
	"pkg/announcer/speaker/l2":    {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/"},
	"pkg/announcer/speaker/bgp":   {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/", "github.com/mdlayher/arp", "github.com/mdlayher/ndp", "github.com/mdlayher/packet"},
	"pkg/announcer/speaker/bfd":   {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/", "github.com/mdlayher/"},
	"pkg/announcer/health/gossip": {"k8s.io/", "github.com/mdlayher/"},
	"pkg/announcer/observe/links": {"k8s.io/"},

	"pkg/announcer/speaker/bgp/reconciler": {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/", "github.com/mdlayher/"},
	"pkg/announcer/speaker/bgp/frrhost":    {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/", "github.com/mdlayher/"},
	"pkg/announcer/speaker/bgp/frrcluster": {"k8s.io/", "github.com/vishvananda/", "github.com/hashicorp/", "github.com/mdlayher/"},

	"pkg/announcer": {"k8s.io/", "github.com/mdlayher/", "github.com/hashicorp/", "github.com/vishvananda/"},
}

// soleImporter maps third-party import prefixes to the only package that may import them.
var soleImporter = map[string]string{"github.com/metal3-io/": "pkg/cloudprovider/instances", "github.com/cilium/": "pkg/announcer/datapath/tcx"}

// linked lists the import prefixes that each binary must not depend on, even indirectly.
var linked = map[string][]string{
	"cmd/announcer":         {module + "/pkg/cloudprovider", "k8s.io/cloud-provider", "k8s.io/apiserver", "github.com/osrg/gobgp/v4/pkg/server", "google.golang.org/grpc", "github.com/metal3-io/"},
	"cmd/kubectl-baremetal": {module + "/pkg/cloudprovider/service", module + "/pkg/cloudprovider/configsync", "k8s.io/cloud-provider", "k8s.io/client-go/informers", "k8s.io/client-go/kubernetes/typed/batch", "github.com/osrg/gobgp/v4/pkg/server", "github.com/hashicorp/memberlist", "github.com/mdlayher/", "github.com/vishvananda/netlink", "github.com/metal3-io/"},
	"cmd/ccm-baremetal":     {"github.com/osrg/gobgp", "github.com/hashicorp/memberlist", "github.com/mdlayher/", "github.com/vishvananda/netlink"},
}
