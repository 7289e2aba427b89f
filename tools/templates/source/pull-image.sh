# Fails unless the container runtime has the image $1, or can pull it.
if command -v crictl >/dev/null; then
  present() { crictl inspecti "$1" >/dev/null 2>&1; }
  pull() { crictl pull "$1"; }
else
  present() { ctr -n k8s.io images list -q | grep -qxF "$1"; }
  pull() { ctr -n k8s.io images pull --hosts-dir /etc/containerd/certs.d "$1" >/dev/null; }
fi
for pause in 0 2 5 15 30; do
  sleep "$pause"
  if present "$1" || pull "$1"; then exit 0; fi
done
echo "cannot pull $1, so kubeadm does not run on this machine" >&2
exit 1
