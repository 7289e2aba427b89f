# Start with `make demo`, which shows the product, and `make test`, which runs the main tests. `make
# check` runs the rest of CI. All three install missing dependencies.

SHELL := /bin/bash
.DEFAULT_GOAL := help

VERSION ?= $(shell scripts/version)
# Go's VCS stamping does not work in a Git worktree, so the linker sets the commit instead.
COMMIT ?= $(shell scripts/version --commit)
# The Kubernetes libraries derive their feature gates from gitVersion, so it must be their version.
KUBERNETES = $(patsubst v0.%,v1.%,$(shell go list -m -f '{{.Version}}' k8s.io/component-base))
LDFLAGS = -s -w -X github.com/ccm-baremetal/ccm-baremetal/internal/version.release=$(VERSION) -X github.com/ccm-baremetal/ccm-baremetal/internal/version.commit=$(COMMIT) -X k8s.io/component-base/version.gitVersion=$(KUBERNETES)

# sudo and su leave these out of PATH.
demo test check release-check: export PATH := $(PATH):/usr/local/go/bin:/usr/sbin:/sbin

# Catch unquoted values with spaces. Otherwise make would run the first goal with a truncated value
# before it rejects the other words.
STRAY_WORDS := $(filter-out $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile),$(MAKECMDGOALS))
ifneq ($(STRAY_WORDS),)
$(error No such target: $(STRAY_WORDS). See make help, and quote a value with spaces: POOL="192.0.2.100 - 192.0.2.150")
endif

.PHONY: help
help:
	@awk -F ':.*## ' 'sub(/^##@ /, "") {print gap $$0; gap = "\n"} /^[a-z-]+:.*## / {printf "  make %-18s %s\n", $$1, $$2}' Makefile

##@ Try and install

.PHONY: demo
demo: ## Show the product in pods, on real nodes in namespaces (root, about a minute after the first build)
	@scripts/need demo
	@echo "==> building the demo (the first time, this compiles client-go for some minutes)"
	@cd test/lab && CGO_ENABLED=0 GOFLAGS="$$GOFLAGS -trimpath" go run ./cmd/demo

DIST ?= dist
ARCHITECTURES ?= amd64,arm64
PLUGINS ?= linux-amd64 linux-arm64 darwin-amd64 darwin-arm64
# Where you will publish the archives. The manifest for krew points there.
PLUGIN_URL ?= .
dist = $(abspath $(DIST))
SETTINGS = VERSION='$(VERSION)' REGISTRY='$(REGISTRY)' PLAIN_HTTP='$(or $(PLAIN_HTTP),false)' DIST='$(dist)'
# Empty unless the user sets ARCHITECTURES. If it is empty, the scripts read the cluster's Nodes.
CHOSEN_ARCHITECTURES = ARCHITECTURES='$(if $(filter file,$(origin ARCHITECTURES)),,$(ARCHITECTURES))'

.PHONY: deploy
deploy: ## Install or upgrade in kubectl's current cluster: POOL=192.0.2.100-192.0.2.150, or see docs/install.md
	@$(SETTINGS) $(CHOSEN_ARCHITECTURES) scripts/deploy

.PHONY: undeploy
undeploy: ## Remove the installation from kubectl's current cluster
	@scripts/undeploy

##@ Build

# The controller and the announcer run only on Linux.
PROGRAMS = $(if $(filter linux,$(shell go env GOOS)),./cmd/...,./cmd/kubectl-baremetal)

.PHONY: build
build: ## Build the binaries into bin/; on macOS, only the plugin
	CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ $(PROGRAMS)

.PHONY: prepare
prepare: ## Build what an installation needs (two images, the chart, the plugin), and push the images to REGISTRY
	@$(SETTINGS) $(CHOSEN_ARCHITECTURES) scripts/prepare

.PHONY: release
release: ## Build the release VERSION, push images and chart to REGISTRY, and leave the files to publish in dist/release
	@$(SETTINGS) scripts/release

.PHONY: images
images: ## Build the container images of VERSION for amd64 and arm64 into dist/images, without a container engine
	cd tools/images && CGO_ENABLED=0 go run . -version $(VERSION) -arch $(ARCHITECTURES) -out "$(dist)/images"

.PHONY: plugins
plugins: ## Build kubectl-baremetal of VERSION for workstations into dist/plugins, with checksums and a krew manifest
	@rm -rf "$(dist)/plugins" && mkdir -p "$(dist)/plugins"
	@set -e; for platform in $(PLUGINS); do \
		echo "==> kubectl-baremetal for $$platform"; \
		CGO_ENABLED=0 GOOS=$${platform%-*} GOARCH=$${platform#*-} go build -trimpath -buildvcs=false -ldflags '$(LDFLAGS)' \
			-o "$(dist)/plugins/kubectl-baremetal-$$platform" ./cmd/kubectl-baremetal; \
	done
	@cd tools/install && CGO_ENABLED=0 go run ./krew -dir "$(dist)/plugins" -version $(VERSION) -url $(PLUGIN_URL) $(PLUGINS)
	@cd "$(dist)/plugins" && "$(CURDIR)/scripts/checksums" kubectl-baremetal-* | tee SHA256SUMS

.PHONY: release-manifests
release-manifests: ## Write the manifests of VERSION into dist/: install.yaml and its variants
	cd tools/install && CGO_ENABLED=0 go run . -version $(VERSION) -out "$(dist)"

.PHONY: clean
clean: ## Remove bin/ and dist/ (the lab's cached Kubernetes stays)
	rm -rf bin dist

##@ Develop

.PHONY: test
test: ## Run the unit tests, the simulator's single faults and one real cluster (root, a few minutes once compiled)
	@scripts/need test
	@scripts/test basic

.PHONY: check
check: ## Run the rest of CI, in stages (root, under an hour once compiled)
	@scripts/need check
	@scripts/test check

.PHONY: unit
unit: ## Run only the tests that need neither root nor other programs
	@scripts/test quick unit

.PHONY: lint
lint: ## Run only the linters
	@scripts/need lint
	@scripts/test lint

.PHONY: update
update: ## Rewrite golden files and generated references
	@scripts/update

.PHONY: screenshot
screenshot: ## Rewrite the README's picture of the status page, and its golden text (needs chromium)
	CCM_UPDATE=1 CGO_ENABLED=0 go test -trimpath -vet=off -count=1 -tags chromium -run 'Chromium(Screenshot|ShowsThePage)' ./cmd/kubectl-baremetal

.PHONY: bench
bench: ## Run the benchmarks, each with its baseline
	go test -run '^$$' -bench . -benchmem ./pkg/... ./internal/...

##@ Long tests

.PHONY: release-check
release-check: ## Run once each test that CI leaves out, or only PARTS="lab-routes kernel" (root, some hours)
	@scripts/need soak
	@scripts/test release $(PARTS)

.PHONY: conformance
conformance: ## Run Kubernetes' own tests for load balancers in a lab (root; ARGS=-h lists the options)
	@scripts/need conformance
	@echo "==> building Kubernetes' tests (the first time, a quarter of an hour on two cores)"
	@cd test/lab && export CGO_ENABLED=0 GOFLAGS="$$GOFLAGS -trimpath" && \
		go build -ldflags='-s -w' -o ../../bin/conformance/ ./conformance/... && exec ../../bin/conformance/conformance $(ARGS)

SOAK = CCM_SOAK=1 CCM_REQUIRE_NETNS=1 CCM_REQUIRE_HISTORY=1
ROUTER_TABLE = TestWhatEachEventCostsBehindEachRouter
RETURN_TABLE = TestRouteReturnsAfterEachRouterEvent

.PHONY: soak
soak: soak-short soak-faults soak-busy soak-bfd ## Run the tests longer and more often, and check the exact figures (root, over 15 hours)
	@$(MAKE) --no-print-directory conformance ARGS=-all
	@$(MAKE) --no-print-directory conformance ARGS='-proxy-mode iptables'

.PHONY: soak-short
soak-short: soak-packages soak-routers soak-simulator soak-lab ## Run the soak without conformance, soak-faults, soak-busy and soak-bfd

# test/docs checks that the soak runs every test that a promise names.
.PHONY: soak-packages
soak-packages:
	@scripts/need soak
	@$(SOAK) go test -count=1 -p 1 -timeout 1h -skip 'InAnHour|$(ROUTER_TABLE)|$(RETURN_TABLE)' ./pkg/... ./internal/...
	@$(SOAK) go test -count=1 -timeout 1h ./test/ipvs
	@$(SOAK) go test -v -count=1 -timeout 1h ./cmd/kubectl-baremetal
	@$(SOAK) scripts/test routers images

.PHONY: soak-routers
soak-routers: ## Measure the tables of routers and events in pkg/announcer/speaker/bgp/README.md (root, about 15 minutes)
	@scripts/need soak
	@$(SOAK) go test -v -count=1 -timeout 30m -run $(ROUTER_TABLE) ./pkg/announcer/speaker/bgp
	@$(SOAK) go test -v -count=1 -timeout 20m -run $(RETURN_TABLE) ./pkg/announcer/speaker/bgp/frrhost

# The known-fault scenarios, 90 minutes of fresh seeds, and a cluster of 500 members.
.PHONY: soak-simulator
soak-simulator:
	@scripts/need soak
	@$(SOAK) scripts/test simulator

.PHONY: soak-lab
soak-lab:
	@scripts/need soak
	@GOFLAGS="$$GOFLAGS -skip=TestRandomFaults|TestBusyMachineMovesNoAddress" CCM_SOAK=1 scripts/test $(or $(PARTS),lab)

# e2e_alone runs one test of test/lab/e2e, and then checks that it lacked no permission.
e2e_alone = cd test/lab && $(SOAK) CGO_ENABLED=0 go test -trimpath -vet=off -v -count=1 -timeout 2h -run '^($(1)|TestRightsAreExactlyThoseThatAreUsed)$$' ./e2e

.PHONY: soak-faults
soak-faults: ## Inject fresh random faults into a real cluster (root, an hour)
	@scripts/need soak
	@$(call e2e_alone,TestRandomFaults)

.PHONY: soak-busy
soak-busy: ## Check that CPU load and packet loss move no IP in a real cluster (root, an hour)
	@scripts/need soak
	@$(call e2e_alone,TestBusyMachineMovesNoAddress)

.PHONY: soak-bfd
soak-bfd: ## Check that CPU load takes no BFD session down (root, an hour)
	@scripts/need soak
	@CCM_LOAD=20 $(SOAK) go test -v -count=1 -timeout 90m -run InAnHour ./pkg/announcer/speaker/bgp
