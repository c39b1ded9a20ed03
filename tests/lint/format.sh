#!/bin/sh
# format: the C files of the product and the tests are formatted by clang-format.  With --fix, formats them.
#
# Releases format differently, so one is required.  Macros keep their manual layout; that option is
# not in .clang-format, because older releases, as in editors, would reject the file.
program=clang-format-22
style='{BasedOnStyle: InheritParentConfig, SkipMacroDefinitionBody: true}'

cd "${top_srcdir:-$(dirname "$0")/../..}" || exit 1
command -v $program >/dev/null || {
    echo "SKIPPED: $program is not installed"
    exit 77
}
mode=--dry-run
[ "${1-}" != --fix ] || mode=-i
find src include examples tests \( -name planted -o -name npm \) -prune -o \
    -name '*.[ch]' ! -name '*.pb-c.[ch]' ! -name console_files.c \
    ! -name console_gzipped_files.c ! -name playground_files.c \
    -exec $program --style="$style" --Werror --ferror-limit=1 $mode {} + || {
    echo "format: run tests/lint/format.sh --fix"
    exit 1
}
echo "format: all well"
