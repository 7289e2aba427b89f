name: test
on:
  pull_request:
  workflow_call: # a release runs the tests first
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build the previous release
          persist-credentials: false
      # The tests use micromamba to install several Kubernetes releases, kubeadm, Helm and the
      # linters.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /home/runner/micromamba
          init-shell: none
      # A runner may have only 14 GB free. The labs need 10 GB, in addition to Go's caches.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      # Several labs at once need more than the default limits, which all namespaces share.
      - run: sudo sysctl -w fs.inotify.max_user_instances=1024 net.ipv4.neigh.default.gc_thresh3=4096 net.ipv6.neigh.default.gc_thresh3=4096
      # Another Go release cannot use the cached builds, so the image's release is part of the key.
      - id: go
        run: echo "version=$(docker run --rm golang:1.26-bookworm go env GOVERSION)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v5
        with:
          path: /home/runner/go-cache
          key: go-${{ steps.go.outputs.version }}-${{ hashFiles('**/go.sum') }}
          restore-keys: go-${{ steps.go.outputs.version }}-
      # The tests need Debian's packages, and root to create namespaces. /var/lib and /tmp are
      # volumes because container runtimes cannot run on overlayfs. The lab's nodes need cgroups
      # outside the container's own. With CI set, a missing tool fails a test instead of skipping
      # it. A runner also has time for the four parts that .ci/run leaves to the release check.
      - run: >-
          docker run --rm --privileged --cgroupns=host --init --env CI=true
          --volume /var/lib --volume /tmp --volume /lib/modules:/lib/modules:ro
          --volume /home/runner/micromamba:/usr/local/bin/micromamba:ro
          --volume /home/runner/go-cache:/go-cache --env GOMODCACHE=/go-cache/modules --env GOCACHE=/go-cache/builds
          --volume "$PWD:/source" --workdir /source
          --env GIT_CONFIG_COUNT=1 --env GIT_CONFIG_KEY_0=safe.directory --env GIT_CONFIG_VALUE_0='*'
          golang:1.26-bookworm
          bash -c '.ci/run && scripts/test race-client-go kernel images-reproducible lab-cgroup2'
      # The cache is saved without root.
      - run: sudo chown -R runner /home/runner/go-cache
