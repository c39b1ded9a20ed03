/* space_alarm.h - informs the operator about disk space and the quota.  It provides warnings when
 * space gets low, the alarm `no_space`, and the figures in /status.
 *
 * Only space.c calls these functions.  It passes its latest measurement as `sample`. */
#ifndef NODE_SPACE_SPACE_ALARM_H
#define NODE_SPACE_SPACE_ALARM_H

#include <node/node.h>
#include <node/shared/node_private.h>
#include <node/space/space_sample.h>
#include <wire/command/command_result.h>

/* The state of the disk space alarm.  A zeroed struct means no alarm and no warning. */
struct space_alarm {
    bool is_raised;    /* True while this node or a majority is out of disk space. */
    uint64_t until_ms; /* The alarm ends at this time, unless its cause occurs again. */
    /* If the alarm is raised because a read transaction pins free pages, this is the pid of the
     * reading process.  Otherwise it is 0. */
    long pinned_by;

    /* The last time at which space was found to be low.  This field is reset to 0 once "space is no
     * longer low" has been logged. */
    uint64_t low_ms;
    uint64_t next_disk_warning_ms, next_quota_warning_ms;

    /* The value of the quota when a write was last refused for exceeding it, or 0.  Reset to 0 when
     * the quota changes, or the data shrinks below `refused_data_bytes`. */
    uint64_t refused_quota;
    /* After a write is refused for exceeding the quota, the alarm stays on until the data shrinks
     * below this size.  It is the size of the data at the last refusal, capped at the quota, so
     * that the alarm stays on while the data still exceeds the quota. */
    uint64_t refused_data_bytes;
    /* True if this node has logged a warning that its --quota differs from the leader's, and the
     * two still differ. */
    bool quotas_differ;
};

/* Raises or clears the `no_space` alarm according to a new measurement of the free space, and logs
 * any change. */
void space_alarm_on_sample(struct space_alarm *alarm, const struct node *node,
                           const struct space_sample *sample);
/* Raises the `no_space` alarm.  Call when the leader has refused a write for lack of space. */
void space_alarm_on_refusal(struct space_alarm *alarm, const struct node *node,
                            const struct space_sample *sample);
/* Records whether the quota is used up, judging by the `result` of an applied log entry. */
void space_alarm_on_applied(struct space_alarm *alarm, const struct node *node,
                            const struct command_result *result);
/* Clears the alarm's record that a write was refused for exceeding the quota.  Call when a snapshot
 * has replaced the state, because that refusal concerned the old state. */
void space_alarm_on_new_state(struct space_alarm *alarm);
/* Logs the warnings that are due.  Call once a second. */
void space_alarm_tick(struct space_alarm *alarm, const struct node *node,
                      const struct space_sample *sample);

/* Fills in the fields of *out that concern disk space and the quota. */
void space_alarm_status(const struct space_alarm *alarm, const struct node *node,
                        const struct space_sample *sample, struct node_status *out);

#endif
