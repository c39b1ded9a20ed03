/* verdict.c - the only file that sets the modes of the table of situations. */
#include <node/identity/verdict.h>

#include <base/log.h>
#include <node/identity/split.h>
#include <node/identity/survivors.h>
#include <node/node.h>
#include <statemachine/statemachine.h>

#include <stdlib.h>
#include <string.h>

situation_set verdict_situations(const struct node *node)
{
    const struct other_cluster *other = split_other_cluster(node);
    struct identity_evidence evidence = node->evidence;
    evidence.has_met_newer = other != NULL && other->is_newer;
    evidence.has_met_older = other != NULL && !other->is_newer;
    evidence.is_survivor = survivors_other_side(node, true) != NULL;
    evidence.has_met_survivor = survivors_other_side(node, false) != NULL;
    evidence.divergence = statemachine_divergence(node->sm);
    evidence.now_ms = node->now_ms;
    return situations_of(&evidence);
}

/* Returns the address of the other cluster, or "" if `situation` has the alarm of none. */
static const char *other_address(const struct node *node, enum situation situation)
{
    if (situation == SITUATION_SURVIVOR || situation == SITUATION_DISPLACING)
        return survivors_other_side(node, situation == SITUATION_SURVIVOR);
    const struct other_cluster *other = split_other_cluster(node);
    return other != NULL && situations_raise(1U << situation, "split") ? other->raft_addr : "";
}

static void begin(const struct node *node, enum situation situation)
{
    const struct situation_row *row = &SITUATIONS[situation];
    const char *address = other_address(node, situation);
    char *advice = situation_advice(
        situation, (struct blanks){ .address = address, .url = node->config.http_addr });
    if (address[0] != '\0')
        log_write(row->level, row->sentence, "situation=%s raft_addr=%s advice=\"%s\"", row->name,
                  address, advice);
    else
        log_write(row->level, row->sentence, "situation=%s advice=\"%s\"", row->name, advice);
    free(advice);
    if (situation == SITUATION_FENCED)
        node->host.fenced(node->host.arg, address);
}

static void end(const struct node *node, enum situation situation)
{
    const char *sentence = SITUATIONS[situation].end;
    if (situation == SITUATION_FENCED && node->host.unfenced != NULL)
        node->host.unfenced(node->host.arg);
    for (enum situation s = 0; s < NAMED_SITUATIONS && sentence != NULL; s++)
        if (situations_have(node->situations, s) && SITUATIONS[s].end != NULL &&
            strcmp(SITUATIONS[s].end, sentence) == 0)
            sentence = NULL;
    if (sentence != NULL)
        log_info(sentence, "situation=%s", SITUATIONS[situation].name);
}

void verdict_run(struct node *node)
{
    situation_set before = node->situations, now = verdict_situations(node);
    if (now == before)
        return;
    unsigned modes = 0;
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++)
        modes |= situations_have(now, s) ? SITUATIONS[s].modes : 0;
    node->situations = now;
    node->modes.abstains = modes & MODE_ABSTAINS;
    node->modes.fenced = modes & MODE_FENCED;
    node->modes.disputed = modes & MODE_DISPUTED;
    node->modes.listening = modes & MODE_LISTENING;
    node->modes.duplicated = modes & MODE_DUPLICATED;
    node->modes.contradicted = modes & MODE_CONTRADICTED;
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++) {
        if (situations_have(now & ~before, s))
            begin(node, s);
        else if (situations_have(before & ~now, s))
            end(node, s);
    }
}

void verdict_start(struct node *node)
{
    verdict_run(node);
    if (!node->modes.fenced && node->host.unfenced != NULL)
        node->host.unfenced(node->host.arg);
}
