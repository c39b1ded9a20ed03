# shellcheck shell=bash disable=SC2034
# What the scripts share; sourced by bash, after `set -eu`.
#
# Knows how to get from a bare Debian machine and a checkout to a configured build directory.

top=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
jobs=$(nproc 2>/dev/null || echo 2)

# The flags of every script are removed from its arguments here.
common_usage='Missing Debian packages are listed first, and installed if you agree; no service is enabled. Without a
terminal nothing is asked: root goes ahead, and other users need --yes.
  --yes         do not ask
  --no-install  install nothing: the dependencies are provided in another way
HOLDFAST_CONFIGURE_FLAGS holds more flags for ./configure.'
agreed=no install=yes arguments=() common_flags=()
for argument in "$@"; do
    case $argument in
    --yes) agreed=yes common_flags+=("$argument") ;;
    --no-install) install=no common_flags+=("$argument") ;;
    *) arguments+=("$argument") ;;
    esac
done
set -- ${arguments[@]+"${arguments[@]}"}

say() {
    printf '== %s\n' "$*"
}

die() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit 1
}

# A shallow clone or an archive lacks the old commits.
has_commit() {
    git -C "$top" cat-file -e "$1^{commit}" 2>/dev/null
}

# confirm ACTION: returns only if the user agrees.  Root without a terminal is a container or a
# build machine, where no user could answer.
confirm() {
    local answer
    [ "$agreed" = no ] || return 0
    if [ -t 0 ]; then
        read -r -p "May this script $1? [y/N] " answer || answer=no
        [[ $answer == [yY]* ]] || die "stopped; see ${0##*/} --help for the alternatives"
    elif [ "$(id -u)" != 0 ]; then
        die "there is no terminal to ask on. To $1, run this again with --yes"
    fi
}

# Runs a command as root.
as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        echo "this needs root: run it as root, or install sudo" >&2
        return 1
    fi
}

clang='clang-22'

# Prints the compiler to use.  Debian 12 and 13 lack GCC 16, so their Clang takes its place.
compiler() {
    local gcc=${HOLDFAST_GCC:-gcc} version
    version=$("$gcc" -dumpversion 2>/dev/null) || version=0
    if [ "${version%%.*}" -ge 16 ]; then echo "$gcc"; else echo "$clang"; fi
}

# need_gcc PURPOSE: for what Clang cannot stand in.
need_gcc() {
    [ "$(compiler)" != "$clang" ] || die "$1 needs GCC 16 or newer; if you have one, set HOLDFAST_GCC to its path"
}

# shellcheck source=scripts/packages.sh
. "$top/scripts/packages.sh"

# configure_in NAME ARGUMENTS...: makes ./configure if need be and runs it in the folder NAME at the
# top of the tree, unless the same was done there before.
configure_in() {
    local name=$1 folder=$top/$1 more
    shift
    read -r -a more <<<"${HOLDFAST_CONFIGURE_FLAGS-}"
    set -- "$@" ${more[@]+"${more[@]}"}
    if [ -f "$top/config.status" ]; then
        say "the source folder holds a build of its own, whose objects make would use in $name"
        confirm "remove that build with \`make distclean\`"
        make -C "$top" -s distclean >/dev/null || die "make distclean failed"
    fi
    if [ ! -x "$top/configure" ] || [ "$top/configure.ac" -nt "$top/configure" ] ||
        [ "$top/Makefile.am" -nt "$top/Makefile.in" ]; then
        say "generating ./configure"
        local words
        words=$("$top/autogen.sh" 2>&1) || die "autogen.sh failed: $words"
    fi
    mkdir -p "$folder"
    # scripts/demo does not install libcheck.  When scripts/check has added it, configure must run again.
    local stamp="$folder/configured-with" asked
    asked="${CC:-cc} $* libcheck=$(pkg-config --modversion check 2>/dev/null || true)"
    if [ ! -f "$stamp" ] || [ "$(cat "$stamp")" != "$asked" ] ||
        [ "$top/configure" -nt "$folder/config.status" ]; then
        say "configuring in $name"
        # By a relative path: make cannot handle a space in the path of the sources.
        (cd "$folder" && ../configure --quiet --enable-silent-rules "$@") || return 1
        printf '%s\n' "$asked" >"$stamp"
    fi
}

# is_configured_by_hand NAME: whether that folder holds a build that configure_in has not made.
is_configured_by_hand() {
    [ -f "$top/$1/Makefile" ] && [ ! -f "$top/$1/configured-with" ]
}

# scripts/demo and scripts/check share one build, so the program is compiled only once.  They never
# reconfigure a build that the user has made.
shared_build=build
! is_configured_by_hand build || shared_build=build-gcc

# -g1 is enough for stack traces with line numbers, and compiles a fifth faster than -g.
configure_shared_build() {
    CC=$(compiler) configure_in "$shared_build" --enable-developer CFLAGS="-O2 -g1"
}
