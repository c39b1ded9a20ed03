# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# `scripts/check --deb`: builds the Debian packages, and runs tests/packages with them.  Sourced by scripts/check.
#
# The tests find three things in the variant's folder: the packages; `base`, a Debian without them; and `archive`, a
# repository of what they may install.  So their machines need no network, and a missing dependency shows.

# build_packages FOLDER: with the commands of the install guide, from the files that git knows.
build_packages() {
    local sources=$1/sources
    say "building the packages; the output is in $1/build.log"
    rm -rf "$sources" "$1"/*.{deb,changes,buildinfo}
    mkdir "$sources"
    (cd "$top" && git ls-files -z | tar -c --null -T -) | tar -x -C "$sources"
    (cd "$sources" && "$top/tests/platforms/follow_install_guide.sh" deb) >"$1/build.log" 2>&1 ||
        die "the commands of the install guide failed; see $1/build.log"
    lintian --fail-on error,warning "$1"/*.changes || die "lintian complains"
}

# fetch_base FOLDER PACKAGE...
fetch_base() {
    local IFS=, mirror
    mirror=$(debian_mirror)
    unshare --mount debootstrap --variant=minbase "--include=${*:2}" bookworm "$1" "$mirror" >"$1.log" ||
        die "debootstrap failed; see $1.log"
}

# provide_machines FOLDER
provide_machines() {
    apt_open
    fetch_once "$1/base" fetch_base systemd dbus sudo openssh-server python3 iproute2
    say "fetching what the machines will install"
    apt_must -o "Dir::State::status=$1/base/var/lib/dpkg/status" --download-only install \
        "$1"/{holdfast,libholdfast0,libholdfast-dev}_*.deb ansible-core python3-apt curl gcc libc6-dev pkgconf
    rm -rf "$1/archive"
    mkdir "$1/archive"
    mv "$apt"/archives/*.deb "$1/archive"
    (cd "$1/archive" && dpkg-scanpackages . >Packages 2>/dev/null)
    apt_close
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
    mkdir -p "$1"
    build_packages "$1"
    provide_machines "$1"
    total=$(cat "$top"/tests/packages/test_*.py | grep -c '^    def test_')
    say "running $total tests, $jobs at a time"
    while read -r result log; do
        printf '[%2d/%d] %s: %s\n' $((++ended)) "$total" "$result" "$(basename "$log" .log)"
        record_result "$result" "$log"
    done < <(run_package_cases "$1")
    [ "$ended" = "$total" ] || record_failure "only $ended of $total tests of the packages ran"
}
