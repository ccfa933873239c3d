# make demo    demonstrate the main job on this machine, in less than a minute
# make test    the quick tests, and the main paths on a real OpenBao and MinIO; needs no root and no package
# make test-all  the linters and every test; installs the other servers, and names missing system packages
# make test-rest  the part of test-all that test does not run
# make test-ci  what .ci/run runs: test-all without the repeats
# make coverage  measure the coverage of the tests without pods, and the share of it that test-ci reaches
# make check   lint, types, layers, and the quick tests without servers
# make slow-tests  measure the tests without servers, and regenerate tests/slow_tests.txt
# make test-store STORE=URL  run the stores' contract suite on your own bucket, in a new folder
# make watch   run the fast tests of each file that changes, until Ctrl-C
# make bench   run the benchmarks and their peers, and print the ratios
# make fuzz    a longer fuzz run of the archive reader
# make manifests  regenerate the generated files in deploy/ and docs/reference/; HELM=helm uses your own Helm
# make dist    build the wheel and the source distribution into dist/
# make sbom    list the libraries of each image and of the Debian package as CycloneDX, into dist/
# make image   build the image with podman; IMAGE names it, PLATFORMS and LOCK=executor.lock choose another one
# make check-image  check the platforms and the version of what make image built; needs the same IMAGE and PLATFORMS
# make notes   write this version's release notes into build/release-notes.md; SOURCE is the address of the project
# make sign    sign the files in dist/ with the identity of this workflow or person
# make chart   package the Helm chart into dist/; SOURCE is the address of the project, REPOSITORY that of the image
# make deb     build the package for Debian and Ubuntu, for this machine's architecture, into dist/
# make site    build the searchable documentation site in build/site
# make picture  re-record the terminal sessions in the docs, with a real OpenBao
# make screenshot  retake the screenshots of the status page and the report (needs chromium)
# make drawings  regenerate the diagrams in the docs from docs/images/*.dot (needs graphviz)
# make news    print the news fragments as the next release will show them
# make lock    pin the newest allowed versions of everything
VENV := .venv
BIN := $(VENV)/bin
INSTALLED := $(VENV)/.installed
NEWEST := $(VENV)/newest
REQUIRE := import ensurepip, sys; sys.version_info >= (3, 14) or sys.exit(1)
# Prefer the environment's Python, then the one that .python-version names. In this folder, pyenv runs no other
# version, even if it lacks that one, so the search is repeated outside.
ifndef PYTHON
PYTHON := $(shell for folder in . /; do for name in "$(CURDIR)/$(BIN)/python" python3.14 python3.15 python3; do \
  (cd $$folder && "$$name" -c '$(REQUIRE); print(sys.executable)') 2>/dev/null && exit; done; done; echo python3)
endif
VERSION_OF = $(shell "$(1)" -c '$(REQUIRE); print(sys.version_info[:2])' 2>/dev/null)
# The environment is rebuilt if it has another Python version, or its Python is gone.
ifneq ($(call VERSION_OF,$(PYTHON)),$(or $(call VERSION_OF,$(BIN)/python),none))
REBUILD := rebuild
endif
# macOS has GNU make 3.81, which lacks --output-sync.
SIDE_BY_SIDE = $(MAKE) --no-print-directory -j5 $(if $(filter output-sync,$(.FEATURES)),--output-sync=target)
PYTEST = $(BIN)/pytest -q --run-name=$@ --durations=20 $(PART) $(OPTIONS)
QUICK_TESTS = pytest -q --run-name=$@ --part=quick -n auto --maxprocesses 4 --dist worksteal \
  -o tmp_path_retention_policy=failed $(OPTIONS)
# The tests on a control plane whose pods are simulated by a stand-in.
WITH_STAND_IN := tests/cluster/commands tests/cluster/operator tests/cluster/restores \
  tests/cluster/install/test_rollout.py \
  $(addprefix tests/cluster/existing_operator/,test_documents.py test_later_releases.py test_moving.py)
WITH_NODE := tests/cluster/node tests/cluster/test_harness.py

# With this variable, Python recompiles every module at each start, and tests start thousands of programs.
unexport PYTHONDONTWRITEBYTECODE

# The installers' downloads go into the project's cache, beside the servers.
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/bao-backup
export PIP_CACHE_DIR ?= $(CACHE)/pip
export UV_CACHE_DIR ?= $(CACHE)/uv

.PHONY: rebuild demo test test-newest test-all test-ci test-rest coverage packages slow-tests test-fast test-servers test-store test-cluster test-operator test-node test-install check watch lint bench fuzz servers format manifests site picture screenshot drawings news dist chart deb sbom sign image check-image notes lock clean

demo: $(INSTALLED)
	@$(BIN)/python -m demo

test: $(INSTALLED)
	@$(BIN)/python -m tests.harness.build --quick
	@$(BIN)/$(QUICK_TESTS)

# "make test" on the Python that the image and the Debian package ship. It comes with the servers.
test-newest: servers
	@python="$$($(BIN)/python -c 'from tests.harness import build; print(build.binary("python3"))')" \
	  && $(MAKE) --no-print-directory VENV=$(NEWEST) PYTHON="$$python" OPTIONS="--run-name=$@ $(OPTIONS)" test

# Five parts run at once, so that no core idles while tests wait. The parts that wait most come first. The last
# ones can start while the servers are being installed; the others start as slots become free.
REST := test-node test-operator test-servers test-fast test-newest test-install lint

OF_REPEATS := "repeats, which \"make test-all\" runs."

# The quick tests on a second Python are a repeat, so test-ci runs them only in test-newest.
test-all: FIRST := test
test-all test-ci: export TESTS_DEMAND_MINIO := 1
test-ci: NO_REPEATS = --no-repeats='$$PASSED/repeats'
# Every part runs, even if another fails. A part that passes leaves a file, and the last line names the others.
test-all test-ci test-rest: packages $(INSTALLED)
	@export PASSED="$$(mktemp -d)"; \
	$(SIDE_BY_SIDE) --keep-going PART="--part=rest $(NO_REPEATS)" $(addprefix passed-,$(FIRST) $(REST)); \
	test ! -e "$$PASSED/repeats" || awk '{ n += $$1 } END { print "Left out", n, $(OF_REPEATS) }' "$$PASSED/repeats"; \
	failed=$$(for part in $(FIRST) $(REST); do test -e "$$PASSED/$$part" || printf ' %s' $$part; done); \
	rm -r "$$PASSED"; \
	test -z "$$failed" || { echo "Failed parts:$$failed"; exit 1; }

passed-%: %
	@touch "$${PASSED:?}/$*"

# These are not measured: another Python version has other branches, and the import tests would see coverage.py's
# imports. The figure is printed even if a test fails.
UNMEASURED := tests/executor/test_imports.py
coverage: packages servers
	rm -rf build/coverage && mkdir -p -m 777 build/coverage
	-COVERAGE_PROJECT="$(CURDIR)" COVERAGE_PROCESS_START="$(CURDIR)/pyproject.toml" \
	  $(MAKE) test-all REST="$(filter-out lint test-node test-newest,$(REST))" \
	  OPTIONS="--label-coverage --timeout=3000 $(addprefix --ignore ,$(UNMEASURED))"
	$(BIN)/python -m tools.kept_coverage

packages:
	@"$(PYTHON)" -m tests.harness.debian

test-fast: $(INSTALLED)
	$(PYTEST) --files without-servers --ignore tests/cluster -n 2 --dist worksteal

# More processes than cores, since these tests mostly wait. Each process starts its own servers, so a file
# is not split between processes.
test-servers: servers
	$(PYTEST) --files with-servers --ignore tests/cluster -n 6 --dist loadfile --no-loadscope-reorder

test-store: $(INSTALLED)
	$(BIN)/pytest -q tests/contracts/storage --store="$$STORE"

test-cluster: test-operator test-node test-install

test-operator: servers
	$(PYTEST) $(WITH_STAND_IN)

test-node: servers
	$(PYTEST) $(WITH_NODE)

# All other tests on Kubernetes: the CRDs, the chart and the manifests.
test-install: servers
	$(PYTEST) tests/cluster $(addprefix --ignore ,$(WITH_STAND_IN) $(WITH_NODE))

check: lint
	$(BIN)/$(QUICK_TESTS) -m "not servers"

slow-tests: packages $(INSTALLED)
	$(BIN)/pytest -q -m "not servers and not thorough" -n 2 --dist worksteal --write-slow-tests

watch: $(INSTALLED)
	@$(BIN)/python -m tools.watch

lint: $(INSTALLED)
	$(BIN)/pip check --disable-pip-version-check
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/zizmor --offline --quiet .github

servers: $(INSTALLED)
	$(BIN)/python -m tests.harness.build

bench: servers
	$(BIN)/python -m bench

fuzz: $(INSTALLED)
	$(BIN)/python tests/core/snapshot/fuzz_archive.py --seconds 600

format: $(INSTALLED)
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

manifests: $(INSTALLED)
	$(BIN)/bao-backup crds --output-folder deploy/crds
	$(BIN)/python -m tools.manifests $(if $(HELM),--helm "$(HELM)")
	$(BIN)/python -m tools.pages.chart
	$(BIN)/python -m tools.pages.commands
	$(BIN)/python -m tools.pages.compatibility
	$(BIN)/python -m tools.pages.fields
	$(BIN)/python -m tools.pages.findings
	$(BIN)/python -m tools.pages.metrics

site: $(INSTALLED)
	@$(BIN)/python -m tools.site

picture: $(INSTALLED)
	@$(BIN)/python -m demo.picture

screenshot: $(INSTALLED)
	@$(BIN)/python -m demo.screenshot

drawings: $(patsubst %.dot,%.svg,$(wildcard docs/images/*.dot))

docs/images/%.svg: docs/images/%.dot
	dot -Tsvg $< -o $@

news: $(INSTALLED)
	@$(BIN)/towncrier build --draft

deb: $(INSTALLED)
	@PYTHON=$(BIN)/python deploy/deb/build

dist: $(INSTALLED)
	PROJECT_URL="$(SOURCE)" $(BIN)/python -m hatchling build -d dist

# The chart's sources have no addresses, because each copy of the project has its own. The image's tag and digest stay
# empty: `helm upgrade --reuse-values` would keep them, and with them the old version.
chart:
	@rm -rf build/chart && mkdir -p build && cp -R deploy/chart build/chart
	@$(if $(SOURCE),printf 'home: "%s"\nsources: ["%s"]\n' "$(SOURCE)" "$(SOURCE)" >> build/chart/Chart.yaml)
	@$(if $(REPOSITORY),for file in values.yaml files/defaults.yaml; do \
	  sed 's|^  repository: .*|  repository: "$(REPOSITORY)"|' deploy/chart/$$file > build/chart/$$file || exit 1; \
	done)
	"$(or $(HELM),helm)" package build/chart --destination dist

sbom: $(VENV)/release/.installed
	$(VENV)/release/bin/python -m tools.release.sbom dist

sign: $(VENV)/release/.installed
	$(VENV)/release/bin/sigstore sign dist/*

$(VENV)/release/.installed: requirements/release.lock $(INSTALLED)
	@"$(PYTHON)" -m venv $(VENV)/release
	@$(VENV)/release/bin/pip install --quiet --disable-pip-version-check --require-hashes --no-deps -r requirements/release.lock
	@touch $@

IMAGE ?= localhost/bao-backup:latest
IMAGE_VERSION = $(shell sed -n 's/.*image\.version="\([^"]*\)".*/\1/p' deploy/Containerfile)
IMAGE_REVISION = $(shell git rev-parse HEAD)
IMAGE_CREATED = $(shell git log -1 --format=%cI)
# The manifest inherits the base's annotations. Podman 4.8 cannot remove them, so they get the values of our labels.
image:
	podman build -f deploy/Containerfile $(if $(PLATFORMS),--platform $(PLATFORMS) --manifest,-t) $(IMAGE) \
	  $(if $(LOCK),--build-arg LOCK=$(LOCK)) --build-arg REVISION="$(IMAGE_REVISION)" \
	  --build-arg CREATED="$(IMAGE_CREATED)" --build-arg SOURCE="$(SOURCE)" \
	  --annotation org.opencontainers.image.version="$(IMAGE_VERSION)" \
	  --annotation org.opencontainers.image.revision="$(IMAGE_REVISION)" \
	  --annotation org.opencontainers.image.created="$(IMAGE_CREATED)" \
	  --annotation org.opencontainers.image.source="$(SOURCE)" \
	  --annotation org.opencontainers.image.url="$(SOURCE)" .

# The export and the notes stay out of dist/, all of which is signed and uploaded.
check-image: $(INSTALLED)
	$(if $(PLATFORMS),,$(error PLATFORMS is not set; name the platforms that you gave to make image))
	@rm -rf build/image && mkdir -p build
	podman manifest push --all $(IMAGE) oci:build/image
	$(BIN)/python -m tools.release.check_image --platforms $(PLATFORMS) --revision "$(IMAGE_REVISION)" \
	  $(IMAGE) build/image

notes: $(INSTALLED)
	@mkdir -p build
	$(BIN)/python -m tools.release.notes --source "$(SOURCE)" build/release-notes.md

# Hashes pin every file; no registry is named, so each machine uses its own.
COMPILE := $(BIN)/uv pip compile pyproject.toml --universal --python-version 3.14 --generate-hashes \
  --no-emit-index-url --no-annotate --no-header --upgrade --quiet
SHIPPED_EXTRAS := --extra operator --extra notify --extra gcp --extra azure
lock: $(INSTALLED)
	$(COMPILE) $(SHIPPED_EXTRAS) -o requirements/run.lock
	$(COMPILE) -c requirements/run.lock -o requirements/executor.lock
	$(COMPILE) $(SHIPPED_EXTRAS) --group dev -o requirements/dev.lock
	for group in installer build release go site moto openbao-2.6.2 openbao-2.7.2; do \
	  $(BIN)/uv pip compile --group $$group --universal --python-version 3.14 --generate-hashes \
	    --no-emit-index-url --no-annotate --no-header --upgrade --quiet -o requirements/$$group.lock || exit 1; \
	done
	$(BIN)/python -m tools.conda
	$(BIN)/python -m tools.release.bundled_python pin

$(INSTALLED): requirements/installer.lock requirements/dev.lock pyproject.toml $(REBUILD)
	@"$(PYTHON)" -c '$(REQUIRE)' 2>/dev/null || { echo "bao-backup needs Python 3.14 or later, with venv." \
	  "See docs/start/get-python.md, or name one: make PYTHON=/path/to/python3.15 $(MAKECMDGOALS)" >&2; exit 1; }
	@echo "installing into $(VENV) (once)"
	@"$(PYTHON)" -m venv $(if $(REBUILD),--clear) $(VENV)
	@$(BIN)/pip install --quiet --disable-pip-version-check --require-hashes --no-deps -r requirements/installer.lock
	@$(BIN)/python -m tools.installer requirements/dev.lock
	@$(BIN)/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e .
	@touch $@

clean:
	rm -rf $(VENV) .mypy_cache .pytest_cache .ruff_cache .hypothesis .import_linter_cache
