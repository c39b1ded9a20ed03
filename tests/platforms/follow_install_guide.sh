#!/usr/bin/env bash
# Runs one of the three build sections of docs/operations/install.md from the page's text, in the current folder, which must
# be the top of a source tree.  Nothing is installed on this machine: see `sudo` below.
#
#     follow_install_guide.sh deb
#     follow_install_guide.sh static [FLAG-OF-scripts/static...]
#     follow_install_guide.sh make [FLAG-OF-configure...]
set -eu
tests=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck disable=SC2034 # the commands of the guide use the flags
way=${1-} flags=("${@:2}")

# This folder stands for the root directory of the reader's machine.
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"

fail() {
    echo "follow_install_guide: $*" >&2
    exit 1
}

# Takes the place of sudo in the page's commands.  Files go below $root.  apt only simulates, which still fails for an unknown
# package or a missing file; tests/packages really installs the packages, in a fresh Debian.
sudo() {
    case $1 in
    apt) apt --simulate "${@:2}" ;;
    install) "${@/#\//$root/}" ;;
    make) "$@" DESTDIR="$root" ;;
    *) fail "cannot keep \"sudo $*\" from changing this machine: add it to the function sudo in this script" ;;
    esac
}

# follow PAGE HEADING [PROGRAM]: runs the commands under the heading, and gives our flags to PROGRAM.  Each line runs by
# itself, because `set -e` would ignore a failure in the middle of a line such as `a && b`.
follow() {
    local text lines line
    text=$(PYTHONPATH=$tests python3 -B -c 'import sys, support.guides as g; print(*g.blocks(*sys.argv[1:]), sep="")' "$1" "$2")
    [ -n "$text" ] || fail "$1 has no commands under \"$2\""
    mapfile -t lines <<<"$text"
    for line in "${lines[@]}"; do
        echo "\$ $line"
        # shellcheck disable=SC2124 # the array is expanded later, when the line runs
        [ $# -lt 3 ] || line=${line/"$3"/"$3 \"\${flags[@]}\""}
        eval "$line" || fail "$1, \"$2\": this command failed: $line"
    done
}

# The files that `git status` would show if none were tracked.  The tree may be no checkout, and the machine may lack git.
unignored_files() {
    command -v git >/dev/null || return 0
    git init --quiet --bare "$root/git"
    git --git-dir="$root/git" -C "$sources" --work-tree=. ls-files --others --exclude-from="$tests/../.gitignore"
}

sources=$PWD
unignored_files >"$root/before"
case $way in
deb)
    follow "docs/operations/install.md" "Build a Debian package"
    ;;
static)
    follow "docs/operations/install.md" "Build a static program" scripts/static
    "$root/usr/local/bin/holdfast" version
    ;;
make)
    follow "docs/operations/install.md" "Build with make" ./configure
    "$root/usr/local/bin/holdfast" version
    # The page promises these files too.
    cd "$root/usr/local"
    ls lib/libholdfast.so share/man/man1/holdfast.1 share/bash-completion/completions/holdfast
    ;;
*) fail "the first argument must be deb, static or make" ;;
esac
unignored_files | diff "$root/before" - || fail "the build has left these files, which are not in .gitignore"
