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
 * claim against the newcomer, `applicant`.  The newcomer keeps reconnecting, and each attempt ends
 * up here.  An unanswered challenge therefore keeps its start time, or it would never time out. */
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
    /* This check only looks for a second process that runs on a copy of the connected peer's data
     * directory.  An applicant with another directory id (`incarnation`) is not a copy, so it is
     * admitted here.  The node refuses that applicant later with a more helpful reason, because the
     * configuration records a different directory for the member. */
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

/* A second process has appeared under the peer's id, so this node has challenged the connected
 * process to show that it is alive.  The answer counts only if it names that second process as its
 * rival.  An answer to an earlier challenge proves nothing, because the connected process may have
 * died since signing it. */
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
