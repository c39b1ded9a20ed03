#!/bin/sh
# Simulated clusters: seeds of tiers 1 and 2, all cases of tier 3, the same seed twice.
#
# HOLDFAST_SEEDS: how many of tiers 1 and 2; HOLDFAST_CASES: how many of tier 3;
# HOLDFAST_JOBS: processes.
set -eu
sim=${top_builddir:?}/tests/sim/holdfast-sim
slow=no seeds=1500
# Sanitizers are slow; what they should find does not take many seeds.
if nm "$sim" | grep -q -e '__asan_init' -e '__tsan_init' -e '__gcov_'; then
    slow=yes seeds=150
fi
seeds=${HOLDFAST_SEEDS:-$seeds} jobs=${HOLDFAST_JOBS:-2}
for tier in 1 2; do
    "$sim" --tier $tier --seeds "$seeds" --jobs "$jobs"
    "$sim" --tier $tier --from 1000000000 --seeds $((seeds / 3)) --jobs "$jobs" # with witnesses
done
"$sim" --tier 2 --from 2000000000 --seeds $((seeds / 10)) --jobs "$jobs" # with two releases
if [ $slow = no ] && [ -z "${HOLDFAST_CASES-}" ]; then
    "$sim" --tier 3 --jobs "$jobs"
else
    "$sim" --tier 3 --seeds "${HOLDFAST_CASES:-$seeds}" --jobs "$jobs"
fi

# These seeds have failed once.
for seed in 4414 74602 607864772 1170480861; do
    "$sim" --tier 1 --seed $seed
done
for seed in 222 6192 6399 9163 24816 43057 45829 629554407 1000000095 1000005696 1000008896 \
    1000015505 1185856464 1402818181 1672341750 1711001281 2001361657 2016666093 2515296303; do
    "$sim" --tier 2 --seed $seed
done

traces=$(mktemp -d)
trap 'rm -rf "$traces"' EXIT
for tier in 1 2 3; do
    for seed in 1 7 1000000099; do
        "$sim" --tier $tier --seed $seed --trace >"$traces/once"
        "$sim" --tier $tier --seed $seed --trace >"$traces/twice"
        cmp "$traces/once" "$traces/twice"
    done
done
