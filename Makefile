# `make` lists the targets. All output goes to build/.

SHELL       := /bin/bash
GO          ?= go
BUILD       := build
TOOLS       := $(BUILD)/tools
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
COMMIT      ?= $(shell test -e .git && git describe --always --abbrev=40 --exclude='*' --dirty 2>/dev/null)
LDFLAGS     := -s -w -X antler/api/constants.Version=$(VERSION) -X antler/cmd/antlerctl/command.linkedCommit=$(COMMIT)
PREFIX      ?= /usr/local
UNIT        := ./api/... ./cmd/... ./deploy/... ./extension/... ./image/... ./scripts/... ./services/... ./qemu-tests/...

# make image K3S=/path/or/URL K3S_VERSION=v1.33.1+k3s1 K3S_SHA256=... [K3S_CA=/path/to/certificates.pem]
K3S_FLAGS   := $(if $(K3S)$(K3S_VERSION)$(K3S_SHA256)$(K3S_CA),-k3s '$(K3S)' -k3s-version '$(K3S_VERSION)' -k3s-sha256 '$(K3S_SHA256)' -k3s-ca '$(K3S_CA)')

# The image that the suites boot. BOARD=pi5 selects the Raspberry Pi 5 image, which has a newer kernel.
export IMAGE := image$(if $(BOARD),-$(BOARD))

# LAB=qemu|native selects the lab, and ENGINE=drbd|raft the replication engine. The native lab has only raft.
export LAB ENGINE
$(if $(filter-out qemu native,$(LAB)),$(error LAB=$(LAB): use LAB=qemu or LAB=native))
$(if $(filter-out drbd raft,$(ENGINE)),$(error ENGINE=$(ENGINE): use ENGINE=drbd or ENGINE=raft))
$(if $(filter nativedrbd,$(LAB)$(ENGINE)),$(error the native lab cannot load the DRBD module: use ENGINE=raft or LAB=qemu))
NATIVE      := $(filter native,$(LAB))
LAB_IMAGE   := $(or $(NATIVE),build $(IMAGE))
# The timing profile of the failover tests. The default one would take a busy host for a failed node.
TEST_PROFILE = $(or $(PROFILE),$(if $(NATIVE),$(if $(PATIENCE),,standard)))

# $(call REPORTED,NAME) goes before a `go test -v` command that writes no report itself.
REPORTED     = $(abspath $(BUILD))/bin/report $(abspath $(BUILD))/reports/$(1).json

# $(call RELEASE_IMAGE,BOARD,DIRECTORY)
RELEASE_IMAGE = $(GO) run ./image -board '$(1)' -o $(2) -bin $(BUILD)/bin/arm64 -cache $(BUILD)/cache -version $(VERSION) -compress zstd -strict -release $(K3S_FLAGS)

GOLANGCI    := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.6.0

.DEFAULT_GOAL := help

##@ Start here

.PHONY: demo
demo: packages $(LAB_IMAGE) ## Boot three nodes, cut the active node's power, verify the data (LAB=, ENGINE=)
	$(BUILD)/bin/demo up

.PHONY: demo-stop
demo-stop: ## Stop the demo cluster
	@if [ -x $(BUILD)/bin/demo ]; then $(BUILD)/bin/demo down; else echo "no demo was built, so none runs"; fi

.PHONY: test
test: packages check unit test-moosefs ## Run the linters, unit and MooseFS tests, native failovers, and one power cut in VMs
	$(MAKE) test-lab test-failover LAB=native ENGINE=raft
	$(MAKE) test-powercut LAB=qemu ENGINE=drbd

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^##@ /{printf "%s:\n", (n++ ? "\n" : "") substr($$0, 5)} /^[a-z][a-z0-9-]*:.*## /{printf "  %-25s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@printf '\nOptions: docs/develop/testing.md and docs/develop/building-images.md\n'

##@ Build

.PHONY: packages
packages: ## Install missing Debian packages
	scripts/install-packages

.PHONY: antlerctl
antlerctl: ## Build antlerctl for this machine, with completions and man pages
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/bin/ ./cmd/antlerctl
	rm -rf $(BUILD)/share
	$(GO) run -trimpath ./scripts/release -o $(BUILD)/share -version $(VERSION) share

.PHONY: build
build: antlerctl ## Build the node binaries (arm64), antlerctl and the lab
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/bin/arm64/ ./cmd/...
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath -ldflags '-s -w' -o $(BUILD)/lab/ ./qemu-tests/lab/agent
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/bin/ ./qemu-tests/demo

.PHONY: image
image: build ## Build the arm64 disk image
	$(GO) run ./image -o $(BUILD)/image -bin $(BUILD)/bin/arm64 -cache $(BUILD)/cache -version $(VERSION) $(K3S_FLAGS)

.PHONY: native
native: packages antlerctl ## Build the root directory of the native lab's nodes (needs root)
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/native/bin/ ./cmd/antlerd ./cmd/antlerctl ./qemu-tests/lab/agent ./qemu-tests/lab/native/node
	$(GO) run -trimpath ./qemu-tests/lab/native/mkroot -o $(BUILD)/native -bin $(BUILD)/native/bin -cache $(BUILD)/cache
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/bin/ ./qemu-tests/demo

.PHONY: image-pi5
image-pi5: build ## Build the disk image for the Raspberry Pi 5
	$(GO) run ./image -board pi5 -o $(BUILD)/image-pi5 -bin $(BUILD)/bin/arm64 -cache $(BUILD)/cache -version $(VERSION) $(K3S_FLAGS)

.PHONY: image-release
image-release: packages build ## Build the compressed release image from the locked packages
	$(call RELEASE_IMAGE,$(BOARD),$(BUILD)/release$(if $(BOARD),-$(BOARD)))

.PHONY: image-lock
image-lock: packages ## Update the images' locked Debian package versions
	$(GO) run ./image -update-lock -cache $(BUILD)/cache

# EXTENSION_FLAGS="-arch arm64 -modules .../lib/modules/RELEASE" adds the DRBD module of a custom kernel.
.PHONY: extension
extension: build ## Build and validate the Talos system extension
	CGO_ENABLED=0 GOOS=linux GOARCH=amd64 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BUILD)/bin/amd64/ ./cmd/antlerd ./cmd/antler-fence
	$(GO) run ./extension -o $(BUILD)/extension -bin $(BUILD)/bin -cache $(BUILD)/cache -version $(VERSION) $(EXTENSION_FLAGS)

# With ENGINE=raft, the extension of the Talos node has no kernel module.
TALOS_MODULES = $(if $(filter raft,$(ENGINE)),,-modules $(BUILD)/talos/modules/$$(cat $(BUILD)/talos/release))

# TALOS_FLAGS=-allow-expired accepts a Debian mirror whose package lists have expired.
.PHONY: talos-node
talos-node: packages build ## Build a Talos node with the extension, for tests
	programs=$$(scripts/build-talos) && $(GO) run ./qemu-tests/talos/node -o $(BUILD)/talos -cache $(BUILD)/cache -programs $$programs $(TALOS_FLAGS)
	$(GO) run ./extension -o $(BUILD)/talos-extension -bin $(BUILD)/bin -cache $(BUILD)/cache -version $(VERSION) \
		-arch arm64 $(TALOS_MODULES)
	cd qemu-tests/talos/pack && $(GO) run . -extension $(abspath $(BUILD)/talos-extension/oci) \
		-from $(abspath $(BUILD)/talos/initramfs.zst) -o $(abspath $(BUILD)/talos/initramfs-antler.zst)

# The extension as an upgrade target.
.PHONY: talos-node-next
talos-node-next: talos-node build-next
	$(GO) run ./extension -o $(BUILD)/next/talos-extension -bin $(BUILD)/next/bin -cache $(BUILD)/cache -version $(VERSION)-next \
		-arch arm64 $(TALOS_MODULES)
	cd qemu-tests/talos/pack && $(GO) run . -extension $(abspath $(BUILD)/next/talos-extension/oci) \
		-from $(abspath $(BUILD)/talos/initramfs.zst) -o $(abspath $(BUILD)/talos/initramfs-antler-next.zst)

# An upgrade target: the same sources with another version string.
.PHONY: build-next
build-next: build
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath -ldflags '-s -w -X antler/api/constants.Version=$(VERSION)-next' -o $(BUILD)/next/bin/arm64/ ./cmd/...

.PHONY: image-next
image-next: build-next
	$(GO) run ./image -o $(BUILD)/next/image -bin $(BUILD)/next/bin/arm64 -cache $(BUILD)/cache -version $(VERSION)-next $(K3S_FLAGS)

# An image with a stand-in for k3s that reports how it was started. The real k3s is not available to every build.
.PHONY: image-k3s
image-k3s: build
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath -ldflags '-s -w' -o $(BUILD)/lab/ ./qemu-tests/image/k3s
	$(GO) run ./image -o $(BUILD)/next/k3s -bin $(BUILD)/bin/arm64 -cache $(BUILD)/cache -version $(VERSION) \
		-k3s $(BUILD)/lab/k3s -k3s-version v0.0.0+k3s0 -k3s-sha256 $$(sha256sum $(BUILD)/lab/k3s | cut -d ' ' -f 1)

.PHONY: csi-sanity
csi-sanity:
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build -trimpath -ldflags '-s -w' -o $(BUILD)/lab/ ./qemu-tests/kubernetes/csi-sanity

.PHONY: csi-sanity-native
csi-sanity-native:
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w' -o $(BUILD)/native/bin/ ./qemu-tests/kubernetes/csi-sanity

.PHONY: clean
clean: ## Remove build output, but keep the caches
	rm -rf $(BUILD)/bin $(BUILD)/image $(BUILD)/image-pi5 $(BUILD)/native $(BUILD)/next $(BUILD)/released $(BUILD)/release $(BUILD)/release-pi5 $(BUILD)/release-image $(BUILD)/release-image-pi5 $(BUILD)/share $(BUILD)/extension $(BUILD)/moosefs $(BUILD)/lab $(BUILD)/reports $(BUILD)/demo

##@ Install and release

# Under sudo, install takes what `make antlerctl` or `make build` left: root often has no Go, and would own the output.
.PHONY: install
install: $(if $(SUDO_USER),,$(if $(shell command -v $(GO)),antlerctl)) ## Install antlerctl below PREFIX (/usr/local)
	@test -x $(BUILD)/bin/antlerctl -a -d $(BUILD)/share || { echo "antlerctl is not built: run 'make antlerctl' first, which needs Go" >&2; exit 1; }
	umask 022 && mkdir -p "$(DESTINATION)/bin" && install -m 755 $(BUILD)/bin/antlerctl "$(DESTINATION)/bin/"
	umask 022 && for dir in $(SHARE_DIRS); do \
		mkdir -p "$(DESTINATION)/share/$$dir" && install -m 644 $(BUILD)/share/$$dir/* "$(DESTINATION)/share/$$dir/" || exit; done

.PHONY: uninstall
uninstall: ## Remove what install installed
	rm -f "$(DESTINATION)/bin/antlerctl" "$(DESTINATION)/share/man/man1/"antlerctl{,-*}.1 \
		"$(DESTINATION)/share/"{bash-completion/completions/antlerctl,zsh/site-functions/_antlerctl,fish/vendor_completions.d/antlerctl.fish}

# Not every shell expands the tilde in PREFIX=~/.local.
DESTINATION = $(DESTDIR)$(if $(filter ~/%,$(PREFIX)),$(HOME)$(patsubst ~%,%,$(PREFIX)),$(PREFIX))
SHARE_DIRS  = man/man1 bash-completion/completions zsh/site-functions fish/vendor_completions.d
PACKAGE     = $(GO) run -trimpath ./scripts/release -o $(BUILD)/release -build $(BUILD) -version $(VERSION)

# PLATFORMS="linux/amd64 darwin/arm64" builds only those.
.PHONY: release-cli
release-cli: ## Write antlerctl's archives and Debian packages to build/release
	$(PACKAGE) -go $(GO) -ldflags '$(LDFLAGS)' -platforms '$(PLATFORMS)' \
		-epoch $(or $(SOURCE_DATE_EPOCH),$(shell test -e .git && git log -1 --format=%ct),0) cli

# The images are built in directories of their own, so that their intermediate files stay out of the release.
.PHONY: release
release: packages release-cli extension ## Write antlerctl, the images, the extension and checksums to build/release
	$(call RELEASE_IMAGE,,$(BUILD)/release-image)
	$(call RELEASE_IMAGE,pi5,$(BUILD)/release-image-pi5)
	$(PACKAGE) collect

##@ Check and generate

.PHONY: check
check: check-imports check-shell check-api check-reference lint ## Run all static checks

.PHONY: lint
lint: $(TOOLS)/golangci-lint ## Run the Go linters
	$(TOOLS)/golangci-lint run ./...
	$(TOOLS)/golangci-lint run --build-tags vm ./qemu-tests/...
	$(TOOLS)/golangci-lint run --build-tags packages ./extension/... ./image/moosefs/... ./scripts/release
	$(TOOLS)/golangci-lint run --build-tags controlplane ./qemu-tests/kubernetes/...
	cd qemu-tests/talos/pack && $(abspath $(TOOLS))/golangci-lint run ./...

$(TOOLS)/golangci-lint:
	GOBIN=$(abspath $(TOOLS)) $(GO) install $(GOLANGCI)

.PHONY: check-api
check-api: ## Lint the API and check it for breaking changes
	scripts/check-api

.PHONY: check-imports
check-imports: ## Check the import rules
	$(GO) run ./scripts/imports

.PHONY: check-reference
check-reference: ## Check that docs/reference is up to date
	GO=$(GO) scripts/generate-reference -check

.PHONY: check-shell
check-shell: packages ## Run shellcheck
	scripts/check-shell

.PHONY: generate
generate: ## Generate the API code and docs/reference
	scripts/generate-api
	$(GO) run ./scripts/schema >docs/reference/cluster.schema.json
	GO=$(GO) scripts/generate-reference

.PHONY: api-published
api-published: ## Record the current API as released
	scripts/api-tools
	cd api && ../build/tools/buf build --exclude-source-info -o published.binpb

##@ Tests on the host

.PHONY: unit
unit: ## Unit tests, with the race detector
	$(GO) test -race -timeout 4m $(UNIT)

.PHONY: reporter
reporter:
	$(GO) build -o $(BUILD)/bin/ ./scripts/report

.PHONY: test-install
test-install: reporter ## Install antlerctl from its package, an archive and a git URL
	$(call REPORTED,install) $(GO) test -tags packages -count=1 -v -timeout 30m ./scripts/release

# SANITIZE=1 runs every test with the master under ASan and UBSan.
.PHONY: test-moosefs
test-moosefs: packages reporter ## Antler's build of MooseFS, with real processes (needs root and FUSE)
	SANITIZE=$(SANITIZE) $(call REPORTED,moosefs) $(GO) test -tags packages -count=1 -v -parallel 6 -timeout 20m -run '$(ONLY)' ./image/moosefs/suite

.PHONY: test-moosefs-build
test-moosefs-build: packages reporter ## Reproducibility and sanitizers of the MooseFS build
	$(call REPORTED,moosefs-build) $(GO) test -tags packages -count=1 -v -timeout 20m ./image/moosefs

.PHONY: test-interrupted
test-interrupted: packages reporter ## Kill mfsmaster at each packet of a write (needs root and FUSE)
	$(call REPORTED,interrupted) $(GO) test -tags packages -count=1 -v -parallel 4 -timeout 20m -run TestInterrupted ./image/moosefs/suite -interrupted

.PHONY: test-extension
test-extension: extension reporter ## Reproducibility and libraries of the Talos extension
	$(call REPORTED,extension) $(GO) test -tags packages -count=1 -v ./extension/...

.PHONY: test-talos-pack
test-talos-pack: extension reporter ## Pack the extension with Talos's imager packages
	cd qemu-tests/talos/pack && ANTLER_EXTENSION=$(abspath $(BUILD)/extension) $(call REPORTED,talos-pack) $(GO) test -count=1 -v ./...

.PHONY: test-provisioner
test-provisioner: ## Claims and snapshots against a Kubernetes control plane
	plane=$$(scripts/build-controlplane) && crds=$$(scripts/build-controlplane crds) && \
		ANTLER_CONTROLPLANE=$$plane ANTLER_CRDS=$$crds $(GO) test -tags controlplane -count=1 -v -timeout 20m ./qemu-tests/kubernetes/provisioner/...

##@ Tests in the labs

.PHONY: test-powercut
test-powercut: $(LAB_IMAGE) ## First boot and one power cut
	REPORT=powercut $(GO) test -tags vm -count=1 -v -timeout 30m -run 'TestPowerCutOfTheServingNode' ./qemu-tests/failover/...

.PHONY: test-smoke
test-smoke: $(LAB_IMAGE) ## First boot and five failovers
	REPORT=smoke $(GO) test -tags vm -count=1 -v -timeout 40m \
		-run '^Test(ChunkserverMemory|PowerCutOf|MasterKilled|AntlerdKilled|ActiveNodeIsolated|ReplicationLinkCut)' ./qemu-tests/failover/...

.PHONY: test-failover
test-failover: $(LAB_IMAGE) ## First boot and the common failovers; with LAB=native also rebuilds and restore
	ONLY='$(ONLY)' REPORT=$(if $(NATIVE),native,promises) PROFILE=$(TEST_PROFILE) $(GO) test -tags vm -count=1 -v -timeout $(if $(NATIVE),20m,$(if $(filter raft,$(ENGINE)),0,55m)) \
		-run '$(ONLY)' -skip '^Test(Planned|SlowFlushes|Operations)' ./qemu-tests/failover/...

.PHONY: test-lab
test-lab: native ## The native lab itself: isolation from the host, faults and cleanup
	$(GO) test -tags vm -count=1 -v -timeout 10m ./qemu-tests/lab/selftest

.PHONY: test-planned
test-planned: $(LAB_IMAGE) ## Restarts, cold starts, lost disks and antlerctl commands
	ONLY='$(ONLY)' REPORT=planned$(if $(NATIVE),-native) PROFILE=$(TEST_PROFILE) $(GO) test -tags vm -count=1 -v -timeout 80m -run '^TestPlanned.*($(ONLY))' ./qemu-tests/failover/...
ifeq ($(ONLY)$(NATIVE),)
	CACHES=1 REPORT=slow-flushes $(GO) test -tags vm -count=1 -v -timeout 20m -run '^TestSlowFlushes' ./qemu-tests/failover/...
endif

.PHONY: test-operations
test-operations: ## Disks, trash, snapshots, import, exports, nodes and mounts, under load (native unless LAB=qemu)
	$(MAKE) run-operations LAB=$(or $(LAB),native)

.PHONY: run-operations
run-operations: $(LAB_IMAGE)
	ONLY='$(ONLY)' REPORT=operations$(if $(NATIVE),,-qemu) PROFILE=$(TEST_PROFILE) $(GO) test -tags vm -count=1 -v -timeout 40m -run '^TestOperations.*($(ONLY))' ./qemu-tests/failover/...

.PHONY: test-faults
test-faults: $(LAB_IMAGE) ## Every fault on every node, under load
	ONLY='$(ONLY)' TIMES=$(TIMES) FROM=$(FROM) DURATION=$(DURATION) SEED=$(SEED) $(GO) test -tags vm -count=1 -v -timeout 0 -run 'TestEveryFault$(if $(ONLY)$(TIMES)$(FROM)$(DURATION),,|TestFirstBoot)' ./qemu-tests/faults/...

.PHONY: test-first-boot
test-first-boot: build $(IMAGE) ## A power cut in each bootstrap step
	ONLY='$(ONLY)' $(GO) test -tags vm -count=1 -v -timeout 0 -run 'TestFirstBoot' ./qemu-tests/faults/...

.PHONY: soak
soak: $(LAB_IMAGE) ## Random faults under load
	ONLY='$(ONLY)' SEED=$(SEED) DURATION=$(or $(DURATION),$(if $(HOURS),$(HOURS)h)) $(GO) test -tags vm -count=1 -v -timeout 0 -run 'TestRandomFaults' ./qemu-tests/faults/...

.PHONY: test-recovery
test-recovery: build $(IMAGE) ## Recovery from lost hardware, following the runbooks
	$(GO) test -tags vm -count=1 -v -timeout 60m -run 'TestHardwareLost' ./qemu-tests/faults/...

# Debian has no DRBD 9: MODULES is a directory with drbd.ko and drbd_transport_tcp.ko, built for the image's kernel.
.PHONY: test-drbd9
test-drbd9: build ## Failover, split brain and restore with the DRBD 9 modules in MODULES
	$(if $(MODULES),,$(error set MODULES to a directory with DRBD 9's kernel modules: see docs/develop/testing.md))
	$(GO) run ./image -o $(BUILD)/next/drbd9 -bin $(BUILD)/bin/arm64 -cache $(BUILD)/cache -version $(VERSION) -modules '$(MODULES)' -modules qemu-tests/faults/testdata/drbd9
	IMAGE=next/drbd9 $(GO) test -tags vm -count=1 -v -timeout 60m -run 'TestDRBD9/$(ONLY)' ./qemu-tests/faults/...

.PHONY: test-image
test-image: build image image-next image-k3s image-pi5 ## Reproducibility, flashing, boot and A/B upgrades
	$(GO) test -tags vm -count=1 -v -timeout 80m -run '$(ONLY)' ./qemu-tests/image

.PHONY: test-upgrade
test-upgrade: build image ## Rolling upgrade from the last release, under load
	scripts/build-released
	$(GO) test -tags vm -count=1 -v -timeout 0 ./qemu-tests/upgrade

.PHONY: test-talos
test-talos: talos-node-next ## A Talos cluster: power cut and upgrade
	ANTLER_TALOS=$$(scripts/build-talos) $(GO) test -tags vm -count=1 -v -timeout 90m ./qemu-tests/talos

.PHONY: test-talos-raft
test-talos-raft: ## A Talos cluster with the raft engine and no DRBD module: first boot and a power cut
	$(MAKE) talos-node ENGINE=raft
	ENGINE=raft ANTLER_TALOS=$$(scripts/build-talos) $(GO) test -tags vm -count=1 -v -timeout 60m -run '^Test(Node|PowerCut)' ./qemu-tests/talos

.PHONY: test-kubernetes
test-kubernetes: $(LAB_IMAGE) csi-sanity$(if $(NATIVE),-native) ## csi-sanity, claims and pods on a real cluster; with LAB=native no pods
	plane=$$(scripts/build-controlplane) && kubelet=$(if $(NATIVE),,$$(scripts/build-controlplane kubelet)) && crds=$$(scripts/build-controlplane crds) && \
		ANTLER_CONTROLPLANE=$$plane ANTLER_KUBELET=$$kubelet ANTLER_CRDS=$$crds CLAIMS=$(CLAIMS) PROFILE=$(TEST_PROFILE) $(GO) test -tags vm -count=1 -v -timeout 90m -run 'TestKubernetes/$(KUBERNETES)' ./qemu-tests/kubernetes

.PHONY: test-kubernetes-external
test-kubernetes-external: build $(IMAGE) csi-sanity ## Kubernetes's external storage suite
	plane=$$(scripts/build-controlplane) && kubelet=$$(scripts/build-controlplane kubelet) && crds=$$(scripts/build-controlplane crds) && e2e=$$(scripts/build-controlplane e2e) && \
		ANTLER_CONTROLPLANE=$$plane ANTLER_KUBELET=$$kubelet ANTLER_CRDS=$$crds ANTLER_E2E=$$e2e LAB=qemu $(GO) test -tags vm -count=1 -v -timeout 0 -run TestExternalStorage ./qemu-tests/kubernetes

.PHONY: test-all
test-all: test test-failover test-moosefs-build test-install test-interrupted test-planned test-operations test-image test-upgrade test-extension test-talos-pack test-provisioner test-kubernetes test-faults soak test-recovery bench-takeover bench-against-release bench-durability bench-idle test-kubernetes-external bench-failover ## Every suite and benchmark except test-talos, test-talos-raft, test-drbd9 and bench-peers

##@ Benchmarks

# Takes hours under emulation and minutes with LAB=native, and fails if a target is missed. Every run uses VMs sized for the largest file count.
# With ONLY, the report keeps its earlier results for the other events.
.PHONY: bench-failover
bench-failover: $(LAB_IMAGE) ## Duration of each failover step
	ONLY='$(ONLY)' REPORT=failover$(if $(NATIVE),-native) ROUNDS="$(ROUNDS)" FILES="$(or $(FILES),0 100000 1000000)" $(GO) test -tags vm -count=1 -v -timeout 0 -run '^$$' -bench 'Takeover/($(ONLY))' -benchtime 1x ./qemu-tests/failover/...

# Takes about ten minutes. ROUNDS=3 TAKEOVERS=50 is quicker, and ONLY=Gap, Errors or Identity selects one part.
.PHONY: bench-takeover
bench-takeover: packages ## Client gap and errors when a follower takes over, without VMs (needs root and FUSE)
	mkdir -p $(BUILD)/reports
	$(GO) test -tags packages -count=1 -timeout 0 -run '^$$' -bench 'Takeover/($(ONLY))' -benchtime 1x ./image/moosefs/suite \
		-rounds $(or $(ROUNDS),10) -takeovers $(or $(TAKEOVERS),500) -report $(abspath $(BUILD))/reports/takeover.json

# Takes about 40 minutes, and fails if a target is missed.
.PHONY: bench-against-release
bench-against-release: build image ## Client gap after a power cut, compared with the last release
	scripts/build-released
	ROUNDS="$(ROUNDS)" $(GO) test -tags vm -count=1 -v -timeout 0 -run '^$$' -bench PowerCutAgainstRelease -benchtime 1x ./qemu-tests/upgrade

# Takes about an hour, and fails if a target is missed. PEERS_FLAGS=-allow-expired accepts a Debian mirror whose package
# lists have expired.
.PHONY: bench-peers
bench-peers: native ## The raft engine beside SaunaFS and a stock mfsmaster, in the native lab (needs root)
	LAB=native ENGINE=raft ONLY='$(ONLY)' ROUNDS="$(ROUNDS)" FILES="$(FILES)" DURATION=$(DURATION) \
		$(GO) test -tags vm -count=1 -v -timeout 0 -run '^$$' -bench 'Peers/($(ONLY))' -benchtime 1x ./qemu-tests/peers $(PEERS_FLAGS)

.PHONY: bench-durability
bench-durability: build image ## Cost of safe metadata durability
	$(GO) test -tags vm -count=1 -v -timeout 90m ./qemu-tests/durability/...

.PHONY: bench-idle
bench-idle: build image ## Memory, CPU and disk writes of an idle cluster
	$(GO) test -count=1 -run '^$$' -bench IdleQuorum -benchtime 1x ./services/authority
	IDLE=$(IDLE) $(GO) test -tags vm -count=1 -v -timeout 0 -run '^$$' -bench Idle -benchtime 1x ./qemu-tests/failover/...
