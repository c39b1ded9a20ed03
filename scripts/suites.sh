# shellcheck shell=bash disable=SC2154 # lib.sh and scripts/check set the variables
# Builds and runs the suites of tests/rules.mk, and counts the results; sourced by scripts/check.

# The upper limit.  tests/take_turn starts a test only when the machine has room for it.
tests_at_once=$((5 * jobs))
passed=0 failed=0 skips=() failures=()
kept_logs='' # the folder of --resume
# A failure in a thread of Python, or in a program whose status a test ignores, shows only in the log.
unnoticed_failure='Exception in thread|(ERROR|WARNING): \w+Sanitizer'

# record_failure LINE...: the lines are for the summary.
record_failure() {
    failed=$((failed + 1))
    failures+=("$@")
}

# skip_reasons LOG: why a test or some of its cases did not run, as unittest or a script reports it.
skip_reasons() {
    sed -n -E -e "s/^ *(test_\w+) .* skipped ['\"](.*)['\"]$/\1: \2/p" \
        -e "s/^(.* )?skipped ['\"](.*)['\"]$/\2/p" -e 's/^SKIPPED: //p' "$1"
}

# failure_reasons LOG: the lines for the summary.
failure_reasons() {
    grep -aE "^(FAIL|ERROR): |^  File .*/test_|^\w+Error|:[FE]:|$unnoticed_failure" "$1" | cut -c 1-200 | tail -n 5
}

# record_result PASS|SKIP|FAIL LOG
record_result() {
    local result=$1 log=$2 lines reason
    if [[ $result = PASS || $result = SKIP ]] && grep -aqE "$unnoticed_failure" "$log"; then
        result=UNNOTICED
    fi
    case $result in
    PASS) passed=$((passed + 1)) ;;
    SKIP) [ -n "$(skip_reasons "$log")" ] || record_failure "${log#"$top"/}: skipped without a line \"SKIPPED: reason\"" ;;
    UNNOTICED)
        grep -aE -m 1 -A 40 "$unnoticed_failure" "$log"
        mapfile -t lines < <(failure_reasons "$log")
        record_failure "${log#"$top"/}" "    the test reported no failure, but its log shows one:" "${lines[@]/#/    }"
        ;;
    *)
        tail -n 60 "$log"
        mapfile -t lines < <(failure_reasons "$log")
        record_failure "${log#"$top"/}" "${lines[@]/#/    }"
        ;;
    esac
    while read -r reason; do
        reason="$(basename "$log" .log): $reason"
        if [[ $may_lack_programs = no && $reason == *"not installed"* ]]; then
            record_failure "$reason"
        else
            skips+=("$reason")
        fi
    done < <(skip_reasons "$log")
}

# build_in FOLDER MAKE-ARGUMENTS...: shows the compiler's messages, and a line for each hundred files.
build_in() {
    local line built=0
    say "building"
    make -C "$1" -s -j "$jobs" "${@:2}" </dev/null | while IFS= read -r line; do
        if [[ ! $line =~ ^\ \ [A-Z]+\  ]]; then
            printf '%s\n' "$line"
        elif ((++built % 100 == 0)); then
            echo "built $built files"
        fi
    done
    [ "${PIPESTATUS[0]}" = 0 ] || die "the build in $1 failed"
}

# kept_log TEST passed|failed: where --resume keeps the test's log.  A log counts only for the same program and the
# same source file of the test, so its name has their checksums.  run_suite sets `program_sum`.
kept_log() {
    echo "$kept_logs/$program_sum/${1%.*}-$(checksum "$top/$1").$2"
}

checksum() {
    sha256sum <"$1" | cut -c 1-16
}

# run_tests FOLDER TESTS MAKE-ARGUMENTS...: runs the built tests, with a line for each that ends.
run_tests() {
    local folder=$1 tests=$2 total ended=0 result test log failed_before
    total=$(wc -w <<<"$tests")
    say "running $total tests, up to $tests_at_once at a time"
    while read -r result test; do
        [[ $result =~ ^(PASS|SKIP|FAIL|ERROR):$ ]] || continue
        ended=$((ended + 1)) log=$folder/${test%.*}.log failed_before=$failed
        printf '[%3d/%d] %s %s (%s)\n' "$ended" "$total" "$result" "$test" "$(sed -n 's/.*TIME: //p' "$log" | tail -n 1)"
        record_result "${result%:}" "$log"
        if [[ -n $kept_logs && $failed != "$failed_before" ]]; then
            install -D -m 644 "$log" "$(kept_log "$test" failed)"
        elif [[ -n $kept_logs && $result = PASS: ]]; then
            install -D -m 644 "$log" "$(kept_log "$test" passed)"
        fi
    done < <(make -C "$folder" -s -j "$tests_at_once" check VERBOSE= AM_COLOR_TESTS=no "${@:3}" "TESTS=$tests" </dev/null)
    [ "$ended" = "$total" ] || record_failure "only $ended of $total tests ran in ${folder#"$top"/}"
}

# run_suite FOLDER SUITE MAKE-ARGUMENTS...: builds and runs the tests.
run_suite() {
    local folder=$1 arguments=("TESTS=\$($2)" "${@:3}" "${make_arguments[@]}") tests test left=()
    local passed_before=$passed program_sum
    build_in "$folder" test-programs "${arguments[@]}"
    tests=$(make -C "$folder" -s list-TESTS "${arguments[@]}")
    [ -n "$tests" ] || die "there are no tests in ${arguments[*]}"
    [ -z "$kept_logs" ] || program_sum=$(checksum "$folder/holdfast")
    for test in $tests; do
        # A second attempt could pass, and hide a rare bug.
        if [[ -n $kept_logs && -f $(kept_log "$test" failed) ]]; then
            record_failure "$test, in an earlier run.  Find the cause; to try again: rm '$(kept_log "$test" failed)'"
        elif [[ -n $kept_logs && -f $(kept_log "$test" passed) ]]; then
            install -D -m 644 "$(kept_log "$test" passed)" "$folder/${test%.*}.log"
            record_result PASS "$folder/${test%.*}.log"
        else
            left+=("$test")
        fi
    done
    [ "$passed" = "$passed_before" ] || say "$((passed - passed_before)) tests have passed in an earlier run"
    [ ${#left[@]} = 0 ] || run_tests "$folder" "${left[*]}" "${arguments[@]}"
}

# Fails unless tests have run, and all have passed.
print_summary() {
    [ ${#skips[@]} = 0 ] || printf 'skipped: %s\n' "${skips[@]}"
    [ ${#failures[@]} = 0 ] || printf 'failed: %s\n' "${failures[@]}"
    say "this took $((SECONDS / 60)) min $((SECONDS % 60)) s"
    echo "$passed passed, $failed failed"
    [ "$failed" = 0 ] && [ "$passed" -gt 0 ]
}
