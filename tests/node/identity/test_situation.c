/* test_situation.c - the situations that follow from the evidence, and their table. */
#include "tests/support/test.h"

#include <base/encoding/text.h>
#include <node/situation.h>

#include <stdlib.h>
#include <string.h>

static const struct {
    struct identity_evidence evidence;
    const char *names, *alarms;
    unsigned modes;
} ROWS[] = {
    { {}, "", "", 0 },
    { { .has_fence_record = true }, "fenced", "split", MODE_FENCED | MODE_ABSTAINS },
    { { .divergence = DIVERGENCE_CONFIRMED }, "state_differs", "state_differs", 0 },
    { { .divergence = DIVERGENCE_UNDECIDED }, "state_undecided", "state_undecided", 0 },
    { { .now_ms = 9, .contradicted_until_ms = 10 }, "contradicted", "", MODE_CONTRADICTED },
    { { .now_ms = 10, .contradicted_until_ms = 10 }, "", "", 0 },
    { { .is_listed_elsewhere = true }, "disputed", "", MODE_DISPUTED },
    { { .has_met_newer = true, .is_take_over = true }, "taken_over", "split", 0 },
    { { .is_take_over = true }, "", "", 0 },
    { { .has_met_newer = true }, "superseded", "split", 0 },
    { { .is_survivor = true }, "survivor", "split", 0 },
    { { .has_met_survivor = true }, "displacing", "split", 0 },
    { { .has_met_older = true }, "successor", "split", 0 },
    { { .lacks_lasting_leader = true }, "abstaining", "", MODE_ABSTAINS },
    { { .is_refused_as_duplicate = true }, "duplicated", "", MODE_DUPLICATED },
    { { .awaits_calls = true }, "listening", "", MODE_LISTENING },
    /* A fenced node gets no advice that needs a leader. */
    { { .has_fence_record = true, .has_met_newer = true, .lacks_lasting_leader = true },
      "fenced",
      "split",
      MODE_FENCED | MODE_ABSTAINS },
    { { .has_fence_record = true, .has_met_newer = true, .is_take_over = true },
      "fenced",
      "split",
      MODE_FENCED | MODE_ABSTAINS },
    /* A graver situation hides neither the modes nor the alarm of another. */
    { { .has_met_newer = true, .lacks_lasting_leader = true },
      "superseded abstaining",
      "split",
      MODE_ABSTAINS },
    { { .divergence = DIVERGENCE_UNDECIDED,
        .contradicted_until_ms = 1,
        .has_met_older = true,
        .is_refused_as_duplicate = true },
      "state_undecided contradicted successor duplicated",
      "split state_undecided",
      MODE_CONTRADICTED | MODE_DUPLICATED },
};
enum { N_ROWS = sizeof ROWS / sizeof ROWS[0] };

LOOP_TEST(the_evidence_decides_the_names_the_alarms_and_the_modes, 0, N_ROWS)
{
    static const char *const all_alarms[] = { "split", "state_differs", "state_undecided" };
    situation_set set = situations_of(&ROWS[_i].evidence);
    char names[200] = "", alarms[200] = "";
    unsigned modes = 0;
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++)
        if (situations_have(set, s)) {
            text_append(names, sizeof names, " ", SITUATIONS[s].name);
            modes |= SITUATIONS[s].modes;
        }
    for (size_t i = 0; i < sizeof all_alarms / sizeof all_alarms[0]; i++)
        if (situations_raise(set, all_alarms[i]))
            text_append(alarms, sizeof alarms, " ", all_alarms[i]);
    ck_assert_str_eq(names, ROWS[_i].names);
    ck_assert_str_eq(alarms, ROWS[_i].alarms);
    ck_assert_uint_eq(modes, ROWS[_i].modes);
}

LOOP_TEST(each_named_situation_has_a_row_of_its_own_in_this_test, 0, NAMED_SITUATIONS)
{
    bool is_found = false;
    for (size_t i = 0; i < N_ROWS; i++)
        is_found |= strcmp(ROWS[i].names, SITUATIONS[_i].name) == 0;
    ck_assert_msg(is_found, "add a row for %s", SITUATIONS[_i].name);
    ck_assert(SITUATIONS[_i].sentence != NULL && SITUATIONS[_i].advice != NULL);
}

LOOP_TEST(each_situation_says_something_and_has_only_known_blanks, 0, N_SITUATIONS)
{
    const struct situation_row *row = &SITUATIONS[_i];
    ck_assert(row->sentence != NULL || row->advice != NULL || row->commands[0].label != NULL);
    if (row->advice != NULL)
        free(situation_advice((enum situation)_i, (struct blanks){}));
}

TEST(a_value_is_never_taken_for_a_blank)
{
    char *advice = situation_advice(SITUATION_DAMAGED_WITNESS,
                                    (struct blanks){ .aside = "mv {NODE} {X", .node = "w" });
    ck_assert_str_eq(advice, "stop the witness, run `mv {NODE} {X`, and start it with `--witness "
                             "--join=ADDRESS --replace=w` instead of --peers");
    free(advice);
}

TEST(only_a_node_with_other_members_is_advised_to_give_up_damaged_data)
{
    ck_assert_int_eq(situation_of_damage(false, true), SITUATION_DAMAGED_MEMBER);
    ck_assert_int_eq(situation_of_damage(false, false), SITUATION_DAMAGED_ONLY_COPY);
    ck_assert_int_eq(situation_of_damage(true, false), SITUATION_DAMAGED_WITNESS);
}

TEST(the_founder_is_the_lowest_address_with_data_in_any_order)
{
    ck_assert_ptr_null(situation_choose_founder(NULL, "a:1", true));
    ck_assert_str_eq(situation_choose_founder(NULL, "b:1", false), "b:1");
    ck_assert_str_eq(situation_choose_founder("b:1", "a:1", true), "b:1");
    ck_assert_str_eq(situation_choose_founder("b:1", "a:1", false), "a:1");
    ck_assert_str_eq(situation_choose_founder("b:1", "c:1", false), "b:1");
}
