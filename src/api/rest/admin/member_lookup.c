/* member_lookup.c - finds the member that a request names.
 *
 * Member ids are unique, but names need not be.  A cluster's initial members announce their names
 * only after the cluster has formed, when it is too late to reject a duplicate.  A request that
 * could mean several members is refused, because a guess could remove the wrong member. */
#include <api/rest/admin/member_lookup.h>

#include <api/monitoring/node_info.h>
#include <auth/protection_rules.h>
#include <auth/stance.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct matches {
    uint32_t n;
    const struct node_member *at[MEMBERS_MAX];
};

/* Returns true if `text` is the member's name or raft address.  A member that has never started has
 * an empty name, but an empty `text` must not match it. */
static bool matches_text(const struct node_member *member, struct slice text)
{
    return text.size > 0 && (slice_equal(text, slice_text(member->name)) ||
                             slice_equal(text, slice_text(member->raft_addr)));
}

static bool contains_preferred(const struct matches *matches, const struct node_member *member,
                               bool prefers_successor)
{
    for (uint32_t i = 0; i < matches->n; i++) {
        const struct node_member *other = matches->at[i];
        if (prefers_successor ? other->replaces == member->id : member->replaces == other->id)
            return true;
    }
    return false;
}

static struct matches find_matches(const struct node_cluster *cluster,
                                   const struct member_query *query)
{
    struct matches all = { 0 }, wanted = { 0 }, at_joiner_addr = { 0 };
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++)
        if (at->id != query->joiner_id && matches_text(at, query->text))
            all.at[all.n++] = at;
    for (uint32_t i = 0; i < all.n; i++) {
        /* While a new member (the successor) replaces an old one, both may have the same name and
         * address.  Keep only one of the two. */
        if (contains_preferred(&all, all.at[i], query->prefers_successor))
            continue;
        wanted.at[wanted.n++] = all.at[i];
        if (query->joiner_addr != NULL && strcmp(all.at[i]->raft_addr, query->joiner_addr) == 0)
            at_joiner_addr.at[at_joiner_addr.n++] = all.at[i];
    }
    return at_joiner_addr.n > 0 ? at_joiner_addr : wanted;
}

static bool refuse_ambiguous(const struct matches *matches, struct slice text,
                             struct problem *problem)
{
    char list[PROBLEM_TEXT_MAX] = "";
    for (uint32_t i = 0; i < matches->n; i++) {
        char item[ADDRESS_MAX + 32];
        snprintf(item, sizeof item, "%016" PRIx64 " at %s", matches->at[i]->id,
                 matches->at[i]->raft_addr);
        text_append(list, sizeof list, ", ", item);
    }
    return problem_set(problem, ERR_BAD_REQUEST,
                       "name the member by its id; holdfast member list shows all ids",
                       "%s is ambiguous, because it matches %s: %s", problem_quote(text).text,
                       COUNTED(matches->n, "member"), list);
}

/* If `query->text` is both one member's id and another member's name, the id wins.  This ensures
 * that every member can be selected by its id. */
bool member_lookup(const struct node_cluster *cluster, const struct member_query *query,
                   raft_id *out, struct problem *problem)
{
    raft_id id;
    bool is_id = text_read_id(query->text, &id) && id != 0;
    struct matches matches = find_matches(cluster, query);
    if (is_id && (matches.n == 0 || info_find_member(cluster, id) != NULL)) {
        *out = id;
        return true;
    }
    if (matches.n == 0)
        return problem_set(problem, ERR_NO_MEMBER, "GET /cluster/members lists the members",
                           "there is no member %s", problem_quote(query->text).text);
    if (matches.n > 1)
        return refuse_ambiguous(&matches, query->text, problem);
    *out = matches.at[0]->id;
    return true;
}

bool member_flags_conflict(const struct node_cluster *cluster, struct error_text *why)
{
    const struct node_member *end = cluster->at + cluster->n;
    for (const struct node_member *strict = cluster->at; strict < end; strict++) {
        for (const struct node_member *lax = cluster->at; lax < end; lax++) {
            bool is_open = (lax->auth_stance & STANCE_OPEN) != 0;
            if ((strict->auth_stance & (is_open ? STANCE_LOGIN : STANCE_ROLES)) == 0 ||
                !protection_refusal(protection_of_peer(strict->auth_stance, lax->auth_stance)))
                continue;
            const char *first = info_member_label(strict), *second = info_member_label(lax);
            if (is_open)
                error_text_set(why,
                               "%s requires a credential, and %s would serve its data to everyone: "
                               "restart %s without --auth and --tls-client-required",
                               first, second, first);
            else
                error_text_set(why,
                               "%s limits each client to its roles, and %s would not: restart %s "
                               "with --auth",
                               first, second, second);
            return true;
        }
    }
    return false;
}
