# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# scripts/check --coverage; sourced by scripts/check.

# The tests must run this share of the lines in each folder of src.
coverage_percent_min=90

# judge_coverage CSV: prints gcovr's counts by folder, and fails if a folder is below the minimum.
judge_coverage() {
    awk -F, -v minimum="$coverage_percent_min" '
        NR > 1 { split($1, path, "/"); lines[path[2]] += $2; ran[path[2]] += $3 }
        END {
            for (folder in lines) {
                percent = 100 * ran[folder] / lines[folder]
                too_low += percent < minimum
                printf "%-14s %6d lines %6d ran %6.1f %%%s\n", folder, lines[folder], ran[folder], percent,
                    percent < minimum ? "  LESS THAN " minimum " %" : "" | "sort"
            }
            exit too_low || NR < 2
        }' "$1"
}

check_coverage() {
    local folder=$1
    need_gcc gcovr
    configure_with_gcc "$folder" --enable-coverage
    find "$folder" -name '*.gcda' -delete # of earlier runs
    kept_logs='' run_suite "$folder" ALL_TESTS
    # Only the objects in src: the simulator's copies with planted bugs claim the same file names.
    (cd "$folder" && gcovr -r "$top" --filter "$top/src/" --txt coverage.txt --csv coverage.csv src)
    judge_coverage "$folder/coverage.csv" || record_failure "the coverage is too low; see $folder/coverage.txt"
}
