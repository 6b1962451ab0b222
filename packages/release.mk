# The parts of a release.

IMAGES := $(TARGET)/images
PACKAGES := $(TARGET)/packages
VERSION := $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
# A release in another profile has another folder, so that tests never replace a real one.
RELEASE_FOLDER := $(TARGET)/release-$(VERSION)$(if $(filter dist,$(PROFILE)),,-$(PROFILE))
# Debug images for this machine take the programs of the tests.
REUSES_DEBUG := $(if $(ARCH),,$(filter debug,$(PROFILE)))

# Builds the images of validator and operator as OCI archives with their SBOMs, without Docker. PROGRAMS=FOLDER also
# writes their programs and the plugin there.
.PHONY: images
images: $(if $(REUSES_DEBUG),debug-programs)
	@images/build.py --out $(IMAGES) $(if $(ARCH),--arch $(ARCH)) $(if $(PROGRAMS),--programs $(PROGRAMS)) \
	  $(if $(REUSES_DEBUG),--built $(TARGET)/debug,--profile $(PROFILE))

# Builds a Debian package with the command and a systemd unit.
.PHONY: deb
deb:
	@cargo build --profile dist --locked --package cairn-node --bin cairn
	@packages/deb.sh $(TARGET)/dist/cairn $(PACKAGES)

# Builds `kubectl cairn` as an archive with a manifest for krew.
.PHONY: krew
krew:
	@cargo build --profile dist --locked --package cairn-node --package cairn-operator --bin cairn --bin kubectl-cairn
	@packages/krew.sh $(TARGET)/dist $(PACKAGES)

# TAG=v1.2.3 must be the version. That and the settings are checked first, because the rest takes long.
.PHONY: release-files
release-files:
	@packages/version.py $(TAG) >/dev/null
	@bash packages/settings.sh
	@$(MAKE) --no-print-directory --silent $(if $(filter debug,$(PROFILE)),debug-programs) kubernetes-build $(MDBOOK)
	@packages/release.sh $(RELEASE_FOLDER) $(MDBOOK) $(if $(filter debug,$(PROFILE)),$(TARGET)/debug)

.PHONY: release-folder
release-folder:
	@echo $(RELEASE_FOLDER)

# Pushes the images of the folder RELEASE, and makes a draft release of TAG on GitHub.
.PHONY: publish
publish:
	packages/publish.sh $(or $(RELEASE),$(RELEASE_FOLDER)) $(or $(TAG),v$(VERSION))
