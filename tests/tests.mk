# The rules that build and run the tests. The Makefile includes this file.

.PHONY: check test tests soak unit unit-build unit-threads unit-threads-build model programs cluster \
	previous-release earlier-releases faults lists first-tier asan ubsan tsan coverage bench

# A test's name begins with the part that it tests: common_key.c, master_put.c, volume_store.c, tool_….c
# The slowest ones come first, so that none of them runs alone at the end.
SLOW_UNIT := $(wildcard tests/flow/volume/volume_put_faults.c tests/unit/common/http/common_http_client.c \
	tests/flow/volume/volume_[!p]*.c)
UNIT_SOURCES := $(SLOW_UNIT) $(filter-out $(SLOW_UNIT),$(filter %.c,$(call sources,tests/unit tests/flow)))
UNIT := $(patsubst tests/%.c,$(OUT)/tests/%,$(UNIT_SOURCES))

part_lib = $(foreach p,$(1),$(if $(filter common_%,$(p)),,$(OUT)/lib$(firstword $(subst _, ,$(p))).a))
CHECK_LIBS := $(shell pkg-config --libs check 2>/dev/null)
# A test replaces the function NAME by defining __wrap_NAME, and can call the original as __real_NAME.
WRAPPED = $$(readelf -sW $< | sed -n 's/.* FUNC *GLOBAL .* __wrap_/-Wl,--wrap=/p')
# mold and gold link these hundreds of programs in about half the time. The first link chooses the linker.
FIND_LINKER = tools/internal/find-linker.sh '$(if $(SAN),,mold) gold' $(COMPILER) $(ALL_LDFLAGS) $(LDLIBS)
TEST_LINKER = $(eval TEST_LINKER := $(shell $(FIND_LINKER)))$(TEST_LINKER)
# Copying the debug information takes most of a link's time, so only builds with a sanitizer have it.
STRIPPED := $(if $(SAN),,-Wl,--strip-debug)
.SECONDEXPANSION:
$(OUT)/tests/%: $(OUT)/tests/%.o $$(call part_lib,$$(notdir $$*)) $(COMMON_LIB)
	@mkdir -p $(@D)
	$(if $(Q),@echo "  LINK $@")
	$(Q)$(COMPILER) $(TEST_LINKER) $(ALL_LDFLAGS) $(STRIPPED) $(WRAPPED) -o $@ $^ $(CHECK_LIBS) $(LDLIBS)

# Optimizing the tests' own code would take longer than it saves. _FORTIFY_SOURCE needs optimization.
$(OUT)/tests/unit/%.o $(OUT)/tests/flow/%.o: ALL_CFLAGS += -O0 -U_FORTIFY_SOURCE $(if $(SAN),,-g0)

# TESTS names the tests for `make unit` or `make cluster`, and FAULTS those for `make faults`.
RERUN = $(if $(REPEAT),--repeat $(REPEAT)) $(if $(call is_on,$(FAILED)),--failed)
RUN_OPTIONS = $(RERUN) $(if $(call is_on,$(STALL)),--stall) $(if $(FOR_SECONDS),--for-seconds $(FOR_SECONDS))
TEST_NAMES = $(patsubst %.c,%,$(notdir $(TESTS)))
UNIT_NAMES = $(filter $(notdir $(UNIT)),$(TEST_NAMES))
OTHER_NAMES = $(filter-out $(UNIT_NAMES),$(TEST_NAMES))
CHOSEN_UNIT = $(if $(TESTS),$(filter $(addprefix %/,$(UNIT_NAMES)),$(UNIT)),$(UNIT))
unit-build: $(CHOSEN_UNIT)
	$(if $(OTHER_NAMES),$(error tests/unit and tests/flow have no test called $(OTHER_NAMES)))
unit: unit-build
	@tools/internal/run-unit.sh $(RERUN) $(CHOSEN_UNIT)

# Only the tests that start threads are worth running under ThreadSanitizer.
THREADED = $(patsubst tests/%.c,$(OUT)/tests/%,$(shell grep -lE \
	'thread_(start|begin)|pthread_create|pool_new|(http|index|syncer|volume)_(fixture|peer)\.h' \
	$(UNIT_SOURCES)))
unit-threads-build: $(THREADED)
unit-threads: unit-threads-build
	@tools/internal/run-unit.sh $(RERUN) $(THREADED)

# The model calls the real ownership rule through this library. python3 cannot load it with sanitizers.
JUDGE := build/model/judge.so
$(JUDGE): tests/model/judge.c master/volumes/owners/ownership.c common/format/owner.c common/base/buf.c \
		common/base/alloc.c $(filter %.h,$(call sources,common)) master/volumes/owners/ownership.h
	@mkdir -p $(@D)
	$(Q)$(COMPILER) $(ALL_CPPFLAGS) $(STANDARD) -O2 $(WARN) -fPIC -shared -o $@ $(filter %.c,$^)
model: $(JUDGE)
	@python3 -B tests/model/run.py $(JUDGE)

$(PROGRAMS): $(if $(SAN),$(call objects,tests/sanitizer_options.c))

# The cluster tests use these programs.
MKVDB := $(OUT)/tests/cluster/mkvdb
LOADER := $(OUT)/tests/cluster/loader
$(MKVDB) $(LOADER): %: %.o $(COMMON_LIB)
	$(if $(Q),@echo "  LINK $@")
	$(Q)$(COMPILER) $(ALL_LDFLAGS) -o $@ $^ $(LDLIBS)
programs: all $(MKVDB) $(LOADER)
cluster: all $(MKVDB)
	@LARDER_BIN="$(abspath $(BIN))" CLUSTER_MKVDB="$(abspath $(MKVDB))" tools/run-cluster.sh $(RUN_OPTIONS) $(TESTS)

# These build the previous release, and a release that is refused. The tests would otherwise build them while
# other tests run. Status 2 means a shallow clone.
build_release = tools/internal/build-commit.sh $(1) quick || [ $$? = 2 ]
previous-release:
	@$(call build_release,3ec691d9)
earlier-releases: previous-release
	@$(call build_release,86706ca)

# The short form takes a few minutes; HOURS=2 makes it a soak of that length.
# With SECURE=1, all stores use credentials, a cluster secret and TLS.
HOURS ?=
SECURE ?=
faults: programs
	@$(MAKE) -s PLANTED=1 all
	@LARDER_BIN="$(abspath $(BIN))" FAULTS_LOADER="$(abspath $(LOADER))" LARDER_PLANTED_BIN="$(abspath build/planted/bin)" HOURS=$(HOURS) \
		CLUSTER_MKVDB="$(abspath $(MKVDB))" FAULTS_SECURE=$(SECURE) python3 -B tests/faults/run.py $(RUN_OPTIONS) $(FAULTS)

# With TESTS, SAN or FOR_SECONDS, `make check` runs only C tests, the model and cluster tests. The build then
# uses every core, unless make was given -j, and the tests begin when everything has been built.
JOBS = $(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc))
test tests: check
check:
ifeq ($(TESTS)$(SAN)$(FOR_SECONDS),)
	@tools/test.sh $(RUN_OPTIONS)
else
	@$(MAKE) --no-print-directory $(JOBS) all $(MKVDB) $(JUDGE) unit-build TESTS="$(UNIT_NAMES)"
	@$(MAKE) --no-print-directory $(JOBS) --output-sync=target unit model TESTS="$(UNIT_NAMES)"
	@$(MAKE) --no-print-directory cluster TESTS="$(or $(OTHER_NAMES),quick)"
endif

# gcov's line numbers are exact only without optimization. Threads update the counters at the same time.
ifneq ($(COVERAGE),)
$(addprefix $(OUT)/,common/%.o master/%.o volume/%.o tools/%.o): \
	ALL_CFLAGS += -O0 -g0 -U_FORTIFY_SOURCE --coverage -fprofile-update=atomic
ALL_LDFLAGS += --coverage
endif
coverage:
	@tools/deps.sh coverage
	@python3 -B tests/coverage/report.py $(TESTS)

MINUTES ?= $(shell awk 'BEGIN { printf "%.0f", 60 * $(or $(HOURS),2) }')
soak:
	@tools/internal/soak.sh "$(MINUTES)"

asan: SANITIZER = address
ubsan: SANITIZER = undefined
tsan: SANITIZER = thread
asan ubsan tsan:
	$(MAKE) unit model SAN=$(SANITIZER) TESTS="$(UNIT_NAMES)"
	$(MAKE) cluster SAN=$(SANITIZER) TESTS="$(OTHER_NAMES)"

# Compares larder with the limits of the machine, and enforces the tests' limits on speed.
# tests/bench/README.md describes the variables.
FULL ?=
BASE ?=
PEER ?=
BENCHERS := $(patsubst tests/%.c,$(OUT)/tests/%,$(wildcard tests/bench/*.c))
bench: programs $(BENCHERS)
	@LARDER_BIN="$(abspath $(BIN))" BENCH_TOOLS="$(abspath $(OUT)/tests/bench)" FULL=$(FULL) BASE=$(BASE) PEER=$(PEER) \
		tools/internal/bench.sh $(ROWS)

lists first-tier:
	@python3 -B tests/support/check_lists.py
