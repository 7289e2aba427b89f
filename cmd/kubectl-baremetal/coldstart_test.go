package main

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// publishAPIServer writes the ConfigMap cluster-info, as kubeadm does.
func (s *stage) publishAPIServer(server string) {
	s.objects["/api/v1/namespaces/kube-public/configmaps/cluster-info"] = v1.ConfigMap{Data: map[string]string{
		"kubeconfig": `{apiVersion: v1, kind: Config, clusters: [{name: "", cluster: {server: "` + server + `"}}]}`,
	}}
}

func TestDoctorWarnsOfAnAPIServerBehindAService(t *testing.T) {
	for name, test := range map[string]struct {
		server string
		edit   func(*stage)
		want   string // the address in the warning; empty for no warning
	}{
		"IP and port":  {server: "https://192.0.2.101:6443", want: "192.0.2.101:6443"},
		"IPv6":         {"https://[2001:db8::1]:6443", func(s *stage) { s.allocate("192.0.2.101", "2001:db8::1") }, "[2001:db8::1]:6443"},
		"host name":    {"https://localhost:6443", func(s *stage) { s.allocate("127.0.0.1") }, "127.0.0.1:6443"},
		"default port": {"https://192.0.2.101", func(s *stage) { s.service.Spec.Ports[0].Port = 443 }, "192.0.2.101:443"},
		"another IP":   {server: "https://192.0.2.50:6443"},
		"another port": {server: "https://192.0.2.101:8443"},
		"UDP":          {server: "https://192.0.2.101:6443", edit: func(s *stage) { s.service.Spec.Ports[0].Protocol = v1.ProtocolUDP }},
		"another load balancer's Service": {server: "https://192.0.2.101:6443", edit: func(s *stage) {
			s.service.Spec.LoadBalancerClass, s.service.Status.Conditions = new("example.com/other"), nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.service.Spec.Ports = []v1.ServicePort{{Port: 6443, Protocol: v1.ProtocolTCP}}
			s.publishAPIServer(test.server)
			if test.edit != nil {
				test.edit(s)
			}
			out := says(t, s.serve(), "doctor")
			warning := "cluster-info points to the API server at " + test.want + ", which is the Service shop/web"
			if strings.Contains(out, "cold-start") != (test.want != "") || strings.Contains(out, warning) != (test.want != "") {
				t.Errorf("want a warning about %q, but doctor prints:\n%s", test.want, out)
			}
		})
	}
}

func TestDoctorIgnoresAServiceThatOnlyTheUsersKubeconfigNames(t *testing.T) {
	s := newStage(t)
	s.publishAPIServer("https://192.0.2.50:6443")
	flags := s.serve()
	kubeconfig, err := clientcmd.BuildConfigFromFlags("", flags[1])
	if err != nil {
		t.Fatal(err)
	}
	_, hostPort, _ := strings.Cut(kubeconfig.Host, "://")
	server := netip.MustParseAddrPort(hostPort)
	s.allocate(server.Addr().String())
	s.service.Spec.Ports = []v1.ServicePort{{Port: int32(server.Port()), Protocol: v1.ProtocolTCP}}
	if out := says(t, flags, "doctor"); strings.Contains(out, "cold-start") {
		t.Errorf("doctor warns:\n%s", out)
	}
}
