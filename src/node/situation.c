/* situation.c - names the situations, and fills in their advice. */
#include <node/situation.h>

#include <base/encoding/text.h>
#include <base/panic.h>
#include <base/text_stream.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

situation_set situations_of(const struct identity_evidence *e)
{
    bool serves_beside_newer = e->has_met_newer && !e->has_fence_record;
    const bool holds[NAMED_SITUATIONS] = {
        [SITUATION_FENCED] = e->has_fence_record,
        [SITUATION_STATE_DIFFERS] = e->divergence == DIVERGENCE_CONFIRMED,
        [SITUATION_STATE_UNDECIDED] = e->divergence == DIVERGENCE_UNDECIDED,
        [SITUATION_CONTRADICTED] = e->now_ms < e->contradicted_until_ms,
        [SITUATION_DISPUTED] = e->is_listed_elsewhere,
        [SITUATION_TAKEN_OVER] = serves_beside_newer && e->is_take_over,
        [SITUATION_SUPERSEDED] = serves_beside_newer && !e->is_take_over,
        [SITUATION_SURVIVOR] = e->is_survivor,
        [SITUATION_DISPLACING] = e->has_met_survivor,
        [SITUATION_SUCCESSOR] = e->has_met_older,
        [SITUATION_ABSTAINING] = e->lacks_lasting_leader && !e->has_fence_record,
        [SITUATION_DUPLICATED] = e->is_refused_as_duplicate,
        [SITUATION_LISTENING] = e->awaits_calls,
    };
    situation_set set = 0;
    for (unsigned i = 0; i < NAMED_SITUATIONS; i++)
        set |= (situation_set)holds[i] << i;
    return set;
}

bool situations_raise(situation_set set, const char *alarm)
{
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++)
        if (situations_have(set, s) && SITUATIONS[s].alarm != NULL &&
            strcmp(SITUATIONS[s].alarm, alarm) == 0)
            return true;
    return false;
}

enum situation situation_of_damage(bool is_witness, bool has_other_members)
{
    if (is_witness)
        return SITUATION_DAMAGED_WITNESS;
    return has_other_members ? SITUATION_DAMAGED_MEMBER : SITUATION_DAMAGED_ONLY_COPY;
}

const char *situation_choose_founder(const char *chosen, const char *raft_addr, bool is_witness)
{
    return !is_witness && (chosen == NULL || strcmp(raft_addr, chosen) < 0) ? raft_addr : chosen;
}

/* Prints the value of the blank with which `text` begins.  Returns the blank's length. */
static size_t print_blank(FILE *out, const char *text, const struct blanks *blanks)
{
    const struct {
        const char *blank, *value, *otherwise, *quote;
    } all[] = {
        { "{NODE}", blanks->node, "NAME", "" },
        { "{ADDRESS}", blanks->address, "ADDRESS", "" },
        { "{JOIN}", blanks->join, "ADDRESS", "" },
        { "{CLUSTER}", blanks->cluster, "ID", "" },
        { "{FLAGS}", blanks->flags, "", "" },
        { "{URL}", blanks->url, "URL", "" },
        { "{OTHER_URL}", blanks->other_url, "URL", "" },
        { "{ASIDE}", blanks->aside, "mv", "`" },
        { "{RECOVER}", blanks->recover, "holdfast recover with its flags", "`" },
        { "{RESUME}", blanks->resume, "holdfast resume with its flags", "`" },
        { "{EXPORT}", blanks->export, "holdfast export", "`" },
    };
    size_t i = 0;
    while (strncmp(text, all[i].blank, strlen(all[i].blank)) != 0) {
        i++;
        ASSERT(i < sizeof all / sizeof all[0]);
    }
    if (all[i].value != NULL && all[i].value[0] != '\0')
        fprintf(out, "%s%s%s", all[i].quote, all[i].value, all[i].quote);
    else
        fputs(all[i].otherwise, out);
    return strlen(all[i].blank);
}

char *situation_advice(enum situation situation, struct blanks blanks)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    for (const char *at = SITUATIONS[situation].advice; *at != '\0';) {
        if (at[0] == '{' && at[1] >= 'A' && at[1] <= 'Z')
            at += print_blank(out, at, &blanks);
        else
            fputc(*at++, out);
    }
    return text_stream_close(&stream);
}

char *situation_append_advice(char *out, size_t size, enum situation situation,
                              struct blanks blanks)
{
    char *advice = situation_advice(situation, blanks);
    text_append(out, size, "", advice);
    free(advice);
    return out;
}
