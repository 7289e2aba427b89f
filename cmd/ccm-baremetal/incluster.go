package main

import (
	"fmt"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// podKubeconfig names a kubeconfig that says how a pod reaches the API server.
// Without one the framework finds that out by itself, and warns that it might not
// work. It is "" outside of a cluster, and where no such file can be made: then
// the framework has its way.
func podKubeconfig() string {
	c, err := rest.InClusterConfig()
	if err != nil {
		return ""
	}
	name, err := kubeconfigOf(c)
	if err != nil {
		return ""
	}
	return name
}

// kubeconfigOf writes down how c reaches the API server, and returns the name
// of the file. It is in memory, as a pod may have nowhere to write, and names the
// files with certificate and token, which are replaced now and then.
func kubeconfigOf(c *rest.Config) (string, error) {
	const name = "pod"
	text, err := clientcmd.Write(api.Config{
		Clusters:       map[string]*api.Cluster{name: {Server: c.Host, CertificateAuthority: c.CAFile}},
		AuthInfos:      map[string]*api.AuthInfo{name: {TokenFile: c.BearerTokenFile}},
		Contexts:       map[string]*api.Context{name: {Cluster: name, AuthInfo: name}},
		CurrentContext: name,
	})
	if err != nil {
		return "", fmt.Errorf("write a kubeconfig: %w", err)
	}
	file, err := unix.MemfdCreate("kubeconfig", unix.MFD_CLOEXEC) // open as long as the process lives
	if err != nil {
		return "", fmt.Errorf("make a file in memory: %w", err)
	}
	if _, err := unix.Write(file, text); err != nil {
		return "", fmt.Errorf("write a file in memory: %w", err)
	}
	path := fmt.Sprintf("/proc/self/fd/%d", file)
	_, err = clientcmd.LoadFromFile(path)
	return path, err
}
