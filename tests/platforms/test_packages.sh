#!/usr/bin/env bash
# Builds the Debian packages and uses them in a fresh Debian: install, run, upgrade, remove, purge.
#
# tests/platforms/test_packages.sh FOLDER    FOLDER keeps the packages; needs root, five minutes and 3 GB
set -eu
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
folder=$(mkdir -p "$1" && cd "$1" && pwd)
version=$(sed -n 's/^AC_INIT(\[holdfast\], \[\([0-9.]*\)\].*/\1/p' "$top/configure.ac")
root=$folder/root

fail() {
    echo "test_packages: $*" >&2
    exit 1
}

build() {
    rm -rf "$folder/holdfast-$version"
    mkdir -p "$folder/holdfast-$version"
    (cd "$top" && git ls-files -z | tar -c --null -T -) | tar -x -C "$folder/holdfast-$version"
    (cd "$folder/holdfast-$version" && "$top/tests/platforms/follow_install_guide.sh" deb) >"$folder/build.log" 2>&1 ||
        fail "the commands of the install guide failed, see $folder/build.log"
}

check_packages() {
    lintian --fail-on error,warning "$folder"/*.changes || fail "lintian complains"
    ! dpkg-deb --contents "$folder"/holdfast-doc_*.deb | grep '\.md\.gz$' || fail "links cannot reach compressed pages"
    local unit
    for unit in "$top"/debian/holdfast.service "$top/debian/holdfast@.service" "$top"/debian/holdfast.*.service; do
        systemd-analyze security --offline=true --threshold=20 "$unit" >"$folder/security.log" ||
            fail "$(tail -n 1 "$folder/security.log")"
    done
}

# In a network of its own, where the ports are free.
inside() {
    chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"
}

install_packages() {
    cp "$folder"/holdfast_*.deb "$folder"/libholdfast0_*.deb "$root/tmp/"
    inside sh -c 'apt-get -q -y install --no-install-recommends --reinstall /tmp/*.deb' >"$folder/install.log" 2>&1 ||
        fail "the packages cannot be installed, see $folder/install.log"
}

# The machine that has built the packages would hide a missing dependency.
compile_the_example() {
    cp "$folder"/libholdfast-dev_*.deb "$root/srv/"
    cp "$top/examples/holdfast-example.c" "$root/srv/"
    inside sh -e >"$folder/install.log" 2>&1 <<'END' || fail "the example does not compile, see $folder/install.log"
apt-get -q -y install --no-install-recommends /srv/libholdfast-dev_*.deb gcc libc6-dev pkgconf </dev/null
flags=$(pkg-config --cflags --libs libholdfast)
cc /srv/holdfast-example.c $flags -o /srv/example
END
}

# serve USER DIR COMMAND...: runs a node in a network of its own; systemd does not run here.
serve() {
    local user=$1 dir=$2 tries=100
    shift 2
    inside install -d -o "$user" -m 0700 "$dir"
    unshare --net -- sh -c 'ip link set lo up; exec "$@"' sh \
        chroot --userspec="$user" "$root" /usr/bin/env -i PATH=/usr/bin "$@" 2>"$folder/node.log" &
    node=$!
    while [ $((tries -= 1)) -gt 0 ]; do
        nsenter --net="/proc/$node/ns/net" chroot "$root" /usr/bin/holdfast status >"$folder/status" 2>&1 && return
        sleep 0.1
    done
    fail "the node does not answer: $(cat "$folder/status" "$folder/node.log")"
}

service() {
    local command
    command=$(sed -n 's/^ExecStart=//p' "$root/lib/systemd/system/holdfast.service")
    # shellcheck disable=SC2086 # the words of a command line
    serve holdfast /var/lib/holdfast $command
}

# retry WHAT COMMAND...
retry() {
    local what=$1 deadline=$((SECONDS + 120))
    shift
    until "$@" >"$folder/status" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || fail "$what: $(cat "$folder/status")"
        sleep 0.5
    done
}

booted() {
    local init
    init=$(pgrep -P "$node" -x systemd) &&
        nsenter -a -t "$init" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# follow PAGE HEADING...: runs the commands under these headings in the booted machine, which has no sudo.
follow() {
    local page=$1 heading
    shift
    for heading; do
        PYTHONPATH=$top/tests python3 -B -c 'import sys, support.guides as g; print(*g.blocks(*sys.argv[1:]), sep="")' \
            "$page" "$heading" | sed 's/^sudo //' >"$root/srv/commands"
        booted sh -ex -c 'cd /root && . /srv/commands' >"$folder/systemd.log" 2>&1 </dev/null ||
            fail "$page, $heading: $(tail "$folder/systemd.log")"
    done
}

# The service becomes the guide's first machine.  The other two nodes run next to it, on addresses of their own.
follow_the_service_guide() {
    local n client=(--endpoints=https://10.0.0.1 --cacert=/root/ca.crt --token-file=/root/root.token)
    booted systemctl start holdfast@b
    follow "docs/operations/service.md" "Look at the installed service"
    booted systemctl stop holdfast@b
    follow "docs/operations/production-cluster.md" "Create the secrets" "Write the configuration"
    for n in 1 2 3; do
        nsenter -n -t "$(pgrep -P "$node" -x systemd)" ip address add "10.0.0.$n" dev lo
    done
    follow "docs/operations/service.md" "Join the machines into a cluster"
    for n in 2 3; do
        booted systemd-run -q --working-directory=/root holdfast server --config=secure.conf "--id=node$n" \
            "--raft-addr=10.0.0.$n:9001" "--http-addr=10.0.0.$n:8001"
    done
    retry "the guide's cluster does not serve" booted holdfast put greeting again "${client[@]}"
    booted sh -c 'rm -r /var/lib/holdfast-follow/*'
    follow "docs/operations/service.md" "Restart a node" "Start the nodes after an outage of all machines" "Schedule backups"
    retry "the continuous backup does not run" booted sh -c \
        'holdfast export --backup=/var/lib/holdfast-follow | grep again'
}

# The fresh Debian with its own systemd and no network.
under_systemd() {
    local nspawn=(systemd-nspawn -q -D "$root" --private-network --register=no --keep-unit)
    if ! "${nspawn[@]}" true </dev/null 2>"$folder/status"; then
        echo "SKIPPED: systemd cannot boot here: $(tail -n 1 "$folder/status")"
        return
    fi
    rm -r "$root/var/lib/holdfast"
    cp "$folder"/holdfast_*.deb "$root/srv/holdfast.deb"
    "${nspawn[@]}" --boot </dev/null >"$folder/node.log" 2>&1 &
    node=$!
    retry "systemd does not boot" booted systemctl is-active multi-user.target
    booted apt-get -q -y install /srv/holdfast.deb >"$folder/install.log" 2>&1
    retry "the installed service does not serve" booted holdfast put greeting hello
    booted sh -ex >"$folder/systemd.log" 2>&1 <<'END' || fail "$(tail "$folder/systemd.log")"
holdfast status
curl -fsS localhost:8001/ui | grep '<title>Holdfast'
pid=$(systemctl show -P MainPID holdfast)
grep 'Seccomp:.2' "/proc/$pid/status"
[ "$(stat -c %U "/proc/$pid")" = holdfast ]
systemctl reload holdfast
[ "$(systemctl is-enabled holdfast-backup.timer)" = disabled ]
systemctl enable --now holdfast-backup.timer
[ -n "$(systemctl show -P NextElapseUSecRealtime holdfast-backup.timer)" ]
mkdir /run/systemd/system/holdfast-backup.timer.d
printf '[Timer]\nOnActiveSec=1s\nAccuracySec=1s\nRandomizedDelaySec=0\n' >/run/systemd/system/holdfast-backup.timer.d/now.conf
systemctl daemon-reload
systemctl restart holdfast-backup.timer
timeout 120 sh -c 'until [ -n "$(systemctl show -P ExecMainExitTimestamp holdfast-backup)" ]; do sleep 0.5; done'
[ "$(systemctl show -P Result holdfast-backup)" = success ]
(cd /var/lib/holdfast-backup && sha256sum -c holdfast-*.sha256)
rm -r /run/systemd/system/holdfast-backup.timer.d
systemctl daemon-reload
[ "$(systemctl is-enabled holdfast-follow)" = disabled ]
systemctl enable --now holdfast-follow
timeout 120 sh -c 'until holdfast doctor --backup=/var/lib/holdfast-follow | grep -q "^ok *newest"; do sleep 0.5; done'
follower=$(systemctl show -P MainPID holdfast-follow)
printf 'id = b\nhttp-addr = localhost:8002\nraft-addr = localhost:9002\n' >/etc/holdfast/b.conf
echo 'join = localhost:9001' >>/etc/holdfast/b.conf
timeout 120 systemctl start holdfast@b
[ "$(curl -fsS --retry 9 'localhost:8002/kv/greeting?raw')" = hello ]
apt-get -q -y install --reinstall /srv/holdfast.deb </dev/null
[ "$(systemctl show -P MainPID holdfast)" != "$pid" ]
[ "$(holdfast get greeting --timeout=60s)" = hello ]
systemctl is-active holdfast-backup.timer
systemctl is-active holdfast-follow
[ "$(systemctl show -P MainPID holdfast-follow)" != "$follower" ]
systemctl stop holdfast@b
# One of two voters cannot serve.  Its start waits, but holds up neither the boot, a backup nor the other member.
if timeout 10 systemctl restart holdfast; then exit 1; fi
[ "$(systemctl show -P StatusText holdfast)" = "this node knows no leader" ]
if systemctl show -P After multi-user.target | grep -w holdfast.service; then exit 1; fi
timeout 120 systemctl restart holdfast-follow
if systemctl show -P After holdfast-backup | grep -w holdfast.service; then exit 1; fi
timeout 120 systemctl start holdfast@b
timeout 120 systemctl start holdfast
timeout 120 sh -c 'until journalctl "_PID=$(systemctl show -P MainPID holdfast-follow)" | grep -q following; do sleep 0.5; done'
systemctl disable --now holdfast-follow
[ "$(systemctl show -P Result holdfast-follow)" = success ]
systemctl stop holdfast@b
END
    follow_the_service_guide
    booted sh -ex >"$folder/systemd.log" 2>&1 <<'END' || fail "$(tail "$folder/systemd.log")"
printf 'id = c\nhttp-addr = localhost:8003\nraft-addr = localhost:9003\n' >/etc/holdfast/c.conf
systemctl start holdfast@c holdfast-backup.timer
apt-get -q -y remove holdfast </dev/null
if systemctl list-units --state=active,activating 'holdfast*' | grep holdfast; then exit 1; fi
apt-get -q -y install /srv/holdfast.deb </dev/null
systemctl is-active holdfast-backup.timer
systemctl is-active holdfast-follow
END
    stop
}

client() {
    nsenter --net="/proc/$node/ns/net" chroot "$root" /usr/bin/holdfast "$@"
}

stop() {
    kill "$node"
    wait "$node" || fail "the node ended with status $?: $(tail -n 3 "$folder/node.log")"
    node=
}

clean_up() {
    set +e
    [ -z "$node" ] || kill "$node"
    umount "$root/proc" 2>/dev/null
}

node=
trap clean_up EXIT
build
check_packages
mirror=$(awk '/^deb /{for (i = 2; i <= NF; i++) if ($i ~ /^http/) {print $i; exit}} /^URIs:/{print $2; exit}' \
    /etc/apt/sources.list /etc/apt/sources.list.d/* 2>/dev/null || true)
[ -x "$folder/base/usr/bin/curl" ] || debootstrap --variant=minbase --include=systemd,dbus,curl \
    bookworm "$folder/base" ${mirror:+"$mirror"} >"$folder/debootstrap.log"
rm -rf --one-file-system "$root"
cp -a "$folder/base" "$root"
# The fixed libevent comes from the security archive: use what this machine uses.
rm -f "$root/etc/apt/sources.list"
cp -r /etc/apt/sources.list* /etc/apt/apt.conf.d "$root/etc/apt/"
echo "127.0.0.1 localhost" >"$root/etc/hosts"
mount -t proc proc "$root/proc"
inside apt-get -q -y update >"$folder/install.log" 2>&1 || fail "apt-get update failed, see $folder/install.log"

install_packages
service
client put greeting hello >/dev/null
stop
install_packages # an upgrade keeps the data and a configuration that was edited
echo "# edited" >>"$root/etc/holdfast/holdfast.conf"
install_packages
grep -qx '# edited' "$root/etc/holdfast/holdfast.conf" || fail "an upgrade replaced the configuration"
service
[ "$(client get greeting)" = hello ] || fail "an upgrade lost the data"
stop
compile_the_example
inside apt-get -q -y purge holdfast >"$folder/purge.log" 2>&1 || fail "purge failed, see $folder/purge.log"
[ ! -e "$root/etc/holdfast" ] || fail "purge left /etc/holdfast"
[ -d "$root/var/lib/holdfast/node1" ] || fail "purge removed the data, which only the operator may do"
umount "$root/proc"
under_systemd
echo "test_packages: built, installed, served, upgraded and purged"
