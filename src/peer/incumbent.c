/* incumbent.c - decides which process a node talks to when two processes use the same member id.
 * incumbent.h has the rules. */
#include <peer/incumbent.h>

static bool has_timed_out(uint64_t since_ms, uint64_t now_ms, uint32_t timeout_ms)
{
    return since_ms != 0 && now_ms >= since_ms + timeout_ms;
}

static bool is_gone(const struct incumbent *incumbent, uint64_t now_ms, uint32_t timeout_ms)
{
    return incumbent->heard_ms == 0 || has_timed_out(incumbent->heard_ms, now_ms, timeout_ms) ||
           has_timed_out(incumbent->challenged_ms, now_ms, timeout_ms);
}

/* Schedules a challenge to the incumbent.  The challenge names `applicant`, and passes on the
 * applicant's attestation, if any.
 *
 * The applicant keeps reconnecting, and each attempt calls this function.  If each call reset
 * `challenged_ms`, the challenge would never time out.  So only the first call sets it. */
static void issue_challenge(struct incumbent *incumbent, const struct applicant *applicant,
                            uint64_t now_ms)
{
    bool has_attestation = applicant->attestation.process == applicant->process;
    incumbent->challenge = has_attestation ? applicant->attestation
                                           : (struct attestation){ .process = applicant->process };
    if (incumbent->challenged_ms == 0)
        incumbent->challenged_ms = now_ms;
    incumbent->must_challenge = true;
}

enum admission_verdict incumbent_judge(struct incumbent *incumbent,
                                       const struct applicant *applicant, uint64_t now_ms,
                                       uint32_t timeout_ms)
{
    bool is_second_process = incumbent_excludes(incumbent, applicant->process);
    if (!is_second_process)
        return APPLICANT_ADMITTED;
    bool has_same_directory_id = applicant->incarnation == incumbent->incarnation;
    /* This function only guards against two processes that run on copies of one data directory.  So
     * admit a process whose directory has another id (`incarnation`).  The caller checks the
     * process's identity next, and can still refuse the process. */
    if (!has_same_directory_id)
        return APPLICANT_ADMITTED;
    if (is_gone(incumbent, now_ms, timeout_ms))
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

void incumbent_on_answer(struct incumbent *incumbent, const struct attestation *answer)
{
    if (answer->process != incumbent->process)
        return;
    /* The challenge names the applicant's random process id, and the answer repeats that id in
     * `answer->rival`. */
    uint64_t latest_applicant = incumbent->challenge.process;
    bool answers_latest_challenge = answer->rival == latest_applicant;
    /* A late answer to an earlier challenge does not prove that its sender is still alive. */
    if (!answers_latest_challenge)
        return;
    incumbent->answer = *answer;
    incumbent->challenged_ms = 0;
}

bool incumbent_excludes(const struct incumbent *incumbent, uint64_t process)
{
    return process != 0 && incumbent->process != 0 && process != incumbent->process;
}
