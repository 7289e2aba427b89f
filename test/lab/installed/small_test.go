package installed

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A smallCluster has the README's installation and Service. Its first node has the exclude label,
// as with kubeadm.
type smallCluster struct {
	reader
	url string // of the Service
}

func TestLifeOfASmallCluster(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	s := smallCluster{reader: c.newReader(t, helm4), url: "http://198.51.100.100/"}
	expect.Must(t, c.RemoveNode(expect.Bounded(t), "n2"))

	step(t, "Install", func(t *testing.T) {
		s.deployAsTheReadmeSays(t)
		c.kubectl(t, "label", "node", "n1", excludeLabel+"=")
		s.wantServed(t, "1 of 1 ready")
	})
	t.Run("OutageOnOneNode", s.breakTargetPort)
	step(t, "AddNode", func(t *testing.T) {
		readiness := s.readiness(t, "n1")
		s.withoutLoss(t, func() {
			expect.Must(t, c.JoinNode(expect.Bounded(t), "n2"))
			s.wantServed(t, "(?s)cannot pull the image.*run make deploy again")
			time.Sleep(readinessDelay)
		})
		if now := s.readiness(t, "n1"); now != readiness {
			t.Errorf("the readiness of the announcer on n1 changed from %s to %s", readiness, now)
		}
	})
	step(t, "RestartBesideNodeWithoutAnnouncer", func(t *testing.T) {
		c.kubectl(t, announcerOn("n1", "delete")...)
		c.waitPrinted(t, "1/1", announcerOn("n1", "get")...)
		s.wantServed(t, `(?s)run make deploy again.*1 of 2 ready \(see pods\)`)
	})
	step(t, "FollowTheAdvice", func(t *testing.T) {
		s.withoutLoss(t, func() { s.makeDeploy(t, "", "copying the images to n2", `pod "announcer-\S+" deleted`) })
		s.wantServed(t, "2 of 2 ready")
	})
	step(t, "SwitchNodeOff", func(t *testing.T) {
		_, err := c.ShutDownNode(expect.Bounded(t), "n2", lab.ShutdownTime)
		expect.Must(t, err)
		expect.Must(t, c.WaitNode(expect.Bounded(t), "n2", false))
		s.wantServed(t, "(?s)kubectl baremetal history --since 1h.*1 of 2 ready")
		wantInOrder(t, s.Enter(t, s.home, "kubectl baremetal history --since 1h"), "n2")
	})
	t.Run("OutageWithNodeOff", s.breakTargetPort)
	step(t, "Upgrade", func(t *testing.T) {
		s.makeDeploy(t, "VERSION=next", buildsImages, "n2 is unreachable")
		s.wantServed(t, `controller next.*;\s+announcers next`)
	})
	step(t, "ChangeHelmValue", func(t *testing.T) {
		s.makeDeploy(t, "VERSION=next SET=announcer.podLabels.team=net", reusesImages)
		wantInOrder(t, c.kubectl(t, announcerOn("n1", "get", "--show-labels")...), "1/1 .*team=net")
		s.wantServed(t, "1 of 2 ready")
	})
	step(t, "ChangeConfiguration", func(t *testing.T) {
		const added = "198.51.100.200-198.51.100.209"
		s.withoutLoss(t, func() { s.makeDeploy(t, "VERSION=next REPLACE_CONFIG=true POOL="+labPool+","+added, reusesImages) })
		c.waitPrinted(t, added, "-n", product.Namespace, "get", "configmap", product.Accepted, "-o", "yaml")
		s.wantServed(t, "configuration +ok")
	})
	step(t, "Uninstall", func(t *testing.T) {
		wantInOrder(t, s.Enter(t, s.clone(), "make undeploy YES=true"), "n2 is unreachable.*until you retire it")
		wantInOrder(t, s.Enter(t, s.home, "kubectl baremetal status"), "warn +not installed")
		if s.request(t) == nil {
			t.Error("the Service is still served")
		}
		c.kubectl(t, "delete", "node", "n2")
		c.kubectl(t, "-n", product.Namespace, "wait", "--for", "delete", "pods", "--all", "--timeout", "2m")
		c.wantRemoved(t)
	})
}

func (s smallCluster) makeDeploy(t *testing.T, arguments string, want ...string) {
	t.Helper()
	wantInOrder(t, s.Enter(t, s.clone(), "make deploy YES=true "+arguments), want...)
}

// breakTargetPort checks that status fails while the pods refuse all requests, and only then.
func (s smallCluster) breakTargetPort(t *testing.T) {
	setPort := func(port int) {
		s.kubectl(t, "patch", "service", "web", "-p", fmt.Sprintf("spec: {ports: [{port: 80, targetPort: %d}]}", port))
	}
	setPort(81)
	defer s.wantServed(t, "services +ok")
	defer setPort(80)
	s.wantStatus(t, false, "(?s)1 not served.*targetPort")
}

func (s smallCluster) wantServed(t *testing.T, pattern string) {
	t.Helper()
	s.wantStatus(t, true, pattern)
}

// wantStatus waits until a new client's request and status --exit-code both succeed if served is
// true, or else both fail, and the output of status matches pattern.
func (s smallCluster) wantStatus(t *testing.T, served bool, pattern string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprintf("served=%t and a status with %q", served, pattern), func(context.Context) error {
		requestErr := s.request(t)
		output, statusErr := s.Run(expect.Bounded(t), lab.ControlPlane, s.Plugin, "status", "--exit-code")
		agree := (requestErr == nil) == served && (statusErr == nil) == served
		if !agree || !regexp.MustCompile(pattern).MatchString(output) {
			return fmt.Errorf("the request succeeds: %t, status succeeds: %t\n%s", requestErr == nil, statusErr == nil, output)
		}
		t.Logf("status:\n%s", output)
		return nil
	})
}

// request sends a request from a client that must first resolve the Service's IP.
func (s smallCluster) request(t *testing.T) error {
	t.Helper()
	_, err := s.Run(expect.Bounded(t), lab.Client, "ip", "neighbour", "flush", "all")
	expect.Must(t, err)
	_, err = s.Get(expect.Bounded(t), lab.Client, s.url)
	return err
}

// withoutLoss checks that no request fails while do runs.
func (s smallCluster) withoutLoss(t *testing.T, do func()) {
	t.Helper()
	requests := s.Connects(lab.Client, s.url, 100*time.Millisecond, 5*time.Second)
	defer requests.Stop()
	do()
	all := requests.Stop()
	t.Log(all)
	if failed := all.Failed(); len(failed) > 0 {
		t.Errorf("%d requests failed, first %v", len(failed), failed[0])
	}
}
