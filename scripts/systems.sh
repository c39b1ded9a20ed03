# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# The parts of scripts/check --systems; sourced by scripts/check.

# in_root ROOT COMMAND...: as root, and with mounts that end with the command.
in_root() {
    local root=$1
    shift
    # shellcheck disable=SC2016 # the inner shell expands them
    as_root unshare --mount sh -ec '
        mount --bind "$0" "$0" # tests that make namespaces need a mount point as their root
        for folder in proc sys dev; do mount --rbind /$folder "$0/$folder"; done
        cp /etc/hosts /etc/resolv.conf "$0/etc"
        exec chroot "$0" env -i HOME=/root PATH=/usr/sbin:/usr/bin "$@"' "$root" "$@" </dev/null
}

# copy_apt_settings ROOT: the same mirror needs the same settings.
copy_apt_settings() {
    apt-config dump Acquire::http::Proxy Acquire::Check-Valid-Until | as_root tee "$1/etc/apt/apt.conf.d/mirror" >/dev/null
}

# check_unstable FOLDER: scripts/check in a Debian unstable, which is kept and updated.
check_unstable() {
    local folder=$1 root=$1/root mirror variables results
    mkdir -p "$folder"
    if [ ! -f "$folder/complete" ]; then
        apt_open
        mirror=$(debian_mirror)
        apt_close
        say "unpacking Debian unstable in $root"
        as_root rm -rf --one-file-system "$root"
        as_root unshare --mount debootstrap --variant=minbase unstable "$root" "$mirror" >"$folder/debootstrap.log" ||
            die "debootstrap failed; see $folder/debootstrap.log"
        touch "$folder/complete"
    fi
    if [ "$install" = yes ]; then
        copy_apt_settings "$root"
        in_root "$root" DEBIAN_FRONTEND=noninteractive sh -c 'apt-get update && apt-get -y dist-upgrade' \
            >"$folder/upgrade.log" 2>&1 || die "the update of Debian unstable failed; see $folder/upgrade.log"
    fi
    # By content, and with new times, so that make rebuilds what has changed.
    # rsync does not understand the exceptions in .gitignore.
    sed -n 's/^!//p' "$top/.gitignore" |
        as_root rsync --recursive --links --perms --checksum --delete --exclude=.git --include-from=- \
            --filter=':- .gitignore' "$top/" "$root/root/holdfast"
    mapfile -t variables < <(env | grep -E '^(HOLDFAST_(SEED|CONFIGURE_FLAGS)|OMP_NUM_THREADS)=') # nproc obeys the last)
    in_root "$root" "${variables[@]}" MAKEFLAGS=-k /root/holdfast/scripts/check -- \
        "TESTS=\$(LIBRARIES_RUN)" "${make_arguments[@]}" | tee "$folder/check.log" |
        sed -u 's/^/unstable: /'
    results=$(tail -n 1 "$folder/check.log")
    if [[ $results =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]]; then
        passed=$((passed + BASH_REMATCH[1])) failed=$((failed + BASH_REMATCH[2]))
    else
        record_failure "no tests ran in Debian unstable; see $folder/check.log"
    fi
}

# link_libraries FOLDER PACKAGE...: the packages' headers and shared libraries, without those of glibc.
link_libraries() {
    local folder=$1 file name triplet
    shift
    triplet=$(gcc -print-multiarch)
    rm -rf "${folder:?}"/{include,lib}
    while read -r file; do
        name=${file#/usr/} name=${name/\/$triplet/}
        mkdir -p "$folder/${name%/*}"
        ln -s "$file" "$folder/$name"
    done < <(dpkg-query --listfiles "$@" | grep -E '^/usr/(include/.*\.h|lib/.*\.so)$')
}

# build_with_musl NAME CONFIGURE-ARGUMENTS...: compiles and links.  The result cannot run, because
# Debian's libraries are built for glibc.
build_with_musl() {
    local name=$1
    shift
    need_gcc "Debian's wrapper for musl"
    # False alarms: two without optimization, and two where musl's prototypes have int and glibc's unsigned.
    local quiet="-Wno-restrict -Wno-maybe-uninitialized -Wno-overflow -Wno-sign-conversion"
    # Before 1.2.5, musl has a declaration there that conflicts with libgen.h in C23.
    sed '/basename();/d' "/usr/include/$(uname -m)-linux-musl/string.h" >"$top/$name/include/string.h"
    export REALGCC=${HOLDFAST_GCC:-gcc} # musl-gcc would run the gcc that Debian has built musl with
    CC=musl-gcc configure_in "$name" --enable-developer --disable-hardening CFLAGS="-O0 $quiet" \
        CPPFLAGS="-isystem include -isystem include/cjson" LDFLAGS="-Llib -Wl,--allow-shlib-undefined" \
        {CJSON,CURL,EDIT,EVENT,GRPC,MD,OPENSSL,XXHASH,CHECK}_CFLAGS=" " "$@"
    build_in "$top/$name" -k
    passed=$((passed + 1))
}

check_musl() {
    local names
    mapfile -t names < <(rows install build | grep -oE 'lib[a-z0-9-]+-dev' | grep -vx libc6-dev)
    link_libraries "$1" linux-libc-dev "${names[@]}"
    build_with_musl build-musl --disable-libevent-check
}

# libholdfast alone: no header of Linux, LMDB or libevent is in sight.
check_library() {
    link_libraries "$1" libcjson-dev libcurl4-openssl-dev libunistring-dev
    POSIX_ONLY="-U_GNU_SOURCE -D_POSIX_C_SOURCE=200809L" build_with_musl build-library --disable-server
}

# check_static FOLDER: the tests' own programs come from the shared build.
check_static() {
    local folder=$1 PATH=$1/compose/bin:$PATH
    [ "$(id -u)" = 0 ] || die "the tests of the static program need root, to give it an empty root directory"
    mkdir -p "$folder"
    [ "$install" = no ] || fetch_once "$folder/compose" fetch_conda "$(rows conda image)"
    (cd "$top" && tests/platforms/follow_install_guide.sh static "${common_flags[@]}")
    configure_shared_build
    # The program has just been linked anew, perhaps with updated libraries, so no earlier pass counts.
    kept_logs='' HOLDFAST_STATIC=$folder/release/holdfast HOLDFAST=$top/tests/platforms/holdfast \
        run_suite "$top/$shared_build" STATIC_RUN
}
