# shellcheck shell=sh
# The rounds of `scripts/search tests`, which runs the tests that name one of these variables.  Each run has a new seed,
# and is not cut off when the search ends, so it should take only minutes.
# The first lines of each test explain the variables that it reads.
export HOLDFAST_DEFRAG_KILLS=50
export HOLDFAST_ETCD_REQUESTS=50000
export HOLDFAST_FENCING_ROUNDS=30
export HOLDFAST_FILL_SECONDS=180
export HOLDFAST_HOSTILE_FRAMES=40000
export HOLDFAST_HOSTILE_SECONDS=5
export HOLDFAST_HOSTILE_SEEDS=500
export HOLDFAST_INCREMENTS=30000
export HOLDFAST_LEASE_ROUNDS=50
export HOLDFAST_LIVES=4
export HOLDFAST_MEMBER_RATE=0
export HOLDFAST_MEMBER_REPLACEMENTS=10
export HOLDFAST_MEMBER_ROUNDS=30
export HOLDFAST_MODEL_SEEDS=500
export HOLDFAST_NODE_SEEDS=2000
export HOLDFAST_PAUSED_ROUNDS=30
export HOLDFAST_ROUNDS=20
export HOLDFAST_ROUNDS_ALONE=50
export HOLDFAST_ROUNDS_SNAPSHOT=20
export HOLDFAST_SOAK_SECONDS=180
export HOLDFAST_TRIALS=300
export HOLDFAST_WORK_DRAWS=3
