# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# `scripts/check --kubernetes`: the Helm chart on a real kubelet, with the image of the Containerfile.
# Sourced by scripts/check, after conformance.sh.

# Puts helm, CoreDNS and the programs of Kubernetes last on PATH.  They come from conda-forge.  If the
# folder of --conformance has the programs of Kubernetes already, they are not fetched a second time.
provide_kubernetes() {
    local folder=$top/build-kubernetes names
    local shared=${HOLDFAST_CONFORMANCE_CACHE:-$top/build-conformance/cache}/conda/bin
    mapfile -t names < <(rows conda kubernetes | xargs -n 1)
    if [ -x "$shared/kubelet" ]; then
        mapfile -t names < <(printf '%s\n' "${names[@]}" | grep -vE '^kubernetes-(server|client)')
    fi
    mkdir -p "$folder"
    [ "$install" = no ] || fetch_once "$folder/conda" fetch_conda "${names[@]}"
    PATH=$PATH:$folder/conda/bin:$shared
}

# check_kubernetes FOLDER: runs the tests, and prints the results that each reports.  The tests need no
# program but the static one.  They mostly wait, so they run at the same time, each with its own kubelet.
check_kubernetes() {
    local folder=$1 PATH=$PATH test log
    local -A pids
    [ "$(id -u)" = 0 ] || die "--kubernetes needs root, for the kubelet's mounts and cgroups"
    provide_kubernetes
    say "building the static program"
    "$top/scripts/static" ${common_flags[@]+"${common_flags[@]}"} >"$folder/static.log" ||
        die "the build failed; see $folder/static.log"
    say "testing"
    for test in "$top"/tests/kubernetes/test_*.py; do
        log=$folder/$(basename "$test" .py).log
        top_builddir=$top/build-static HOLDFAST=$top/build-static/release/holdfast \
            "$top/tests/run" "$test" >"$log" 2>&1 &
        pids[$log]=$!
    done
    # shellcheck disable=SC2064 # the pids are known now
    trap "kill ${pids[*]} 2>/dev/null; exit 1" INT TERM
    for log in "${!pids[@]}"; do
        if wait "${pids[$log]}"; then
            record_result PASS "$log"
        else
            record_result FAIL "$log"
        fi
        sed -n 's/^RESULT: //p' "$log"
    done
    trap - INT TERM
}
