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

/* Schedules a challenge to the peer's currently accepted process, because a second process,
 * `applicant`, has connected with the same member id.  To prove that it is still alive, the
 * accepted process must answer with a signed statement (claim.h).
 *
 * The applicant keeps reconnecting, and each attempt calls this function.  So an unanswered
 * challenge keeps its original start time.  Otherwise it would never time out. */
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
    /* The new process (`applicant`) has the same member id as the process that this node already
     * talks to (`incumbent`).  The danger is that both are running, on copies of one data
     * directory.  Admit the applicant at once in three cases:
     *   - There is no second process to conflict with.
     *   - The two data directories have different ids (`incarnation`), so they are not copies.
     *     The node checks that id later, and can give a better reason for a refusal.
     *   - The incumbent has disconnected or has stopped answering. */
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

/* Handles the answer to a challenge.  When a second process appears under a peer's member id, this
 * node challenges the first process, the incumbent, to prove that it is still alive.
 *
 * The answer must come from the incumbent, and its `rival` field must name the second process.  An
 * answer that names another rival is from an earlier challenge, and the incumbent may have died
 * since then. */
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
