# Set the variable REGISTRY, such as registry.example/platform, and the secrets
# REGISTRY_USER and REGISTRY_PASSWORD. A tag then makes a draft release, if the tests pass.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  test:
    uses: ./.github/workflows/test.yaml
    permissions:
      contents: read
  release:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      REGISTRY: ${{ vars.REGISTRY }}
      VERSION: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: docker/login-action@v3
        with:
          registry: ${{ vars.REGISTRY }}
          username: ${{ secrets.REGISTRY_USER }}
          password: ${{ secrets.REGISTRY_PASSWORD }}
      - run: make release PLUGIN_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$VERSION"
      - run: gh release create "$VERSION" --draft --verify-tag --notes "See CHANGELOG.md." dist/release/*
        env:
          GH_TOKEN: ${{ github.token }}
