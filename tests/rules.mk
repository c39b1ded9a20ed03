# Finds the tests, combines the classes of tests/include.am into suites, and builds the C tests.
# This file is plain GNU make, because Automake cannot work with lists of files that it has not seen.

# ---- The files

SOURCE_ENDINGS = c h py sh bash mk txt script go js mjs lua xz backup
TEST_SOURCES := $(sort $(filter $(addprefix %.,$(SOURCE_ENDINGS)),$(shell cd $(srcdir) && \
    find tests \( -name planted -o -name npm -o -name corpus \) -prune -o -type f -print)))
FUZZ_TARGETS := $(filter tests/fuzz/fuzz_%.c,$(TEST_SOURCES))
LINT_TESTS := $(filter-out %/sources.py,$(filter tests/lint/%,$(TEST_SOURCES)))
FOUND_TESTS := $(FUZZ_TARGETS) $(LINT_TESTS) \
    $(foreach file,$(filter %.c %.py %.sh %.bash,$(TEST_SOURCES)),$(if $(filter test_%,$(notdir $(file))),$(file)))

# ---- The suites.  To run one: make check TESTS='$(QUICK_TESTS)'

# Tests start in this order.  Cluster tests wait a lot, so they come before the C tests.
in_start_order = $(filter $(START_FIRST),$1) \
    $(filter-out $(START_FIRST) %.c $(LINT_TESTS),$1) \
    $(filter-out $(START_FIRST),$(filter %.c $(LINT_TESTS),$1))
# The tests that the words and patterns of a class stand for.
tests_in = $(filter $1,$(FOUND_TESTS))

# Fuzz targets that are linked with libFuzzer never end, so they are not tests in such a build.
NOT_IN_MAKE_CHECK = $(LONG_ONLY_TESTS) $(VALGRIND_TESTS) $(CONFORMANCE_TESTS) $(DEB_TESTS) \
    $(ARM64_TESTS) $(STATIC_TESTS) $(KUBERNETES_TESTS) $(if $(FUZZ_ENGINE),$(FUZZ_TARGETS))
ALL_TESTS = $(call in_start_order,$(filter-out $(NOT_IN_MAKE_CHECK),$(FOUND_TESTS)))
C_TESTS = $(filter %.c,$(ALL_TESTS))
# A cluster test starts real nodes.  That is what the tests in Python and bash do, except in these folders.
CLUSTER_TESTS = $(filter-out tests/lint/% tests/scripts/% tests/bench/%,$(filter %.py %.bash,$(ALL_TESTS)))
QUICK_AND_MEDIUM_TESTS = $(filter-out $(SLOW_TESTS) $(THIRD_PARTY_TESTS),$(ALL_TESTS))
MEDIUM_CLUSTER_TESTS = $(filter-out $(QUICK_CLUSTER_TESTS),$(CLUSTER_TESTS))
QUICK_TESTS = $(filter-out $(MEDIUM_TESTS) $(MEDIUM_CLUSTER_TESTS),$(QUICK_AND_MEDIUM_TESTS))

# The three passes of scripts/check --all.  test_many_seeds.sh includes the seeds of test_few_seeds.sh.
ASAN_PASS = $(filter-out $(WITHOUT_ASAN),$(CLUSTER_TESTS))
UNSANITIZED = $(filter-out $(filter-out $(WITH_AND_WITHOUT_ASAN),$(ASAN_PASS)) %/test_few_seeds.sh,$(ALL_TESTS))
PLAIN_PASS = $(filter-out $(IN_BACKGROUND),$(UNSANITIZED))
BACKGROUND_PASS = $(filter $(IN_BACKGROUND),$(UNSANITIZED))

# The other variants of scripts/check.
TSAN_RUN = $(filter $(filter-out $(NOT_IN_TSAN),$(QUICK_AND_MEDIUM_TESTS)) $(ALSO_IN_TSAN),$(ALL_TESTS))
STATIC_RUN = $(STATIC_TESTS) $(filter-out $(NOT_IN_STATIC),$(filter $(CLUSTER_TESTS),$(QUICK_AND_MEDIUM_TESTS)))
ARM64_RUN = $(ARM64_TESTS) $(filter $(ALSO_IN_ARM64),$(filter %.c,$(QUICK_AND_MEDIUM_TESTS)))
CONFORMANCE_RUN = $(call tests_in,$(CONFORMANCE_TESTS)) $(call tests_in,$(ALSO_IN_CONFORMANCE))
LONG_RUN = $(call in_start_order,$(call tests_in,$(LONG_ONLY_TESTS) $(ALSO_IN_LONG)))

TESTS = $(DEFAULT_TESTS)

check-quick: all
	$(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(QUICK_TESTS)'
check-long: all
	. $(srcdir)/tests/support/long_settings.sh && $(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(LONG_RUN)'
check-valgrind: all
	$(MAKE) $(AM_MAKEFLAGS) check TESTS='$$(VALGRIND_TESTS)'
.PHONY: check-quick check-long check-valgrind

# Builds what the cluster tests need, without running them.
test-tools: all $(TEST_TOOLS) $(check_LTLIBRARIES)
.PHONY: test-tools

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
    $(if $(filter-out tests/lint/%,$(filter %.py %.bash,$(TESTS))),$(TEST_TOOLS))
# Automake's own rule names these programs too, but before this file has defined them.
recheck: $(NEEDED_PROGRAMS)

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
	rm -rf $(C_PROGRAMS) tests/sim/planted tests/npm tests/__pycache__
	test ! -d tests || find tests -name '*.[od]' -delete
.PHONY: clean-tests
