# `make` says what there is. Needed: make, and Python >= 3.15 with pip. uv is used where it is installed;
# `make UV= ...` does without it, `make PYTHON=/path/to/python3 ...` chooses the interpreter.

UV ?= uv
PYTHON ?=
ARGS ?=
# `auto` goes by the cores (tests/runner/timed.py). Chosen tests run in one process, which starts sooner.
WORKERS ?= $(if $(findstring -k,$(ARGS))$(findstring tests/,$(ARGS)),0,auto)
# The stage of `make demo` and `make replay`. Without it, they show stage 1 and play all stages.
N ?=
# `make test-changed` tests what differs from this commit, for about this many minutes.
SINCE ?= HEAD
MINUTES ?= 5

BIN := .venv/bin
RUN := .venv/.ready-to-run
REPLAY := .venv/.ready-to-replay
DEV := .venv/.ready-to-develop
DOCS := .venv/.ready-to-document

# Without compiled files each process would compile all tests again.
PYTEST = PYTHONDONTWRITEBYTECODE= $(BIN)/pytest -n $(WORKERS)
RUNNER = PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.runner

.DEFAULT_GOAL := help
.PHONY: help demo up replay test test-changed test-long test-all record check static docs pictures reference fmt setup clean format lint types layers unused linux

help: ## show this
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: linux $(RUN) ## install what is needed, then show stage 1 at work (N=5 shows the whole system, ARGS=--step waits for a key)
	@$(BIN)/dts demo $(or $(N),1) $(ARGS)

up: linux $(RUN) ## install what is needed, then start the whole system on Redis, ZooKeeper and Kafka, and print its addresses
	@$(BIN)/python -c 'from dts_tools.lab.servers.java.runtime import find_java; find_java()' 2>/dev/null || \
		UV='$(UV)' PYTHON='$(PYTHON)' sh .ci/setup java
	@$(BIN)/dts infra install --only zookeeper,kafka
	@$(BIN)/dts up 5 -d --registry zookeeper --bus kafka $(if $(shell command -v redis-server),--profile real) $(ARGS)
	@eval "$$($(BIN)/dts env)"; printf '\n'; printf '%-16s %s\n' 'API and console' "$$DTS_API_URL" \
		Redis "127.0.0.1:$$REDISCLI_PORT" ZooKeeper "$${DTS_ZOOKEEPER:--}" Kafka "$${DTS_KAFKA:--}"
	@echo 'Next: . $(BIN)/activate && eval "$$(dts env)". Then $$DTS_API_TOKEN has the token for the API and the console.'

replay: linux $(REPLAY) ## check the claims of all five stages on fakeredis, without a server (N=3 chooses one)
	@$(BIN)/dts replay $(N) $(ARGS)

test: linux $(DEV) ## install what is needed, then run the quick tests (ARGS='tests/tools/cli -k cancel' chooses)
	@$(PYTEST) --dist loadfile -m 'not long' -o tmp_path_retention_policy=failed $(ARGS); status=$$?; \
		echo "After a change: make test-changed. To choose among all tests: make test-all ARGS=tests/tools/cli"; \
		echo "Some need root, git, Redis, Java, PostgreSQL or a browser. If one is missing, they are skipped and say how to get it."; \
		exit $$status

test-changed: linux $(DEV) ## run the tests that reach your uncommitted changes, for about five minutes (SINCE=main adds commits)
	@$(RUNNER).changed --since '$(SINCE)' --minutes '$(MINUTES)' $(ARGS)

test-long: linux $(DEV) ## run the long tests; those that lack root, a program or a server are skipped
	$(PYTEST) --dist loadgroup -m long $(ARGS)

test-all: linux $(DEV) ## run the quick and the long tests, in one to two hours on two cores (ARGS='tests/tools/cli -k cancel' chooses)
	$(PYTEST) --dist loadgroup $(ARGS)

record: linux $(DEV) ## record what new test files cost and which functions they reach (ARGS=tests/tools/cli measures these again)
	@$(RUNNER).record $(ARGS)

check: linux static test ## the static checks and the quick tests; run it before a pull request

static: format lint types layers unused ## the checks that run no test

docs: $(DOCS) ## build the documentation as a site, in build/docs/site; fails on a broken link or anchor
	@$(BIN)/python -m dts_tools.manual.site

pictures: linux $(DEV) ## replace the pictures of the README and the manual, in docs/images (ARGS='-k screenshots': only the console)
	@fc-list :lang=zh | grep -q . || { echo 'The Chinese pictures need a font: apt install fontconfig fonts-noto-cjk'; exit 2; } >&2
	DTS_PICTURES=docs/images DTS_REQUIRE_SERVERS=1 $(BIN)/pytest $(ARGS) \
		tests/stage5/console/test_screenshots.py::test_the_pictures_can_be_made \
		tests/tools/demo/terminal/test_projector_page.py::test_the_picture_of_the_bus_shows_a_backlog_that_nobody_reads

reference: $(DEV) ## rewrite the generated tables in the Markdown files from the code
	@$(BIN)/python -m tests.reference

fmt: $(DEV) ## format the code and mend what can be mended by itself
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

setup: $(DEV) ## only install, into .venv
	@echo 'Next: . $(BIN)/activate && dts'

clean: ## stop what `dts up` runs here, and remove .venv and caches; tasks and schedules stay in .dts
	@if [ -d .dts ] && [ -x $(BIN)/dts ]; then export DTS_HOME=.dts; $(BIN)/dts down --keep-data && $(BIN)/dts infra down --keep-data; fi
	@# In the dev container, .venv is a mount point, which can only be emptied.
	rm -rf .venv 2>/dev/null || find .venv -mindepth 1 -delete
	rm -rf .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis dist build
	find common dts_client dts_start dts_tools dts_simulation stage*_* tests benchmarks -name __pycache__ -prune -exec rm -rf {} +

format: $(DEV)  ## .. is the code formatted?
	$(BIN)/ruff format --check --quiet .

lint: $(DEV)    ## .. the rules of pyproject.toml
	$(BIN)/ruff check --quiet .

types: $(DEV)   ## .. mypy, strict
	$(BIN)/mypy

layers: $(DEV)  ## .. does every import point downwards, as .importlinter says?
	$(BIN)/lint-imports

unused: $(DEV)  ## .. is every dependency declared and used?
	$(BIN)/deptry .

# Comes before the installation, so that nobody waits for a refusal.
linux:
	@[ "$$(uname)" = Linux ] || { \
		echo "make $(MAKECMDGOALS) needs Linux. Run it in the dev container or in a Linux VM: docs/install.md shows how."; \
		echo "On macOS, begin with: make setup && .venv/bin/dts tiny 1"; exit 2; } >&2

# A second run finds these newer than what they depend on, and starts at once.
$(RUN): pyproject.toml uv.lock .ci/setup
	@UV='$(UV)' PYTHON='$(PYTHON)' sh .ci/setup run
	@touch $@

$(REPLAY): $(RUN)
	@UV='$(UV)' PYTHON='$(PYTHON)' sh .ci/setup replay
	@touch $@

$(DEV): $(RUN)
	@UV='$(UV)' PYTHON='$(PYTHON)' sh .ci/setup dev
	@# Compile the tests once, or each worker would. Their errors are shown when they run.
	@[ "$$(uname)" != Linux ] || PYTHONDONTWRITEBYTECODE= $(BIN)/pytest --collect-only -m 'not long' >/dev/null 2>&1 || true
	@# Optional: without a C compiler, agents start programs in another way.
	@[ "$$(uname)" != Linux ] || $(BIN)/dts launcher install >/dev/null 2>&1 || true
	@touch $@

$(DOCS): $(RUN)
	@UV='$(UV)' PYTHON='$(PYTHON)' sh .ci/setup docs
	@touch $@
