/* space_alarm.h - informs the operator about disk space and the quota: the alarm `no_space`, the
 * warnings that precede it, and the figures in /status.  Only space.c calls these functions, and
 * passes its latest measurement as `sample`. */
#ifndef NODE_SPACE_SPACE_ALARM_H
#define NODE_SPACE_SPACE_ALARM_H

#include "../node_private.h"
#include "space_sample.h"

#include <holdfast/command_result.h>
#include <holdfast/node.h>

/* A zeroed struct is a node without an alarm or a warning. */
struct space_alarm {
    bool is_raised;    /* True while this node or a majority is out of disk space. */
    uint64_t until_ms; /* The alarm ends at this time, unless its cause occurs again. */
    /* The pid of the process whose read transaction causes the alarm, by keeping free pages from
     * being reused.  It is 0 if the alarm has another cause. */
    long pinned_by;

    uint64_t low_ms; /* When space was last found low; 0 once the end of that has been logged. */
    uint64_t next_disk_warning_ms, next_quota_warning_ms;

    /* The quota that last refused a write, and the size of the data at that time.  `refused_quota`
     * is 0 while the quota does not count as used up. */
    uint64_t refused_quota, refused_data_bytes;
    bool quotas_differ; /* True after the warning that this node's --quota is not the leader's. */
};

/* Raises or ends the alarm after a measurement, and logs the change. */
void space_alarm_on_sample(struct space_alarm *alarm, const struct node *node,
                           const struct space_sample *sample);
/* Raises the alarm because the leader has refused a write for lack of space. */
void space_alarm_on_refusal(struct space_alarm *alarm, const struct node *node,
                            const struct space_sample *sample);
/* Notes from the result of an applied entry whether the quota is used up. */
void space_alarm_on_applied(struct space_alarm *alarm, const struct node *node,
                            const struct command_result *result);
/* Forgets a refusal by the quota, because a snapshot has replaced the state. */
void space_alarm_on_new_state(struct space_alarm *alarm);
/* Logs the warnings that are due.  Call once a second. */
void space_alarm_tick(struct space_alarm *alarm, const struct node *node,
                      const struct space_sample *sample);

/* Fills in the members of *out that concern space and the quota. */
void space_alarm_status(const struct space_alarm *alarm, const struct node *node,
                        const struct space_sample *sample, struct node_status *out);

#endif
