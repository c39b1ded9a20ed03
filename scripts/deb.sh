# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# `scripts/check --deb`: builds the Debian packages, and runs tests/packages with them.  Sourced by scripts/check.
#
# Each release of Debian has a folder, such as build-deb/debian13.  The tests find three things there: the packages;
# `base`, a Debian without them; and `archive`, a repository of what they may install.  So their machines need no
# network, and a missing dependency shows.  `builder` is a copy of `base` that has the build's dependencies too.

# fetch_base FOLDER CODENAME PACKAGE...
fetch_base() {
    local mirror packages="${*:3}"
    apt_open
    mirror=$(debian_mirror)
    unshare --mount debootstrap --variant=minbase "--include=${packages// /,}" "$2" "$1" "$mirror" >"$1.log" ||
        die "debootstrap failed; see $1.log"
    rm -f "$1"/var/cache/apt/archives/*.deb
}

# fetch_builder FOLDER CODENAME
fetch_builder() {
    cp -a "${1%/*}/base" "$1"
    # debootstrap leaves out Debian's security archive, which has the fixed libevent.
    echo "deb http://deb.debian.org/debian-security $2-security main" >>"$1/etc/apt/sources.list"
    echo 'APT::Install-Recommends "false"; APT::Get::Assume-Yes "true";' >"$1/etc/apt/apt.conf.d/builder"
    echo force-unsafe-io >"$1/etc/dpkg/dpkg.cfg.d/builder"
}

# in_builder FOLDER SCRIPT: runs the script at the top of the sources.  Its output is added to FOLDER/build.log.
in_builder() {
    in_root "$1/builder" LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "DEB_BUILD_OPTIONS=${DEB_BUILD_OPTIONS-}" \
        bash -ec "cd /build/sources; $2" >>"$1/build.log" 2>&1 || die "this failed: $2; see $1/build.log"
}

# build_packages FOLDER NUMBER CODENAME: with the commands of the install guide, from the files that git knows.
# The version ends in +debNUMBER, so the packages of two releases have different names, and the later one is an upgrade.
build_packages() {
    local build=$1/builder/build base=("$3" systemd dbus sudo openssh-server python3 iproute2)
    mkdir -p "$1"
    fetch_once "$1/base" fetch_base "${base[@]}"
    fetch_once "$1/builder" fetch_builder "${base[@]}"
    copy_apt_settings "$1/builder"
    say "building the packages on Debian $2; the output is in $1/build.log"
    rm -rf "$build" "$1"/{*.deb,archive,build.log}
    mkdir -p "$build/sources" "$build/archive"
    (cd "$top" && git ls-files -z | tar -c --null -T -) | tar -x -C "$build/sources"
    sed -i "1s/)/+deb$2)/" "$build/sources/debian/changelog"
    in_builder "$1" 'apt-get update; apt-get dist-upgrade; apt-get install debhelper git; apt-get build-dep .'
    in_builder "$1" 'tests/platforms/follow_install_guide.sh deb'

    cp "$1/base/var/lib/dpkg/status" "$build"
    in_builder "$1" 'apt-get -o Dir::State::status=/build/status -o Dir::Cache::archives=/build/archive --download-only \
        install ../{holdfast,libholdfast0,libholdfast-dev}_*.deb ansible-core curl gcc libc6-dev pkgconf
        cd ../archive; dpkg-scanpackages . >Packages'
    cp -r "$build"/{*.deb,archive} "$1"
}

# run_package_cases FOLDER: runs each case by itself, one for each processor.  Prints its result and its log.
run_package_cases() {
    local file name
    # The playbook's cases take longest, so they begin.
    for file in "$top"/tests/packages/test_{playbook,service,package}.py; do
        while read -r name; do
            [ "$(jobs -rp | wc -l)" -lt "$jobs" ] || wait -n
            if top_builddir=$1 "$top/tests/run" "$file" -k "$name" >"$1/$name.log" 2>&1; then
                echo "PASS $1/$name.log"
            else
                echo "FAIL $1/$name.log"
            fi &
        done < <(sed -n 's/^    def \(test_\w*\).*/\1/p' "$file")
    done
    wait
}

check_deb() {
    local result log ended=0 total
    [ "$(id -u)" = 0 ] || die "--deb needs root, to boot its machines"
    build_packages "$1/debian13" 13 trixie
    in_builder "$1/debian13" 'apt-get install lintian; lintian --fail-on error,warning ../*.changes'
    # The other variants run the modules' tests on Debian 12.
    DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS-} nocheck" build_packages "$1/debian12" 12 bookworm
    apt_close
    total=$(cat "$top"/tests/packages/test_*.py | grep -c '^    def test_')
    say "running $total tests, $jobs at a time"
    while read -r result log; do
        printf '[%2d/%d] %s: %s\n' $((++ended)) "$total" "$result" "$(basename "$log" .log)"
        record_result "$result" "$log"
    done < <(run_package_cases "$1")
    [ "$ended" = "$total" ] || record_failure "only $ended of $total tests of the packages ran"
}
