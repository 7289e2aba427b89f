package main

import (
	"os"
	"path/filepath"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

func TestKubeconfigOfAPodReachesTheSameServerInTheSameWay(t *testing.T) {
	dir := t.TempDir()
	pod := &rest.Config{Host: "https://[2001:db8::1]:443", BearerTokenFile: filepath.Join(dir, "token")}
	pod.CAFile = filepath.Join(dir, "ca.crt")
	for _, file := range []string{pod.BearerTokenFile, pod.CAFile} {
		if err := os.WriteFile(file, []byte("text"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	name, err := kubeconfigOf(pod)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the framework may read it more than once
		c, err := clientcmd.BuildConfigFromFlags("", name)
		if err != nil {
			t.Fatal(err)
		}
		if c.Host != pod.Host || c.BearerTokenFile != pod.BearerTokenFile || c.CAFile != pod.CAFile {
			t.Errorf("%+v", c)
		}
	}
}
