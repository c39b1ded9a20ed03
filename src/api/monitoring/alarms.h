/* alarms.h - what is wrong with this node, as /status lists it.  To add an alarm: a name here, its
 * condition in alarms.c, and its meaning in holdfast-api(7). */
#ifndef API_ALARMS_H
#define API_ALARMS_H

#include <holdfast/node.h>

struct api;

enum alarm {
    ALARM_DISK_STALLED,
    ALARM_DISK_SLOW,
    ALARM_NETWORK_SLOW,
    ALARM_CLOCK_WRONG,
    ALARM_NO_SPACE,
    ALARM_QUOTA,
    ALARM_STATE_DAMAGED,
    ALARM_STATE_DIFFERS,
    ALARM_STATE_UNDECIDED,
    ALARM_CERTIFICATE_EXPIRES,
    ALARM_AUTH_OPEN,
    ALARM_IMPORTING,
    ALARM_SPLIT,
    ALARM_UNKNOWN_ENTRY,
    ALARMS
};

const char *alarm_name(enum alarm alarm);
void alarms_of(const struct api *api, const struct node_status *status, bool raised[ALARMS]);

#endif
