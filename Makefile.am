# One makefile, not recursive.  Each folder says in its include.am what it consists of; what they have
# in common stands here.
ACLOCAL_AMFLAGS = -I m4
ARFLAGS = cr
AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_builddir)/src -I$(top_srcdir)/include -I$(top_srcdir) $(LIBRARY_CFLAGS)
# MORE_CFLAGS is for the command line of make: scripts/demo passes -Wno-error.
AM_CFLAGS = -std=c23 $(HOLDFAST_CFLAGS) $(MORE_CFLAGS)
AM_LDFLAGS = $(HOLDFAST_LDFLAGS)

EXTRA_DIST =
CLEANFILES =
bin_PROGRAMS =
lib_LTLIBRARIES =
noinst_LIBRARIES =
noinst_LTLIBRARIES =

# The fragments list only .c files.  A build in the source folder adds a generated header, which is left out.
HEADER_FILES = $(shell cd $(srcdir) && find src -name '*.h' ! -name '*.pb-c.h')
EXTRA_DIST += $(HEADER_FILES)

# Top to bottom: each archive links only what is behind it.
PROGRAM_ARCHIVES = libcli.a libtools.a libserver.a libapi.a libbackup.a libadmission.a libnode.a libstatemachine.a libstorage.a \
	libpeer.a libdial.a libhttp.a libtls.a libtrace.a libwire.a libauth.a libraft.a libbase.a
PROGRAM_LIBS = $(PROGRAM_ARCHIVES) libclient.la libbase.a $(LIBRARY_LIBS)

# The recipe for a table of web files, named after its target.  The rule lists scripts/embed-site first, and sets PAGE.
EMBED_SITE = $(AM_V_GEN)$(MKDIR_P) $(@D) && $< $(basename $(@F)) $(PAGE) $(filter-out $<,$^) >$@.new && mv $@.new $@

include src/client/include.am
if SERVER
include src/base/include.am
include src/raft/include.am
include src/auth/include.am
include src/trace/include.am
include src/wire/include.am
include src/storage/include.am
include src/statemachine/include.am
include src/tls/include.am
include src/http/include.am
include src/dial/include.am
include src/peer/include.am
include src/node/include.am
include src/admission/include.am
include src/backup/include.am
include src/api/include.am
include src/server/include.am
include src/tools/include.am
include src/cli/include.am
endif
include tests/include.am

# ---- documentation
dist_man_MANS = man/libholdfast.3
if SERVER
dist_man_MANS += man/holdfast.1 man/holdfast-api.7 man/holdfast-metrics.7 man/holdfast-server.8 man/holdfast.conf.5
dist_bashcompletion_DATA = completion/holdfast
endif
# The pages are installed with their folders, and with each file that they link to, so that the links work.
MANUAL_PAGES = $(wildcard $(addprefix $(srcdir)/,README.md HACKING.md docs/*.md docs/*/*.md clients/*/README.md))
PICTURES_AND_EXAMPLES = $(wildcard $(addprefix $(srcdir)/,docs/*.png docs/*/*.png examples/*.c examples/python/*.py \
	examples/go/*.go examples/java/*.java))
MANUAL_LINK = \]\([-_./[:alnum:]]+
LINKED_FILES = $(shell grep -ohE '$(MANUAL_LINK)' $(MANUAL_PAGES) | sed 's,^..[./]*,$(srcdir)/,' | \
	while read -r file; do test ! -f $$file || echo $$file; done)
nobase_dist_doc_DATA = $(sort $(MANUAL_PAGES) $(PICTURES_AND_EXAMPLES) $(LINKED_FILES))
EXTRA_DIST += NEWS mkdocs.yml scripts/manual scripts/site
EXTRA_DIST += clients/python/README.md clients/python/pyproject.toml \
	clients/python/holdfast/py.typed $(wildcard $(srcdir)/clients/python/holdfast/*.py)
EXTRA_DIST += clients/javascript/README.md clients/javascript/package.json clients/javascript/tsconfig.json \
	clients/javascript/index.d.ts $(wildcard $(srcdir)/clients/javascript/src/*.[jt]s)

EXTRA_DIST += autogen.sh .clang-format .clang-tidy .ci/run scripts/bench scripts/check scripts/demo scripts/fuzz scripts/upgrade-from \
	scripts/embed-site scripts/arm64.sh scripts/conformance.sh scripts/lib.sh scripts/packages scripts/packages.sh \
	scripts/coverage.sh scripts/deb.sh scripts/kubernetes.sh scripts/render-manifest scripts/suites.sh \
	.ruff.toml scripts/eslint.config.mjs scripts/pack-clients scripts/release scripts/search scripts/style scripts/tidy \
	scripts/libevent_probe.c scripts/static scripts/static_program.c scripts/systems.sh \
	$(wildcard $(srcdir)/src/*/.may_include) debian \
	deploy
