# Finds the tests, combines the classes of tests/include.am into suites, and builds the C tests.
# This file is plain GNU make, because Automake cannot work with lists of files that it has not seen.

# ---- The files

SOURCE_ENDINGS = c h py sh bash mk txt script go js mjs xz backup
TEST_SOURCES := $(sort $(filter $(addprefix %.,$(SOURCE_ENDINGS)),$(shell cd $(srcdir) && \
    find tests \( -name planted -o -name npm -o -name corpus \) -prune -o -type f -print)))
FUZZ_TARGETS := $(filter tests/fuzz/fuzz_%.c,$(TEST_SOURCES))
LINT_TESTS := $(filter-out %/sources.py,$(filter tests/lint/%,$(TEST_SOURCES)))
FOUND_TESTS := $(FUZZ_TARGETS) $(LINT_TESTS) \
    $(foreach file,$(filter %.c %.py %.sh %.bash,$(TEST_SOURCES)),$(if $(filter test_%,$(notdir $(file))),$(file)))

# ---- The suites.  To run one: make check TESTS='$(SAMPLE_RUN)'

# The tests that the words and patterns of a class stand for.
tests_in = $(filter $1,$(FOUND_TESTS))

# Each of these needs a flag of scripts/check.  A fuzz target that is linked with libFuzzer never ends.
NOT_IN_CHECK_ALL = tests/conformance/% tests/kubernetes/% tests/packages/% tests/platforms/% $(VALGRIND_RUN) $(LONG_ONLY_TESTS) \
    $(if $(FUZZ_ENGINE),$(FUZZ_TARGETS))
IN_CHECK_ALL = $(filter-out $(NOT_IN_CHECK_ALL),$(FOUND_TESTS))
C_TESTS = $(filter %.c,$(IN_CHECK_ALL))
# A cluster test starts real nodes.  That is what the tests in Python and bash do, except in these folders.
CLUSTER_TESTS = $(filter-out tests/lint/% tests/scripts/%,$(filter %.py %.bash,$(IN_CHECK_ALL)))
# The other tests only compute.  All but START_FIRST come last, so that they take no processor from the nodes.
IN_ORDER = $(CLUSTER_TESTS) $(filter-out $(CLUSTER_TESTS),$(IN_CHECK_ALL))
ALL_TESTS = $(filter $(START_FIRST),$(IN_ORDER)) $(filter-out $(START_FIRST),$(IN_ORDER))
QUICK_AND_MEDIUM_TESTS = $(filter-out $(SLOW_TESTS),$(ALL_TESTS))
QUICK_TESTS = $(filter-out $(filter-out $(QUICK_CLUSTER_TESTS),$(CLUSTER_TESTS)),$(QUICK_AND_MEDIUM_TESTS))

# The two passes of scripts/check --all.
PLAIN_PASS = $(filter $(WITHOUT_ASAN) $(WITH_AND_WITHOUT_ASAN),$(ALL_TESTS))
ASAN_PASS = $(filter-out $(WITHOUT_ASAN),$(ALL_TESTS))

# The other variants of scripts/check.  Each runs what can differ in its build.
# For another compiler, and for the release archive.
SAMPLE_RUN = $(filter-out tests/lint/% tests/scripts/%,$(QUICK_TESTS))
# For other versions of the libraries, and for linking them statically: also the tests that depend on how those behave.
USES_LIBRARIES = tests/api/etcd/test_grpc% tests/cli/test_completion_terminal.py tests/client/test_libholdfast.py \
    tests/compatibility/% tests/dial/% tests/http/% tests/server/test_dns_discovery.py tests/storage/% tests/tls/% \
    tests/tools/test_certificates.py
LIBRARIES_RUN = $(filter $(SAMPLE_RUN) $(USES_LIBRARIES),$(QUICK_AND_MEDIUM_TESTS))
SINGLE_THREADED = tests/linear/% tests/node/%.c tests/raft/% tests/sim/% tests/statemachine/%
TSAN_RUN = $(filter-out $(SINGLE_THREADED),$(QUICK_AND_MEDIUM_TESTS)) tests/api/test_fair_shares.py \
    tests/api/test_http_and_rest_over_tls.sh tests/api/test_http_threads.py tests/node/snapshot/test_compaction.py \
    tests/statemachine/model/test_model.c tests/storage/test_charged_growth.c tests/storage/test_crash_install.c \
    tests/storage/test_log_compaction.c
STATIC_RUN = tests/platforms/test_image.py tests/platforms/test_static.py \
    $(filter-out %/test_other_lmdb.py,$(filter $(LIBRARIES_RUN),$(CLUSTER_TESTS)))
ARM64_RUN = tests/platforms/test_mixed_cluster.py \
    $(filter-out tests/storage/test_crash%,$(filter tests/storage/% tests/wire/%,$(C_TESTS)))
CONFORMANCE_RUN = $(call tests_in,tests/conformance/% tests/tools/etcd_import/%) $(NEED_REAL_ETCD) \
    tests/auth/test_etcd_auth.py tests/docs/test_etcd_guide.py
CHART_RUN = tests/kubernetes/test_rendering.py
VALGRIND_RUN = tests/server/test_valgrind.py

# The tests that name a variable which a file in tests/support exports.
tests_that_read = $(shell cd $(srcdir) && sed -n 's/^export \([A-Z_]*\)=.*/\1/p' tests/support/$1 | grep -lwFf - $(ALL_TESTS))
LONG_RUN = $(LONG_ONLY_TESTS) $(call tests_that_read,long_settings.sh)
SEARCH_RUN = $(call tests_that_read,search_settings.sh)

TESTS = $(DEFAULT_TESTS)

check-all: all
	$(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(ALL_TESTS)'
check-long: all
	. $(srcdir)/tests/support/long_settings.sh && $(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(LONG_RUN)'
check-valgrind: all
	$(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(VALGRIND_RUN)'
.PHONY: check-all check-long check-valgrind

# The group `check` of scripts/packages.  The C tests alone need only Check, and Python for their launcher.
package_if_missing = $(if $(shell command -v $1 || true),,$(or $2,$1))
MISSING_PACKAGES = $(strip $(if $(CHECK_LIBS),,check) $(call package_if_missing,python3) $(if $(filter-out %.c,$(TESTS)), \
    $(foreach program,curl jq mandoc openssl,$(call package_if_missing,$(program))) $(call package_if_missing,mdb_stat,lmdb-utils)))
check-am: test-packages
test-packages:
	@$(if $(and $(TESTS),$(MISSING_PACKAGES)),$(error the tests need more packages (Debian: $(MISSING_PACKAGES)). \
	    Install them, and run configure again))
.PHONY: test-packages

# Prints a suite or a class, one test on each line: make -s list-QUICK_TESTS
list-%:
	@printf '%s\n' $($*)

# Running a test means making its log.  The log of a test that runs alone depends on the logs of all
# ordinary tests, and on those of the lone tests before it.
ALONE_LOGS = $(filter $(addsuffix .log,$(basename $(RUN_ALONE))),$(TEST_LOGS))
earlier_logs := $(filter-out $(ALONE_LOGS),$(TEST_LOGS))
$(foreach log,$(ALONE_LOGS),$(eval $(log): $(earlier_logs))$(eval earlier_logs += $(log)))

# ---- Building.  tests/raft/test_thesis.c becomes the program tests/raft/test_thesis.

C_PROGRAMS := $(basename $(filter %.c,$(FOUND_TESTS)))
# `make check TESTS=...` builds only the programs of those tests.
NEEDED_PROGRAMS = $(filter $(basename $(TESTS)),$(C_PROGRAMS)) \
    $(foreach test,$(filter-out $(FOUND_TESTS),$(TESTS)),$(error there is no test $(test); give its path from the top folder)) \
    $(if $(filter-out tests/lint/%,$(filter %.py %.bash,$(TESTS))),$(TEST_TOOLS))
# Automake's own rule names these programs too, but before this file has defined them.
recheck: $(NEEDED_PROGRAMS)
# Builds them without running a test.
test-programs: all $(NEEDED_PROGRAMS) $(check_LTLIBRARIES)
.PHONY: test-programs

tests/%.o: tests/%.c
	@$(MKDIR_P) $(@D)
	$(AM_V_CC)$(COMPILE) $(OPTIMIZATION) -MMD -MP -c -o $@ $<
-include $(wildcard $(patsubst %.c,%.d,$(filter %.c,$(TEST_SOURCES))))

# Optimizing the test cases themselves takes longer than it saves.  The fixtures are optimized.
$(filter-out tests/fuzz/%,$(C_PROGRAMS:=.o)): OPTIMIZATION = -O0 -U_FORTIFY_SOURCE

# A folder can give a program more objects as prerequisites, and more archives in MORE_LIBS.
# tests/support/mark_point.c explains --wrap.
$(C_PROGRAMS): %: %.o tests/libsupport.a $(PROGRAM_ARCHIVES) libclient.la
	$(AM_V_CCLD)$(CCLD) $(AM_CFLAGS) $(CFLAGS) $(AM_LDFLAGS) $(LDFLAGS) -Wl,--wrap=_mark_point -o $@ $(filter %.o,$^) \
	    tests/libsupport.a $(MORE_LIBS) $(PROGRAM_LIBS:libclient.la=.libs/libclient.a) $(CHECK_LIBS) $(LIBS)

clean-tests:
	rm -rf $(C_PROGRAMS) tests/sim/planted tests/npm tests/turns tests/__pycache__
	test ! -d tests || find tests -name '*.[od]' -delete
.PHONY: clean-tests
