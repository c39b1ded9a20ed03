/* quota_errors.c - explains a write that a quota has refused. */
#include <api/quota_errors.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <wire/command/command_quota.h>

#include <inttypes.h>
#include <stdio.h>

static void add_need(const struct command_result *result, struct problem *problem)
{
    char need[64];
    uint64_t n = result->failed_quota.needed;
    snprintf(need, sizeof need, "it needs room for %s",
             COUNTED(n, result->has_too_many_keys ? "more key" : "more byte"));
    if (n > 0)
        text_append(problem->message, sizeof problem->message, "; ", need);
}

void quota_explain_cluster(const struct command_result *result, uint64_t quota,
                           struct problem *problem)
{
    problem_set(problem, ERR_NO_SPACE,
                "delete keys, or raise --quota on all nodes; reads and deletes still work; "
                "to see what takes the space: holdfast usage",
                "the data would exceed its quota of %" PRIu64 " bytes", quota);
    add_need(result, problem);
}

void quota_explain_exceeded(const struct command_result *result, struct problem *problem)
{
    const struct quota_info *quota = &result->failed_quota;
    const char *hint = "delete keys under that prefix (see holdfast usage), or ask an operator to "
                       "raise the limit with holdfast quota set";
    bool is_keys = result->has_too_many_keys;
    if (quota->prefix.size == 0)
        problem_set(problem, ERR_QUOTA_EXCEEDED,
                    "delete keys, or ask an operator, who sees the limits with holdfast quota list",
                    "%s", err_text(ERR_QUOTA_EXCEEDED));
    else
        problem_set(problem, ERR_QUOTA_EXCEEDED, hint,
                    "the write would exceed the quota of %s, which uses %" PRIu64 " of %" PRIu64
                    " %s",
                    problem_quote(quota->prefix).text, is_keys ? quota->keys : quota->bytes,
                    is_keys ? quota->max_keys : quota->max_bytes, is_keys ? "keys" : "bytes");
    add_need(result, problem);
}
