# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# `scripts/check --chart`: what the Helm chart renders.
# `scripts/check --kubernetes`: the chart on a real kubelet, with the image of the Containerfile.
# Sourced by scripts/check, after conformance.sh.

# provide_helm MAJOR-VERSION: unpacks it in build-kubernetes/helmMAJOR-VERSION.
provide_helm() {
    mkdir -p "$top/build-kubernetes"
    [ "$install" = no ] || fetch_once "$top/build-kubernetes/helm$1" fetch_conda "$(rows conda "helm$1")"
}

check_chart() {
    local PATH=$top/build-kubernetes/helm4/bin:$PATH
    provide_helm 4
    configure_shared_build
    run_suite "$top/$shared_build" CHART_RUN
}

# Puts CoreDNS, rclone and the programs of Kubernetes last on PATH.  They come from conda-forge.  If the
# folder of --conformance has the programs of Kubernetes already, they are not fetched a second time.
provide_kubernetes() {
    local folder=$top/build-kubernetes names
    local shared=${HOLDFAST_CONFORMANCE_CACHE:-$top/build-conformance/cache}/conda/bin
    mapfile -t names < <(rows conda kubernetes | xargs -n 1)
    if [ -x "$shared/kubelet" ]; then
        mapfile -t names < <(printf '%s\n' "${names[@]}" | grep -vE '^kubernetes-(server|client)')
    fi
    provide_helm 3
    provide_helm 4
    export HOLDFAST_HELM3=$folder/helm3/bin
    [ "$install" = no ] || fetch_once "$folder/conda" fetch_conda "${names[@]}"
    PATH=$folder/helm4/bin:$PATH:$folder/conda/bin:$shared
}

# check_kubernetes FOLDER: runs the tests, and prints the results that each reports.  The tests need no
# program but the static one.  They mostly wait, so three run at the same time, each with its own kubelet.
check_kubernetes() {
    local folder=$1 PATH=$PATH test log
    local -A pids
    [ "$(id -u)" = 0 ] || die "--kubernetes needs root, for the kubelet's mounts and cgroups"
    provide_kubernetes
    say "building the static program"
    "$top/scripts/static" ${common_flags[@]+"${common_flags[@]}"} >"$folder/static.log" ||
        die "the build failed; see $folder/static.log"
    say "testing"
    trap 'kill $(jobs -p) 2>/dev/null; exit 1' INT TERM
    for test in "$top"/tests/kubernetes/test_*.py; do
        # No polling: bash forgets the status of an ended test once another of its children gets the same pid.
        [ "$(jobs -rp | wc -l)" -lt 3 ] || wait -n || true
        log=$folder/$(basename "$test" .py).log
        top_builddir=$top/build-static HOLDFAST=$top/build-static/release/holdfast \
            "$top/tests/run" "$test" >"$log" 2>&1 &
        pids[$log]=$!
    done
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
