AC_PREREQ([2.69])
AC_INIT([holdfast], [0.4.0], [], [holdfast])
AC_CONFIG_SRCDIR([src/raft/raft.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AM_INIT_AUTOMAKE([1.15 foreign subdir-objects no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])
AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS
AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
#if __GNUC__ < 16 && __clang_major__ < 22
#error
#endif
]])], [],
  [AC_MSG_ERROR([Holdfast is written in C23, and needs GCC 16 or Clang 22, or newer; $CC is older.
On Debian 12 and 13: sudo apt install clang-22 && ./configure CC=clang-22])])

AC_ARG_ENABLE([server],
  [AS_HELP_STRING([--disable-server], [build only libholdfast, the client library])],
  [], [enable_server=yes])
AM_CONDITIONAL([SERVER], [test "x$enable_server" = xyes])

# ---- src/storage/lmdb_internals knows one layout of LMDB's pages and structures
AM_COND_IF([SERVER], [
AC_COMPILE_IFELSE([AC_LANG_SOURCE([[_Static_assert(__SIZEOF_POINTER__ == 8, "");]])], [],
  [AC_MSG_ERROR([Holdfast needs a 64-bit machine, because it maps its whole data into memory])])
AC_CHECK_HEADER([lmdb.h], [],
  [AC_MSG_ERROR([LMDB is needed (Debian: liblmdb-dev)])])
AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
#include "$srcdir/src/storage/lmdb_internals/lmdb_version.h"
#include <lmdb.h>
_Static_assert(LMDB_IS_KNOWN(MDB_VERSION_MAJOR, MDB_VERSION_MINOR, MDB_VERSION_PATCH), "");
]])], [],
  [AC_MSG_ERROR([Holdfast does not know the layout of this LMDB: it needs a release of LMDB 0.9 (Debian: liblmdb-dev).
For one in another folder: ./configure CPPFLAGS=-IDIR/include LDFLAGS="-LDIR/lib -Wl,-rpath,DIR/lib"])])
])

AM_PROG_AR
AC_PROG_LN_S
LT_INIT([disable-static])
PKG_PROG_PKG_CONFIG

# ---- kinds of build
AC_ARG_ENABLE([developer],
  [AS_HELP_STRING([--enable-developer], [many warnings, each an error])])
AC_ARG_ENABLE([sanitizer],
  [AS_HELP_STRING([--enable-sanitizer=KIND], [build with address (and undefined) or thread])],
  [], [enable_sanitizer=no])
AC_ARG_ENABLE([fuzzing],
  [AS_HELP_STRING([--enable-fuzzing], [build the fuzzers of tests/fuzz (clang only)])])
AC_ARG_ENABLE([coverage],
  [AS_HELP_STRING([--enable-coverage], [count the lines that the tests run (gcov)])])
AC_ARG_ENABLE([hardening],
  [AS_HELP_STRING([--disable-hardening], [leave out the hardening flags])])
AC_ARG_ENABLE([libevent-check],
  [AS_HELP_STRING([--disable-libevent-check], [accept a libevent without the security fixes of 2026])])

HOLDFAST_CFLAGS="-Wall -Wextra -Wno-format-zero-length"
HOLDFAST_LDFLAGS=
AS_IF([test "x$enable_developer" = xyes],
  [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -Wpedantic -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Werror"])
AS_CASE([$enable_sanitizer],
  [no], [],
  [address], [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -g -O1 -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all"
              HOLDFAST_LDFLAGS="-fsanitize=address,undefined"],
  [thread], [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -g -O1 -fno-omit-frame-pointer -fsanitize=thread"
             HOLDFAST_LDFLAGS="-fsanitize=thread"],
  [AC_MSG_ERROR([--enable-sanitizer takes address or thread, not "$enable_sanitizer"])])
FUZZ_FLAGS="-g -O1 -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all"
AS_IF([test "x$enable_fuzzing" = xyes],
  [AS_IF([test "x$enable_sanitizer$enable_coverage" != xno],
     [AC_MSG_ERROR([--enable-fuzzing has sanitizers of its own: leave out --enable-sanitizer and --enable-coverage])])
   AC_MSG_CHECKING([whether $CC has libFuzzer])
   save_CFLAGS=$CFLAGS
   CFLAGS="$CFLAGS -fsanitize=fuzzer,address,undefined"
   AC_LINK_IFELSE([AC_LANG_SOURCE([[
#include <stddef.h>
#include <stdint.h>
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) { return data == 0 && size > 0; }
]])], [AC_MSG_RESULT([yes])],
     [AC_MSG_RESULT([no])
      AC_MSG_ERROR([--enable-fuzzing needs clang and its runtime: CC=clang-22 (Debian: clang-22 libclang-rt-22-dev)])])
   CFLAGS=$save_CFLAGS
   HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS $FUZZ_FLAGS -fsanitize=fuzzer-no-link -DHOLDFAST_FUZZING"
   HOLDFAST_LDFLAGS="-fsanitize=address,undefined"
   FUZZ_ENGINE=-fsanitize=fuzzer])
AC_SUBST([FUZZ_ENGINE])
AM_CONDITIONAL([FUZZING], [test "x$enable_fuzzing" = xyes])
AS_IF([test "x$enable_coverage" = xyes],
  [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -O0 -g --coverage -fprofile-update=atomic"
   HOLDFAST_LDFLAGS="$HOLDFAST_LDFLAGS --coverage"])
AM_CONDITIONAL([COVERAGE], [test "x$enable_coverage" = xyes])
AS_IF([test "x$enable_hardening" != xno && test "x$enable_sanitizer" = xno &&
       test "x$enable_fuzzing$enable_coverage" = x],
  [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -fstack-protector-strong -fstack-clash-protection -fPIE -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2"
   HOLDFAST_LIB_LDFLAGS="-Wl,-z,relro -Wl,-z,now"
   HOLDFAST_LDFLAGS="$HOLDFAST_LDFLAGS -pie $HOLDFAST_LIB_LDFLAGS"],
  [HOLDFAST_LIB_LDFLAGS=$HOLDFAST_LDFLAGS])
# The tests start the program thousands of times.  At a fixed address it needs no relocation of the
# sanitizers' tables.  Without gcc's shared runtimes, the leak check has less memory to scan, and each
# allocation is cheaper.  A program that uses the shared libholdfast needs HOLDFAST_LIB_LDFLAGS instead.
AS_IF([test "x$enable_sanitizer" = xaddress],
  [HOLDFAST_LDFLAGS="$HOLDFAST_LDFLAGS -no-pie"
   AC_CHECK_DECL([__clang__], [], [HOLDFAST_LDFLAGS="$HOLDFAST_LDFLAGS -static-libasan -static-libubsan"])])
# musl takes the size of a thread's stack from the program; its default is 128 KiB, glibc's 8 MiB.
HOLDFAST_LDFLAGS="$HOLDFAST_LDFLAGS -Wl,--as-needed -Wl,-z,stack-size=8388608"
AC_SUBST([HOLDFAST_CFLAGS])
# A shared library is linked without -pie.
AC_SUBST([HOLDFAST_LIB_LDFLAGS])
AC_SUBST([HOLDFAST_LDFLAGS])

# ---- libraries; each message names the Debian package
PKG_CHECK_MODULES([CJSON], [libcjson >= 1.7.15], [],
  [AC_MSG_ERROR([cJSON 1.7.15 or newer is needed (Debian: libcjson-dev)])])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.87], [],
  [AC_MSG_ERROR([libcurl 7.87 or newer is needed (Debian: libcurl4-openssl-dev)])])
AC_CHECK_HEADER([unistr.h], [],
  [AC_MSG_ERROR([libunistring is needed (Debian: libunistring-dev)])])
AC_CHECK_LIB([unistring], [u8_check], [UNISTRING_LIBS=-lunistring],
  [AC_MSG_ERROR([libunistring is needed (Debian: libunistring-dev)])])
AC_SUBST([UNISTRING_LIBS])
AC_SEARCH_LIBS([pthread_create], [pthread])

AM_COND_IF([SERVER], [
PKG_CHECK_MODULES([EVENT], [libevent >= 2.1.12 libevent_pthreads libevent_openssl], [],
  [AC_MSG_ERROR([libevent 2.1.12 or newer is needed (Debian: libevent-dev)])])
PKG_CHECK_MODULES([XXHASH], [libxxhash >= 0.8.0], [],
  [AC_MSG_ERROR([xxHash 0.8 or newer is needed (Debian: libxxhash-dev)])])
AC_CHECK_LIB([xxhash], [XXH3_64bits_withSeed_dispatch],
  [AC_CHECK_HEADER([xxh_x86dispatch.h], [HOLDFAST_CFLAGS="$HOLDFAST_CFLAGS -DHAVE_XXH_DISPATCH"])])
PKG_CHECK_MODULES([EDIT], [libedit], [],
  [AC_MSG_ERROR([libedit is needed (Debian: libedit-dev)])])
PKG_CHECK_MODULES([MD], [libmd], [],
  [AC_MSG_ERROR([libmd is needed (Debian: libmd-dev)])])
PKG_CHECK_MODULES([OPENSSL], [openssl >= 3.0], [],
  [AC_MSG_ERROR([OpenSSL 3.0 or newer is needed (Debian: libssl-dev)])])
PKG_CHECK_MODULES([GRPC], [libnghttp2 >= 1.52 libprotobuf-c >= 1.4], [],
  [AC_MSG_ERROR([nghttp2 and protobuf-c are needed (Debian: libnghttp2-dev libprotobuf-c-dev)])])
# Since protobuf-c 1.5 there may be only a plugin for protoc.
AC_CHECK_PROGS([PROTOC_C], [protoc-c protoc])
AC_MSG_CHECKING([whether the protobuf compiler generates C])
echo 'syntax = "proto3";' >conftest.proto
AS_IF([test -n "$PROTOC_C" && $PROTOC_C --c_out=. conftest.proto >&AS_MESSAGE_LOG_FD 2>&1],
  [AC_MSG_RESULT([yes])],
  [AC_MSG_RESULT([no])
   AC_MSG_ERROR([protoc-c, or protoc with the plugin protoc-gen-c, is needed (Debian: protobuf-c-compiler)])])
rm -f conftest.proto conftest.pb-c.c conftest.pb-c.h
# Only the tests need Check, so it is `make check` that complains.
PKG_CHECK_MODULES([CHECK], [check >= 0.15], [], [CHECK_LIBS=])

# LMDB and libbsd's tree.h come without pkg-config files.
AC_CHECK_LIB([lmdb], [mdb_env_create], [LMDB_LIBS=-llmdb],
  [AC_MSG_ERROR([LMDB is needed (Debian: liblmdb-dev)])])
AC_SUBST([LMDB_LIBS])
AC_CHECK_HEADER([bsd/sys/tree.h], [],
  [AC_MSG_ERROR([libbsd's tree.h is needed (Debian: libbsd-dev)])])

# evhttp before the fixes of September 2026 (CVE-2026-63379 and seven more) can be abused by any
# client.  Distributions add the fixes without changing the version, so a probe tries them.  A cross
# build cannot run it, and goes by the version, or by a symbol that came with the fixes.
save_CFLAGS=$CFLAGS save_LIBS=$LIBS
CFLAGS="$CFLAGS $EVENT_CFLAGS" LIBS="$LIBS $EVENT_LIBS"
AC_MSG_CHECKING([whether libevent has the security fixes of 2026])
AC_RUN_IFELSE([AC_LANG_SOURCE([[#include "$srcdir/scripts/libevent_probe.c"]])],
  [libevent_fixed=yes], [libevent_fixed=no],
  [AC_LINK_IFELSE([AC_LANG_SOURCE([[
#include <event2/event.h>
#if LIBEVENT_VERSION_NUMBER >= 0x02010d00 && LIBEVENT_VERSION_NUMBER < 0x02020000
int main(void) { return 0; }
#else
int evhttp_check_transfer_encoding_(void);
int main(void) { return evhttp_check_transfer_encoding_(); }
#endif
]])], [libevent_fixed=yes], [libevent_fixed=no])])
AC_MSG_RESULT([$libevent_fixed])
CFLAGS=$save_CFLAGS LIBS=$save_LIBS
AS_CASE([$libevent_fixed:$enable_libevent_check],
  [no:no], [AC_MSG_WARN([this libevent may lack the security fixes of 2026: do not expose this build to untrusted clients])],
  [no:*], [AC_MSG_ERROR([this libevent does not show the security fixes of 2026 (config.log has the details): update it to 2.1.13
(Debian 12: libevent-dev 2.1.12-stable-8+deb12u1 or newer).
If you know that it has them, or all clients are trusted: ./configure --disable-libevent-check,
or for the scripts: export HOLDFAST_CONFIGURE_FLAGS=--disable-libevent-check])])

AC_SEARCH_LIBS([dlsym], [dl])
AC_SEARCH_LIBS([ns_parserr], [resolv])
])
# One list for all: --as-needed drops what a program does not use.
AC_SUBST([LIBRARY_CFLAGS], ["$EVENT_CFLAGS $CJSON_CFLAGS $CURL_CFLAGS $XXHASH_CFLAGS $EDIT_CFLAGS $MD_CFLAGS $OPENSSL_CFLAGS $GRPC_CFLAGS $CHECK_CFLAGS"])
AC_SUBST([LIBRARY_LIBS], ["$LMDB_LIBS $EVENT_LIBS $CJSON_LIBS $CURL_LIBS $XXHASH_LIBS $UNISTRING_LIBS $EDIT_LIBS $MD_LIBS $OPENSSL_LIBS $GRPC_LIBS"])
AC_ARG_WITH([bash-completion-dir],
  [AS_HELP_STRING([--with-bash-completion-dir=DIR], [where the completion file is installed])],
  [bashcompletiondir=$withval], [bashcompletiondir='${datadir}/bash-completion/completions'])
AC_SUBST([bashcompletiondir])

AC_CONFIG_FILES([Makefile src/client/libholdfast.pc])
AC_OUTPUT
