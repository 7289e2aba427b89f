name: soak
on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        # This is make soak-short, spread over machines. It leaves out lab-bootstrap,
        # lab-clusterapi and lab-oldest, because the image has no ready-made Kubernetes.
        include:
          - { target: soak-packages, parts: "" }
          - { target: soak-lab, parts: lab-ownership lab-machines }
          - { target: soak-lab, parts: lab-takeovers }
          - { target: soak-lab, parts: lab-allocation lab-nodes lab-routes lab-storms }
          - { target: soak-lab, parts: lab-installed lab-overlays }
          - { target: soak-lab, parts: lab-own lab-scale }
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      # The container is that of test.yaml.
      - env:
          TARGET: ${{ matrix.target }}
          PARTS: ${{ matrix.parts }}
        run: >-
          docker run --rm --privileged --init --env CI=true
          --volume /var/lib --volume /tmp --volume /lib/modules:/lib/modules:ro
          --volume "$PWD:/source" --workdir /source
          --env GIT_CONFIG_COUNT=1 --env GIT_CONFIG_KEY_0=safe.directory --env GIT_CONFIG_VALUE_0='*'
          golang:1.26-bookworm make "$TARGET" PARTS="$PARTS"
