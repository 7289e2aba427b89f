package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
)

// PodImage is the image of the pods from RunPods. With the argument `pod`, it serves on
// PodHTTPPort, PodTCPPort and PodUDPPort, and includes $NODE_NAME in its HTTP responses.
const PodImage = nodeProgram + ":1"

// podArchive returns the file with PodImage.
func podArchive(ctx context.Context, binaries Binaries) (string, error) {
	dir, err := kept("pod-image-"+nodeTarget().hash(), func(work string) error {
		return PackImages(ctx, work, filepath.Dir(binaries[nodeProgram]), "1", nodeProgram)
	})
	return Archive(dir, nodeProgram), err
}

// PackImages builds an image, tagged with version, from the binary called program in the directory
// built. If program is empty, it builds the product's images. It writes them to the directory out;
// see Archive.
func PackImages(ctx context.Context, out, built, version, program string) error {
	root, err := Root(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	argv := append(imagesTool(), "-root", root, "-built", built, "-program", program, "-version", version, "-arch", runtime.GOARCH, "-out", out)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = filepath.Join(root, "tools", "images")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("make images: %w: %s", err, said)
	}
	return nil
}

// imagesTool returns the command that runs tools/images. A machine without Go has
// the program in the directory CCM_PROGRAMS.
func imagesTool() []string {
	built := filepath.Join(os.Getenv("CCM_PROGRAMS"), "images")
	if _, err := os.Stat(built); err == nil && filepath.IsAbs(built) {
		return []string{built}
	}
	return []string{"go", "run", "."}
}

// Archive names the file that PackImages writes for a program into a directory.
func Archive(dir, program string) string {
	return filepath.Join(dir, program+"-"+runtime.GOARCH+".tar")
}

// Root returns the root of the repository that the working directory is in.
func Root(context.Context) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test", "lab", "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not in the repository")
}

// LoadImages imports the image archives on every node.
func (l *Lab) LoadImages(ctx context.Context, archives ...string) error {
	nodes := l.Nodes()
	errs := make([]error, len(nodes))
	var wait sync.WaitGroup
	for i, h := range nodes {
		wait.Go(func() { errs[i] = l.loadImages(ctx, h.Name, archives) })
	}
	wait.Wait()
	return errors.Join(errs...)
}

// LoadWebImage imports a substitute for the README's nginx image on every node. It serves HTTP on
// port 80, with the responses of PodImage.
func (l *Lab) LoadWebImage(ctx context.Context) error {
	image := Image{
		Names:      []string{"nginx:stable"},
		Files:      map[string]string{"/server": l.state.Binaries[nodeProgram]},
		Entrypoint: []string{"/server", "pod", "80"},
	}
	archive := filepath.Join(l.Dir(), "web.tar")
	if err := image.Write(ctx, archive); err != nil {
		return err
	}
	return l.LoadImages(ctx, archive)
}

func (l *Lab) loadImages(ctx context.Context, node string, archives []string) error {
	socket := filepath.Join(l.machineDir(node), socketFile)
	for _, a := range archives {
		if said, err := exec.CommandContext(ctx, "ctr", "--address", socket, "--namespace", "k8s.io", "images", "import", a).CombinedOutput(); err != nil {
			return fmt.Errorf("load %s on %s: %w: %s", a, node, err, tail(string(said), 5))
		}
	}
	return nil
}
