/* alarms.c - derives the alarms from the node's status.  An alarm has no state of its own, so it
 * ends with its cause. */
#include "alarms.h"

#include "tls_status.h"

#include <holdfast/admission.h>
#include <holdfast/limits.h>

enum { SLOW_DISK_US = 250 * 1000 };

const char *alarm_name(enum alarm alarm)
{
    static const char *const names[ALARMS] = {
        [ALARM_DISK_STALLED] = "disk_stalled",
        [ALARM_DISK_SLOW] = "disk_slow",
        [ALARM_NETWORK_SLOW] = "network_slow",
        [ALARM_CLOCK_WRONG] = "clock_wrong",
        [ALARM_NO_SPACE] = "no_space",
        [ALARM_QUOTA] = "quota",
        [ALARM_STATE_DAMAGED] = "state_damaged",
        [ALARM_STATE_DIFFERS] = "state_differs",
        [ALARM_STATE_UNDECIDED] = "state_undecided",
        [ALARM_CERTIFICATE_EXPIRES] = "certificate_expires",
        [ALARM_AUTH_OPEN] = "auth_open",
        [ALARM_IMPORTING] = "importing",
        [ALARM_SPLIT] = "split",
        [ALARM_UNKNOWN_ENTRY] = "unknown_entry",
    };
    return names[alarm];
}

void alarms_of(const struct api *api, const struct node_status *status, bool raised[ALARMS])
{
    const struct admission *admission = api->config.admission;
    raised[ALARM_DISK_STALLED] = status->disk_stalled;
    raised[ALARM_DISK_SLOW] =
        status->log_write_us > SLOW_DISK_US || (status->degraded >> DEGRADED_DISK & 1);
    raised[ALARM_NETWORK_SLOW] = status->degraded >> DEGRADED_NETWORK & 1;
    raised[ALARM_CLOCK_WRONG] = status->degraded >> DEGRADED_CLOCK & 1;
    raised[ALARM_NO_SPACE] = status->no_space;
    raised[ALARM_QUOTA] = status->at_quota;
    raised[ALARM_STATE_DAMAGED] = status->repairing;
    raised[ALARM_STATE_DIFFERS] = status->divergence == DIVERGENCE_CONFIRMED;
    raised[ALARM_STATE_UNDECIDED] = status->divergence == DIVERGENCE_UNDECIDED;
    raised[ALARM_CERTIFICATE_EXPIRES] =
        tls_status_days_left(api, status->wall_ms) < CERTIFICATE_WARN_DAYS;
    raised[ALARM_AUTH_OPEN] =
        status->has_identities && !status->auth_enabled &&
        (admission == NULL || !admission_requires_auth(admission) || api->config.auth_is_optional);
    raised[ALARM_IMPORTING] = status->importing;
    raised[ALARM_SPLIT] = status->split;
    raised[ALARM_UNKNOWN_ENTRY] = status->unknown_entry != 0;
}
