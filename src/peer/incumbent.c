/* incumbent.c - decides which process a node talks to when two processes use the same member id.
 * incumbent.h has the rules. */
#include "incumbent.h"

static bool has_timed_out(uint64_t since_ms, uint64_t now_ms, uint32_t timeout_ms)
{
    return since_ms != 0 && now_ms >= since_ms + timeout_ms;
}

static bool is_gone(const struct incumbent *incumbent, uint64_t now_ms, uint32_t timeout_ms)
{
    return incumbent->heard_ms == 0 || has_timed_out(incumbent->heard_ms, now_ms, timeout_ms) ||
           has_timed_out(incumbent->challenged_ms, now_ms, timeout_ms);
}

/* Schedules a challenge, which asks the connected process to prove that it is alive by signing a
 * claim against the newcomer, `applicant`.  The newcomer keeps reconnecting, so a challenge that is
 * already open keeps its start time.  Otherwise it would never time out. */
static void issue_challenge(struct incumbent *incumbent, const struct applicant *applicant,
                            uint64_t now_ms)
{
    bool has_claim = applicant->claim.process == applicant->process;
    incumbent->challenge =
        has_claim ? applicant->claim : (struct claim){ .process = applicant->process };
    if (incumbent->challenged_ms == 0)
        incumbent->challenged_ms = now_ms;
    incumbent->must_challenge = true;
}

enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms)
{
    /* A process with a different data directory (`incarnation`) is not a copy, so it passes this
     * check.  The node refuses it later with a more helpful reason, because the configuration
     * records another directory for that member. */
    if (!incumbent_excludes(incumbent, applicant->process) ||
        applicant->incarnation != incumbent->incarnation || is_gone(incumbent, now_ms, timeout_ms))
        return APPLICANT_ADMITTED;
    if (incumbent->challenged_ms == 0 || incumbent->challenge.process == applicant->process)
        issue_challenge(incumbent, applicant, now_ms);
    return incumbent->answer.rival == applicant->process ? APPLICANT_REFUSED : APPLICANT_WAITS;
}

void incumbent_accept(struct incumbent *incumbent, const struct applicant *applicant)
{
    if (applicant->process == 0 || applicant->process == incumbent->process)
        return;
    *incumbent = (struct incumbent){ .process = applicant->process,
                                     .incarnation = applicant->incarnation,
                                     .must_evict = incumbent->process != 0 };
}

/* The answer proves that the connected process is alive only if it names the current newcomer as
 * its rival.  An answer to an earlier challenge may have been signed before that process died. */
void incumbent_on_answer(struct incumbent *incumbent, const struct claim *answer)
{
    if (answer->process != incumbent->process || answer->rival != incumbent->challenge.process)
        return;
    incumbent->answer = *answer;
    incumbent->challenged_ms = 0;
}

bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process)
{
    return process != 0 && incumbent->process != 0 && process != incumbent->process;
}
