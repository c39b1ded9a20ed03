/* test_donor.c - when a donor takes its cluster for lost, and what it does then. */
#include "src/server/bootstrap/discover_rules.h"
#include "src/server/bootstrap/donor.h"
#include "tests/support/test.h"

#include <stdio.h>

enum { DONORS_CLUSTER = 1, OTHER_CLUSTER = 2 };

/* Returns a round in which each letter of `nodes` is one address from DNS:
 *   e  an empty node that may not create a cluster     2  a second address of the previous node
 *   c  an empty node that may create a cluster         m  a member
 *   r  an empty node that is ready to create one       j  a member that has joined the donor
 *   s  a silent address                                n  like e, after a restart */
static struct round *round_of(const char *nodes)
{
    static struct round round;
    for (round.n = 0; nodes[round.n] != '\0'; round.n++) {
        char letter = nodes[round.n];
        struct whois_reply *reply = &round.replies[round.n];
        bool is_member = letter == 'm' || letter == 'j';
        reply->kind = letter == 's' ? WHOIS_NONE : is_member ? WHOIS_MEMBER : WHOIS_WAITING;
        reply->cluster = letter == 'j' ? DONORS_CLUSTER : OTHER_CLUSTER;
        snprintf(reply->contact, sizeof reply->contact, "10.0.0.%u:1", round.n);
        snprintf(round.seen.at[round.n], sizeof round.seen.at[0], "10.0.0.%u:1", round.n);
        snprintf(reply->raft_addr, sizeof reply->raft_addr, "node%u:1",
                 letter == '2' ? round.n - 1 : round.n);
        reply->nonce = (letter == 'n' ? 200 : 100) + round.n;
        reply->expect = letter == 'c' ? 3 : 0;
        reply->set.n = letter == 'r' ? 3 : 0;
    }
    round.seen.n = round.seen.total = round.n;
    return &round;
}

static enum donor_action after(struct donor_facts facts, const char *first, const char *second)
{
    donor_note_round(&facts, round_of(first), 3);
    donor_note_round(&facts, round_of(second), 3);
    return donor_decide(&facts);
}

TEST(a_donor_acts_only_after_two_rounds_in_which_all_nodes_are_empty)
{
    static const char *const not_lost[] = { "",    "ee",  "eem",  "ees",  "eec",
                                            "eer", "mmm", "eeem", "eees", "e2e2" };
    const struct donor_facts eager = { .has_copy = true, .may_restore = true };
    ck_assert_int_eq(after(eager, "eee", "eee"), DONOR_START);
    ck_assert_int_eq(after(eager, "eeee", "eeee"), DONOR_START);
    ck_assert_int_eq(after(eager, "e2e2e2", "e2e2e2"), DONOR_START);
    for (size_t i = 0; i < sizeof not_lost / sizeof not_lost[0]; i++) {
        ck_assert_msg(after(eager, not_lost[i], "eee") == DONOR_WAIT, "%s first", not_lost[i]);
        ck_assert_msg(after(eager, "eee", not_lost[i]) == DONOR_WAIT, "%s second", not_lost[i]);
    }
}

static bool may_join_donor(const char *nodes)
{
    struct round *round = round_of(nodes);
    struct whois_reply *donor = &round->replies[round->n++];
    *donor = (struct whois_reply){ WHOIS_MEMBER, "donor:1", "donor:1", .cluster = DONORS_CLUSTER };
    return discovery_may_join_donor(round, donor, 3);
}

TEST(a_node_joins_a_donor_only_if_no_other_cluster_can_exist)
{
    static const char *const safe[] = { "eee", "eej", "esj", "ej" };
    static const char *const unsafe[] = { "", "e", "e2e2", "ees", "emm", "ejm", "ccc" };
    for (size_t i = 0; i < sizeof safe / sizeof safe[0]; i++)
        ck_assert_msg(may_join_donor(safe[i]), "%s", safe[i]);
    for (size_t i = 0; i < sizeof unsafe / sizeof unsafe[0]; i++)
        ck_assert_msg(!may_join_donor(unsafe[i]), "%s", unsafe[i]);
}

TEST(without_a_copy_a_donor_restores_only_if_it_may)
{
    ck_assert_int_eq(after((struct donor_facts){ .may_restore = true }, "eee", "eee"),
                     DONOR_RESTORE);
    ck_assert_int_eq(after((struct donor_facts){ .may_restore = false }, "eee", "eee"), DONOR_WAIT);
}

TEST(a_failed_restore_is_repeated_after_a_minute)
{
    struct donor_facts facts = { .may_restore = true, .has_failed = true, .failure_age_ms = 59999 };
    ck_assert_int_eq(after(facts, "eee", "eee"), DONOR_WAIT);
    facts.failure_age_ms++;
    ck_assert_int_eq(after(facts, "eee", "eee"), DONOR_RESTORE);
}

TEST(a_copy_expires_only_while_a_member_answers)
{
    struct donor_facts facts = { .has_copy = true, .copy_age_ms = DONOR_COPY_LIFETIME_MS - 1 };
    ck_assert_int_eq(after(facts, "mmm", "mmm"), DONOR_WAIT);
    facts.copy_age_ms++;
    ck_assert_int_eq(after(facts, "mmm", "mmm"), DONOR_DISCARD);
    ck_assert_int_eq(after(facts, "ees", "ees"), DONOR_WAIT);
    ck_assert_int_eq(after(facts, "eee", "eee"), DONOR_START);
}

TEST(a_loss_is_identified_by_the_processes_of_the_empty_nodes)
{
    uint64_t id = discovery_loss_id(round_of("eee"), 3);
    ck_assert_uint_ne(id, 0);
    ck_assert_uint_eq(discovery_loss_id(round_of("eee2"), 3), id);
    ck_assert_uint_ne(discovery_loss_id(round_of("ene"), 3), id);
    ck_assert_uint_eq(discovery_loss_id(round_of("ees"), 3), 0);
}

TEST(a_donor_uses_a_copy_of_its_own_only_for_the_loss_that_caused_it)
{
    const struct donor_facts facts = { .has_copy = true,
                                       .copy_loss_id = discovery_loss_id(round_of("eee"), 3) };
    ck_assert_int_eq(after(facts, "eee", "eee"), DONOR_START);
    ck_assert_int_eq(after(facts, "eee", "ees"), DONOR_WAIT);
    ck_assert_int_eq(after(facts, "eee", "eem"), DONOR_DISCARD);
    ck_assert_int_eq(after(facts, "een", "een"), DONOR_DISCARD);
}

TEST(a_donor_gives_up_a_served_copy_that_may_be_outdated)
{
    static const struct donor_offer kept[] = {
        { .loss_id = 7, .age_ms = DONOR_COPY_LIFETIME_MS - 1 },
        { .loss_id = 7, .joiner_loss_id = 7 },
        { .other_members = 1, .age_ms = DONOR_COPY_LIFETIME_MS },
        { .loss_id = 7, .joiner_loss_id = 8, .may_have_admitted = true },
        { .other_members = 1, .loss_id = 0, .joiner_loss_id = 8, .may_have_admitted = true },
        { .other_members = 1, .other_voters = 1, .loss_id = 7, .joiner_loss_id = 8 },
    };
    static const struct donor_offer outdated[] = {
        { .loss_id = 7, .age_ms = DONOR_COPY_LIFETIME_MS },
        { .loss_id = 7, .joiner_loss_id = 8 },
        { .loss_id = 0 },
        { .other_members = 1, .loss_id = 7, .joiner_loss_id = 8 },
        { .other_members = 1, .loss_id = 0, .joiner_loss_id = 8 },
    };
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        ck_assert_msg(donor_judge_offer(&kept[i]) == NULL, "kept[%zu]", i);
    for (size_t i = 0; i < sizeof outdated / sizeof outdated[0]; i++)
        ck_assert_msg(donor_judge_offer(&outdated[i]) != NULL, "outdated[%zu]", i);
}

TEST(for_a_minute_after_an_admission_a_donor_refuses_another_loss_id_but_keeps_its_copy)
{
    struct donor_offer offer = { .other_members = 1,
                                 .loss_id = 7,
                                 .joiner_loss_id = 8,
                                 .may_have_admitted = true,
                                 .admission_age_ms = 59999 };
    ck_assert(donor_must_refuse(&offer));
    ck_assert_ptr_null(donor_judge_offer(&offer));
    offer.admission_age_ms++;
    ck_assert(donor_must_refuse(&offer));
    ck_assert_ptr_nonnull(donor_judge_offer(&offer));
    offer.other_voters = 1; /* The copy has become the cluster's live data. */
    ck_assert(!donor_must_refuse(&offer));
}

TEST(a_donor_admits_the_first_node_only_within_an_hour)
{
    struct donor_offer offer = { .loss_id = 7, .joiner_loss_id = 7, .age_ms = 3600 * 1000 - 1 };
    ck_assert(!donor_must_refuse(&offer));
    offer.age_ms++;
    ck_assert(donor_must_refuse(&offer));
}
