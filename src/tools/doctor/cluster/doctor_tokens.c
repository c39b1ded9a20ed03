/* doctor_tokens.c - merges the nodes' warnings about tokens.  Every node knows when a token ends,
 * but only the node that has refused it knows that it is still sent. */
#include <tools/doctor/cluster/doctor_tokens.h>

#include <auth/token_expiry.h>
#include <base/encoding/text.h>
#include <tools/doctor/cluster/doctor_identity.h>

#include <stdio.h>
#include <string.h>

/* Returns true if no node reports a later use of the token, and no earlier node the same. */
static bool is_best_report(const struct observed_cluster *cluster, const struct observed_node *node,
                           const struct token_warning *token)
{
    for (const struct observed_node *other = cluster->nodes;
         other < cluster->nodes + cluster->n_nodes; other++)
        for (uint32_t i = 0; doctor_in_cluster(cluster, other) && i < other->tokens.n; i++) {
            const struct token_warning *same = &other->tokens.at[i];
            if (same->expires_ms == token->expires_ms && strcmp(same->name, token->name) == 0 &&
                (same->sent_ms == token->sent_ms ? other < node : same->sent_ms > token->sent_ms))
                return false;
        }
    return true;
}

static void warn(struct report *report, const struct token_warning *token, uint64_t now_ms)
{
    char advice[TEXT_SHELL_MAX + 128] = "to see which, use a token with admin:operate";
    const char *name = token->name[0] != '\0' ? token->name : "one";
    if (token->name[0] != '\0')
        snprintf(advice, sizeof advice,
                 "give its clients a new token, then: holdfast token delete %s%s",
                 name[0] == '-' ? "-- " : "", SHELL_WORD(name));
    if (token->sent_ms != 0)
        warning(report, "tokens", advice, "%s expired at %s, and was still sent at %s", name,
                TIME_TEXT(token->expires_ms), TIME_TEXT(token->sent_ms));
    else
        warning(report, "tokens", advice, "%s %s at %s", name,
                token->expires_ms > now_ms ? "expires" : "expired", TIME_TEXT(token->expires_ms));
}

void doctor_check_tokens(struct report *report, const struct observed_cluster *cluster)
{
    for (const struct observed_node *node = cluster->nodes;
         node < cluster->nodes + cluster->n_nodes; node++)
        for (uint32_t i = 0; doctor_in_cluster(cluster, node) && i < node->tokens.n; i++)
            if (is_best_report(cluster, node, &node->tokens.at[i]))
                warn(report, &node->tokens.at[i], node->cluster_time_ms);
}
