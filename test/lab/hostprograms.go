package lab

import (
	"fmt"
	"os/exec"
)

// hostPrograms are the external programs that the lab and its nodes run.
var hostPrograms = []string{"ip", "nft", "iptables", "containerd", "ctr", "runc"}

// checkHost returns an error if one of programs, or the CNI plugins, are not installed.
func checkHost(programs []string) error {
	const remedy = "to install what the lab needs, run scripts/need demo as root"
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			return fmt.Errorf("%w; %s", err, remedy)
		}
	}
	if _, err := networkPlugins(); err != nil {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	return nil
}
