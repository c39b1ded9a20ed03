/* member_lag.h - what the leader knows about a member's progress. */
#ifndef API_MONITORING_MEMBER_LAG_H
#define API_MONITORING_MEMBER_LAG_H

#include <base/arithmetic.h>
#include <raft/raft.h>
#include <wire/leader_view.h>
#include <wire/member_report.h>

/* Returns NULL if `view` is NULL, or lacks the member. */
static inline const struct info_member *member_progress(const struct leader_view *view, raft_id id)
{
    for (uint32_t i = 0; view != NULL && i < view->n; i++)
        if (view->members[i].id == id)
            return &view->members[i];
    return NULL;
}

/* A new leader assumes that a member has no entry at all, until that member answers. */
static inline bool member_has_answered(const struct info_member *progress)
{
    return progress != NULL && progress->silence_ms != UINT64_MAX;
}

/* Returns how many entries the member is behind the leader, or UINT64_MAX if that is unknown. */
static inline uint64_t member_lag(const struct leader_view *view, raft_id id)
{
    const struct info_member *progress = member_progress(view, id);
    if (!member_has_answered(progress) || progress->health == HEALTH_DOWN)
        return UINT64_MAX;
    return saturating_sub(view->last, progress->match);
}

#endif
