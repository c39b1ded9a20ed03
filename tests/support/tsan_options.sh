# shellcheck shell=sh disable=SC2154
# ThreadSanitizer's options for all tests.  A suppression matches only if the history still has the stack.
# Threads are left running on purpose: by `holdfast lock` when it has lost its lock, and by a stalled audit log.
export TSAN_OPTIONS="history_size=7 report_thread_leaks=0 suppressions='$top_srcdir/tests/support/tsan_suppressions.txt' ${TSAN_OPTIONS-}"
