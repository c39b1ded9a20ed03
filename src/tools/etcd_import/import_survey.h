/* import_survey.h - scans all of etcd's keys, and checks that the keys and values are within
 * Holdfast's limits.  The scan imports nothing.  This module also prints the messages that all
 * modes of etcd-import share. */
#ifndef TOOLS_ETCD_IMPORT_IMPORT_SURVEY_H
#define TOOLS_ETCD_IMPORT_IMPORT_SURVEY_H

#include <base/slice.h>
#include <tools/etcd_import/etcd_client.h>
#include <wire/kv.h>

struct survey {
    void (*visit)(const struct kv_item *item); /* If not NULL, this is called for each key. */
    struct etcd_scan scan;
    struct lease_ids leases; /* Collects the ids of all leases.  The caller frees leases.at. */
    uint64_t digest;         /* A checksum of all keys: the sum of import_digest for each key. */
    bool exceeds_limit;      /* True if a key or a value is too large for Holdfast. */
};
/* Reads all keys and the list of leases from etcd, and summarizes them in *out.  Prints each key
 * that is too large for Holdfast.  The caller first zeroes *out, and may then set `out->visit` and
 * `out->scan.revision`.  Returns false if a call to etcd has failed. */
bool import_survey(struct etcd *etcd, struct survey *out);

/* Returns true if `n` is at most `max`.  Otherwise it prints a line such as `the key "a" has 9000
 * bytes; the limit is 8192`, where "the key " is `subject` and "bytes" is `unit`.  `key` may be
 * empty. */
bool import_is_within(const char *subject, struct slice key, uint64_t n, const char *unit,
                      uint64_t max);
/* Returns true if Holdfast can store the key and its value.  Otherwise it prints which of them is
 * too large. */
bool import_item_fits(const struct kv_item *item);
/* Call this after printing the data that exceeds a limit.  It asks the user to change that data,
 * and returns IMPORT_REFUSED. */
int import_refuse_data(void);

/* Returns true at most once in five seconds, to limit the rate of progress messages. */
bool import_is_progress_due(void);
/* Prints a line such as "copied 100 of 5000 keys" if a progress message is due. */
void import_show_progress(const char *verb, const struct etcd_scan *scan);
/* Prints etcd->error, and adds a hint if the likely cause is a missing command-line flag.  Returns
 * the exit status. */
int import_fail_etcd(const struct etcd *etcd);

#endif
