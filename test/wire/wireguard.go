package wire

import (
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// WireGuard connects client to server, which listens at endpoint, through a WireGuard tunnel that
// carries any IP. It returns the names of their interfaces, which are up and have no addresses.
func WireGuard(server, client *Host, endpoint netip.AddrPort) (onServer, onClient string) {
	server.T.Helper()
	Need(server.T, "wireguard-go", "wg")
	onServer, onClient = server.startWireGuard(), client.startWireGuard()
	const peer = "wg set %s %s peer %s allowed-ips 0.0.0.0/0,::/0 %s"
	publicKey := func(link string) string { return "$(wg show " + link + " public-key)" }
	server.Sh(fmt.Sprintf(peer, onServer, fmt.Sprint("listen-port ", endpoint.Port()), publicKey(onClient), ""))
	client.Sh(fmt.Sprintf(peer, onClient, "", publicKey(onServer), "endpoint "+endpoint.String()))
	return onServer, onClient
}

// startWireGuard runs wireguard-go with a new key, and returns the name of its interface. The name is
// random, because all hosts share the directory of the control sockets.
func (h *Host) startWireGuard() string {
	h.T.Helper()
	link := "wg" + rand.Text()[:10]
	socket := filepath.Join("/var/run/wireguard", link+".sock")
	h.T.Cleanup(func() { _ = os.Remove(socket) }) // it is missing if the program has not started
	var log Log
	cmd := exec.Command("wireguard-go", "--foreground", link)
	cmd.Stdout, cmd.Stderr = &log, &log
	h.Spawn(cmd)
	Eventually(h.T, time.Minute, 20*time.Millisecond, func() error {
		if _, err := os.Stat(socket); err != nil {
			return fmt.Errorf("%w: %s", err, log.String())
		}
		return nil
	})
	h.Sh("wg genkey | wg set " + link + " private-key /dev/stdin")
	h.Up(link)
	return link
}
