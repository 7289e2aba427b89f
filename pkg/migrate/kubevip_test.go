package migrate

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestAdviceForKubeVIPWithoutPoolsLeadsToAConfiguration(t *testing.T) {
	pod := func(env string) string {
		return `{apiVersion: v1, kind: Pod, metadata: {name: kube-vip}, spec: {containers: [{name: kube-vip, env: [{name: vip_arp, value: "true"}, ` + env + `]}]}}`
	}
	const (
		servesServices = `{name: svc_enable, value: "true"}`
		service        = `{apiVersion: v1, kind: Service, metadata: {name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.30}}, spec: {type: LoadBalancer}}`
		dhcp           = `{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip}, data: {cidr-global: 0.0.0.0/32}}`
	)
	for name, test := range map[string]struct {
		objects []string
		advised bool
	}{
		"a pod":                  {[]string{pod(servesServices)}, true},
		"a pod and a Service":    {[]string{pod(servesServices), service}, true},
		"only a Service":         {[]string{service}, true},
		"only its own class":     {[]string{pod(servesServices + `, {name: lb_class_only, value: "true"}`)}, true},
		"only the control plane": {[]string{pod(`{name: cp_enable, value: "true"}`)}, false},
		"a provider with DHCP":   {[]string{pod(servesServices), dhcp}, false},
	} {
		for _, source := range []string{"objects.yaml", Cluster} {
			t.Run(name+" in "+source, func(t *testing.T) {
				objects := Source{source, []byte(strings.Join(test.objects, "\n---\n"))}
				_, err := Import([]Source{objects})
				configMap := regexp.MustCompile(`\{apiVersion.*\}`).FindString(fmt.Sprint(err))
				if err == nil || (configMap != "") != test.advised {
					t.Fatalf("want the advice: %t, got %v", test.advised, err)
				}
				if !test.advised {
					return
				}
				pool := Source{"pool.yaml", []byte(strings.Replace(configMap, "FIRST-LAST", "192.0.2.30-192.0.2.39", 1))}
				if r, err := Import([]Source{objects, pool}); err != nil || len(r.Config.Pools) != 1 {
					t.Errorf("with %s: %v\n%s", pool.Text, err, r.Document)
				}
			})
		}
	}
}
