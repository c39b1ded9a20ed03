/* A refusal's facts travel beside its sentence, and are read from a peer that may lie. */
#include "tests/support/test.h"

#include <base/error_text.h>
#include <peer/refusal.h>

#include <string.h>

static struct refusal round_trip(const struct refusal *sent)
{
    struct json json;
    struct refusal received;
    refusal_encode(sent, &json);
    ck_assert(refusal_decode(json_slice(&json), &received));
    json_fini(&json);
    return received;
}

LOOP_TEST(each_kind_arrives_with_the_lineage_whatever_the_sentence_says, 0, REFUSED_KINDS)
{
    struct refusal sent;
    refusal_set(&sent, (enum refusal_kind)_i, "removed: %0*d", ERROR_TEXT_MAX, 0);
    sent.lineage = (struct lineage){ .origin = UINT64_MAX,
                                     .founded_ms = 1700000000000,
                                     .purpose = PURPOSE_TAKE_OVER };
    strcpy(sent.raft_addr, "[::1]:7000");
    struct refusal received = round_trip(&sent);
    ck_assert_int_eq(received.kind, _i);
    ck_assert_str_eq(received.why.text, sent.why.text);
    ck_assert_str_eq(received.raft_addr, sent.raft_addr);
    ck_assert_uint_eq(received.lineage.origin, sent.lineage.origin);
    ck_assert_uint_eq(received.lineage.founded_ms, sent.lineage.founded_ms);
    ck_assert_int_eq(received.lineage.purpose, sent.lineage.purpose);
}

TEST(a_removal_has_its_cause_and_a_possible_number_of_voters)
{
    struct refusal sent = { .kind = REFUSED_REMOVED, .cause = REMOVAL_DEAD, .voters = VOTERS_MAX };
    ck_assert_int_eq(round_trip(&sent).cause, REMOVAL_DEAD);
    ck_assert_uint_eq(round_trip(&sent).voters, VOTERS_MAX);
    sent.voters++;
    ck_assert_uint_eq(round_trip(&sent).voters, 0);
}

TEST(unknown_and_invalid_fields_cause_no_action)
{
    struct refusal received;
    ck_assert(
        refusal_decode(slice_text("{ \"error\": {\"message\": \"a\\n\\\"b\", \"code\": \"newer\", "
                                  "\"voters\": -1, \"lineage\": \"1/x\", \"raft_addr\": 7}}"),
                       &received));
    ck_assert_int_eq(received.kind, REFUSED_OTHER);
    ck_assert_str_eq(received.why.text, "a  b");
    ck_assert(received.voters == 0 && received.lineage.founded_ms == 0);
    ck_assert_str_eq(received.raft_addr, "");
}

TEST(the_answers_of_other_programs_are_no_refusals)
{
    static const char *const bodies[] = { "", "removed", "<html>", "[]",
                                          "{\"error\":\"removed\"}" };
    struct refusal received;
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++)
        ck_assert_msg(!refusal_decode(slice_text(bodies[i]), &received), "%s", bodies[i]);
}

TEST(a_body_above_the_limit_is_not_parsed)
{
    static const char error[] = "{\"error\":{\"code\":\"removed\"}}";
    char body[REFUSAL_BODY_MAX + 1];
    struct refusal received;
    memset(body, ' ', sizeof body);
    memcpy(body, error, strlen(error));
    ck_assert(refusal_decode(slice_of(body, REFUSAL_BODY_MAX), &received));
    ck_assert(!refusal_decode(slice_of(body, REFUSAL_BODY_MAX + 1), &received));
    ck_assert_int_eq(received.kind, REFUSED_OTHER);
}
