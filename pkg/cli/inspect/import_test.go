package inspect

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/migrate"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// importRun runs the import command with the given standard input and arguments.
func importRun(t *testing.T, stdin string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	cmd := NewImportCommand(Options{Program: "ccm-baremetal", Cluster: func() Cluster { return &Connection{} }})
	var out, errs bytes.Buffer
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	cmd.SetArgs(append([]string{}, args...)) // nil would mean the arguments of the test binary
	err = cmd.Execute()
	return out.String(), errs.String(), err
}

const kubeVIP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip}\ndata: {range-global: 192.0.2.1-192.0.2.9}\n"

func TestImportPrintsEmptyListsInsteadOfNull(t *testing.T) {
	for _, source := range []string{kubeVIP, "not: [yaml"} {
		stdout, _, _ := importRun(t, source, "-o", "json", "-")
		if !strings.Contains(stdout, `"losses": []`) || strings.Contains(stdout, "null") {
			t.Errorf("import of %q printed %s", source, stdout)
		}
	}
}

func TestImportExitCodes(t *testing.T) {
	lossy := strings.Replace(kubeVIP, "range-global", "allow-share-x: \"true\", range-global", 1)
	for name, c := range map[string]struct {
		stdin string
		args  []string
		code  int
		say   string
	}{
		"whole":    {kubeVIP, []string{"-"}, 0, "note: -:4: ConfigMap kubevip"},
		"loss":     {lossy, []string{"-"}, 3, "loss: -:4: ConfigMap kubevip: data.allow-share-x"},
		"allowed":  {lossy, []string{"--allow-loss", "-"}, 0, "loss: "},
		"fault":    {"- 1", []string{"-"}, 1, "error: "},
		"nothing":  {"", []string{"-"}, 1, "it is empty"},
		"no file":  {"", []string{"/no/such/file"}, 2, ""},
		"no args":  {"", nil, 2, ""},
		"bad flag": {kubeVIP, []string{"-", "-o", "wide"}, 2, ""},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, err := importRun(t, c.stdin, c.args...)
			if exit.Code(err) != c.code || !strings.Contains(stderr, c.say) {
				t.Errorf("exit code %d (%v), want %d; %q", exit.Code(err), err, c.code, stderr)
			}
			if _, wrong := config.Load([]byte(stdout)); (wrong == nil) != (c.code == 0 || c.code == 3) {
				t.Errorf("document: %v\n%s", wrong, stdout)
			}
		})
	}
}

func TestImportReportGoesToItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	_, stderr, err := importRun(t, kubeVIP, "--report", path, "-")
	text, _ := os.ReadFile(path)
	if err != nil || stderr != "" || !strings.HasPrefix(string(text), "note: ") {
		t.Errorf("%v, %q, %q", err, stderr, text)
	}
}

// import reads all YAML and JSON files below a directory. It reports the files that it skips,
// except for hidden files.
func TestImportReadsFolders(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"pool.yaml":      "apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: lan}\nspec: {addresses: [192.0.2.0/28]}\n",
		"more/l2.yml":    "apiVersion: metallb.io/v1beta1\nkind: L2Advertisement\nmetadata: {name: lan}\nspec: {interfaces: [eth0]}\n",
		"more/peer.json": `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "metallb-system"}}`,
		"more/notes.txt": "address-pools:",
		".git/old.yaml":  "address-pools: [{name: old, protocol: layer2, addresses: [192.0.2.0/28]}]",
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stdout, stderr, err := importRun(t, "", root, filepath.Join(root, "pool.yaml"))
	c, wrong := config.Load([]byte(stdout))
	if err != nil || wrong != nil || len(c.Pools) != 1 || c.Pools[0].Name != "lan" || !slices.Equal(c.Advertisements[0].Layer2.Interfaces, []string{"eth0"}) {
		t.Errorf("%v, %v: %s%s", err, wrong, stdout, stderr)
	}
	if strings.Count(stderr, "\n") != 3 || !strings.Contains(stderr, "or .json: "+filepath.Join(root, "more/notes.txt")) || !strings.Contains(stderr, "peer.json: it contains no load balancer configuration") {
		t.Errorf("the report is\n%s", stderr)
	}
}

// In this MetalLB cluster, one Service keeps its IP, another has a different loadBalancerClass, and
// access to one kind is forbidden.
func TestImportFromAClusterSaysWhoKeepsItsAddress(t *testing.T) {
	keeps, theirs := *fakeapi.AllocatedService("keeps", "192.0.2.1"), *fakeapi.AllocatedService("theirs", "192.0.2.2")
	keeps.Status.Conditions, theirs.Status.Conditions = nil, nil
	class := "example.com/other"
	theirs.Spec.LoadBalancerClass = &class
	list := func(kind, name string, spec map[string]any) map[string]any {
		return map[string]any{"apiVersion": "metallb.io/v1beta1", "kind": kind + "List", "metadata": map[string]any{"resourceVersion": "1"},
			"items": []any{map[string]any{"apiVersion": "metallb.io/v1beta1", "kind": kind, "metadata": map[string]any{"name": name}, "spec": spec}}}
	}
	kubeconfig := fakeapi.Serve(t, map[string]any{
		"/api/v1/services":                          v1.ServiceList{Items: []v1.Service{keeps, theirs}},
		"/api/v1/nodes":                             v1.NodeList{Items: []v1.Node{{}}},
		"/apis/metallb.io/v1beta1/ipaddresspools":   list("IPAddressPool", "lan", map[string]any{"addresses": []string{"192.0.2.0/29"}}),
		"/apis/metallb.io/v1beta1/l2advertisements": list("L2Advertisement", "lan", map[string]any{}),
		"/apis/metallb.io/v1beta1/bfdprofiles":      apierrors.NewForbidden(v1.Resource("bfdprofiles"), "", nil),
	})
	stdout, _, err := importRun(t, "", "--cluster", "--kubeconfig", kubeconfig, "-o", "json")
	var got imported
	if wrong := json.Unmarshal([]byte(stdout), &got); wrong != nil {
		t.Fatalf("%v: %s", wrong, stdout)
	}
	if exit.Code(err) != exit.LossyImport || got.InUse != 2 || len(got.Services) != 1 || got.Services[0].Service != "shop/theirs" {
		t.Errorf("exit code %d (%v): %s", exit.Code(err), err, stdout)
	}
	if c, wrong := config.Load([]byte(got.Document)); wrong != nil || c.Pools[0].Name != "lan" {
		t.Errorf("%v: %s", wrong, got.Document)
	}
	if len(got.Losses) != 1 || !strings.Contains(got.Losses[0].Path, "bfdprofiles") || !strings.Contains(got.Losses[0].Message, "permission denied") {
		t.Errorf("losses %v", got.Losses)
	}
	absent := func(r migrate.Remark) bool {
		return r.Path == "metallb.io" && strings.HasSuffix(r.Message, ": addresspools, bgpadvertisements, bgppeers, communities")
	}
	if !slices.ContainsFunc(got.Notes, absent) {
		t.Errorf("notes %v", got.Notes)
	}
	if strings.Contains(stdout, "null") {
		t.Errorf("a null in %s", stdout)
	}
}

// import also reads the environment of MetalLB's speakers, which determines the BGP backend for
// BFD.
func TestImportFromAClusterSeesWhichFRRMetalLBUses(t *testing.T) {
	list := func(kind string, spec map[string]any) map[string]any {
		return map[string]any{"apiVersion": "metallb.io/v1beta1", "kind": kind + "List",
			"items": []any{map[string]any{"apiVersion": "metallb.io/v1beta1", "kind": kind, "metadata": map[string]any{"name": "one"}, "spec": spec}}}
	}
	env := []any{map[string]any{"name": "METALLB_NODE_NAME"}, map[string]any{"name": "METALLB_BGP_TYPE", "value": "frr-k8s"}}
	kubeconfig := fakeapi.Serve(t, map[string]any{
		"/api/v1/nodes": v1.NodeList{Items: []v1.Node{{}}},
		"/apis/metallb.io/v1beta1/ipaddresspools":    list("IPAddressPool", map[string]any{"addresses": []string{"192.0.2.0/29"}}),
		"/apis/metallb.io/v1beta1/bgpadvertisements": list("BGPAdvertisement", map[string]any{}),
		"/apis/metallb.io/v1beta2/bgppeers":          list("BGPPeer", map[string]any{"myASN": 64500, "peerASN": 64501, "peerAddress": "198.51.100.1", "bfdProfile": "one"}),
		"/apis/metallb.io/v1beta1/bfdprofiles":       list("BFDProfile", map[string]any{"receiveInterval": 100}),
		"/apis/apps/v1/namespaces/metallb-system/daemonsets/metallb-speaker": map[string]any{
			"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": map[string]any{"name": "metallb-speaker", "namespace": "metallb-system"},
			"spec": map[string]any{"template": map[string]any{"spec": map[string]any{"containers": []any{map[string]any{"name": "speaker", "env": env}}}}},
		},
	})
	stdout, stderr, err := importRun(t, "", "--cluster", "--kubeconfig", kubeconfig)
	if err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}
	c, err := config.Load([]byte(stdout))
	if err != nil || c.BGP.Backend != config.FRRK8s || c.BGP.Peers[0].BFD == nil || c.BGP.Peers[0].BFD.ReceiveInterval != 100*time.Millisecond {
		t.Errorf("%v: %s", err, stdout)
	}
	if !strings.Contains(stderr, "note: the new configuration: bgp.backend: frr-k8s, for BFD") {
		t.Errorf("the report does not say why:\n%s", stderr)
	}
}

func TestImportSaysWhenTheClusterCannotBeRead(t *testing.T) {
	kubeconfig := fakeapi.Kubeconfig(t, fakeapi.NewStatic(nil).Start(t).URL)
	if _, _, err := importRun(t, "", "--cluster", "--kubeconfig", kubeconfig); exit.Code(err) != exit.IOError {
		t.Errorf("%v", err)
	}
}
