#!/bin/sh
# ignored: git ignores every program and source file that make creates, so that a build in the tree leaves it clean.
cd "${top_srcdir:?}" || exit 1
git rev-parse --git-dir >/dev/null 2>&1 || {
    echo "SKIPPED: this is no git checkout"
    exit 77
}
# shellcheck disable=SC2086 # BUILT_FILES holds many
missed=$(printf '%s\n' $BUILT_FILES | git check-ignore --no-index --verbose --non-matching --stdin | sed -n 's/^::\t//p')
[ -z "$missed" ] || {
    # shellcheck disable=SC2086 # one line for each word
    printf '%s: not in .gitignore\n' $missed
    exit 1
}
