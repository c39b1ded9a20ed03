# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Provides the programs and sources for tests/conformance; sourced by scripts/check and scripts/bench.
#
# Debian's stable release lacks them, so they come from Debian unstable and from conda-forge, as
# listed in scripts/packages.  Nothing is installed: all of it is unpacked in one folder, about 7 GB
# with Go's build cache, and fetched again only if its list changes.

# Like apt_open, but apt then knows only Debian unstable, from the mirror that this machine uses.
# TYPE is deb for programs, or deb-src for sources.
apt_open_unstable() {
    local type=$1 mirror
    apt_open
    mirror=$(debian_mirror)
    echo "$type [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror unstable main" \
        >"$apt/unstable.list"
    cat >>"$apt/apt.conf" <<END
Dir::Etc::SourceList "$apt/unstable.list";
Dir::Etc::SourceParts "-";
Dir::State::status "/dev/null";
END
    apt_must update
}

# The packages, and the Go libraries and the Go compiler that they depend on.
fetch_unstable() {
    local folder=$1 libraries file
    shift
    apt_open_unstable deb
    apt_must --simulate install "$@"
    mapfile -t libraries < <(awk '$1 == "Inst" && $2 ~ /^golang-(.*-dev|[0-9.]+-(go|src))$/ { print $2 }' "$apt/log")
    (cd "$apt/archives" && apt_must download "$@" "${libraries[@]}")
    for file in "$apt"/archives/*.deb; do
        dpkg-deb --extract "$file" "$folder"
    done
    apt_close
}

# The upstream sources of one source package, without Debian's patches.
fetch_unstable_source() {
    local folder=$1 package=$2
    apt_open_unstable deb-src
    (cd "$apt/archives" && apt_must --download-only source "$package")
    mkdir -p "$folder"
    tar -x -f "$apt/archives/$package"_*.orig.tar.* -C "$folder" --strip-components=1
    apt_close
}

fetch_conda() {
    command -v micromamba >/dev/null || die "this needs micromamba on PATH, to fetch programs from conda-forge"
    micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$@"
}

# Afterwards the programs are first on PATH, and HOLDFAST_CONFORMANCE_CACHE names their folder.
provide_conformance() {
    local cache=${HOLDFAST_CONFORMANCE_CACHE:-$top/build-conformance/cache} names
    mkdir -p "$cache"
    cache=$(cd "$cache" && pwd)
    if [ "$install" = yes ]; then
        mapfile -t names < <(rows conda conformance | xargs -n 1)
        fetch_once "$cache/conda" fetch_conda "${names[@]}"
        mapfile -t names < <(rows unstable conformance | xargs -n 1)
        fetch_once "$cache/unstable" fetch_unstable "${names[@]}"
    fi
    export HOLDFAST_CONFORMANCE_CACHE=$cache PATH=$cache/unstable/usr/bin:$cache/conda/bin:$PATH
}

# One test at a time, then the results that each reports.
check_conformance() {
    local folder=$top/$shared_build PATH=$PATH
    configure_shared_build
    provide_conformance
    rm -f "$folder"/tests/conformance/*.log
    tests_at_once=1 may_lack_programs=no run_suite "$folder" CONFORMANCE_RUN
    cat "$folder"/tests/conformance/*.log 2>/dev/null | sed -n 's/^RESULT: //p'
}
