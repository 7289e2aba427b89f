name: conformance
on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  pull_request:
    paths: [test/lab/go.mod, test/lab/conformance/**] # test.yaml does not compile these specs
permissions:
  contents: read
jobs:
  conformance:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # See test.yaml for the container's options.
      - run: >-
          docker run --rm --privileged --cgroupns=host --init --env CI=true
          --volume /var/lib --volume /tmp --volume /lib/modules:/lib/modules:ro
          --volume "$PWD:/source" --workdir /source
          --env GIT_CONFIG_COUNT=1 --env GIT_CONFIG_KEY_0=safe.directory --env GIT_CONFIG_VALUE_0='*'
          golang:1.26-bookworm make conformance ARGS=-all
