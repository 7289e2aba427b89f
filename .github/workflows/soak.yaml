name: soak
on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # This is make soak-short and make soak-faults, spread over machines. It lacks lab-cilium
        # and lab-calico, because no runner has a build of Cilium or Calico.
        include:
          - { target: soak-packages, parts: "" }
          - { target: soak-routers, parts: "" }
          - { target: soak-simulator, parts: "" }
          - { target: soak-faults, parts: "" }
          # These share a runner, because the last part checks for permissions that no part has
          # used.
          - { target: soak-lab, parts: lab-ownership lab-machines lab-routes lab-allocation }
          - { target: soak-lab, parts: lab-own lab-scale lab-cgroup2 }
          - { target: soak-lab, parts: lab-main lab-marking lab-installed lab-networkd lab-datapath lab-bgp lab-overlays }
          - { target: soak-lab, parts: lab-oldest }
          - { target: soak-lab, parts: lab-newest }
          - { target: soak-lab, parts: lab-stock }
          - { target: soak-lab, parts: lab-bootstrap lab-clusterapi }
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build the previous release
          persist-credentials: false
      # See test.yaml for micromamba, the disk space, the sysctls and the container's options.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /home/runner/micromamba
          init-shell: none
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: sudo sysctl -w fs.inotify.max_user_instances=1024 net.ipv4.neigh.default.gc_thresh3=4096 net.ipv6.neigh.default.gc_thresh3=4096
      - env:
          TARGET: ${{ matrix.target }}
          PARTS: ${{ matrix.parts }}
        run: >-
          docker run --rm --privileged --cgroupns=host --init --env CI=true
          --volume /var/lib --volume /tmp --volume /lib/modules:/lib/modules:ro
          --volume /home/runner/micromamba:/usr/local/bin/micromamba:ro
          --volume "$PWD:/source" --workdir /source
          --env GIT_CONFIG_COUNT=1 --env GIT_CONFIG_KEY_0=safe.directory --env GIT_CONFIG_VALUE_0='*'
          golang:1.26-bookworm make "$TARGET" PARTS="$PARTS"
