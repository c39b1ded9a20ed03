/* import_survey.c - reads all of etcd's keys without importing them.  It computes a checksum over
 * the keys, and reports those that exceed Holdfast's limits. */
#include <tools/etcd_import/import_survey.h>

#include <api/etcd/etcd.pb-c.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <tools/etcd_import/etcd_channel.h>
#include <tools/etcd_import/import.h>
#include <wire/checksum.h>
#include <wire/command/command_import.h>

#include <inttypes.h>
#include <stdio.h>

enum { PROGRESS_MS = 5000 };

bool import_is_progress_due(void)
{
    static uint64_t last_ms;
    uint64_t now_ms = clock_monotonic_ms();
    bool is_due = last_ms != 0 && now_ms - last_ms >= PROGRESS_MS;
    if (last_ms == 0 || is_due)
        last_ms = now_ms;
    return is_due;
}

void import_show_progress(const char *verb, const struct etcd_scan *scan)
{
    if (import_is_progress_due())
        fprintf(stderr, "%s %" PRIu64 " of %s\n", verb, scan->keys,
                COUNTED(scan->keys + scan->keys_left, "key"));
}

int import_fail_etcd(const struct etcd *etcd)
{
    const char *text = etcd->error.why.text, *advice = "";
    /* If `db` is set, the server is a Holdfast cluster that speaks etcd's API.  Give no hint then,
     * because the hints below name flags that apply only to a real etcd. */
    if (etcd->db != NULL)
        advice = "";
    else if (etcd_failed_with(etcd, "user name is empty")) /* etcd has no code for it */
        advice = "; give --etcd-user and --etcd-password-file";
    else if (etcd->error.cause == CHANNEL_TLS_ALERT && etcd->config.cert == NULL)
        advice = "; give --etcd-cert and --etcd-key";
    else if (etcd->error.cause == CHANNEL_UNTRUSTED && etcd->config.cacert == NULL)
        advice = "; give --etcd-cacert";
    else if (etcd->error.cause == CHANNEL_CLOSED && !etcd->config.tls)
        advice = "; if it uses TLS, give an https URL";
    return command_fail(COMMAND_NO_CLUSTER, "%s at %s: %s%s", etcd_label(etcd), etcd->url, text,
                        advice);
}

bool import_is_within(const char *subject, struct slice key, uint64_t n, const char *unit,
                      uint64_t max)
{
    if (n <= max)
        return true;
    fputs(subject, stderr);
    if (key.size > 0)
        text_quote(stderr, key, IMPORT_SHOWN_MAX);
    fprintf(stderr, " has %" PRIu64 " %s; the limit is %" PRIu64 "\n", n, unit, max);
    return false;
}

bool import_item_fits(const struct kv_item *item)
{
    return import_is_within("the key ", item->key, item->key.size, "bytes", KEY_SIZE_MAX) &&
           import_is_within("the value of ", item->key, item->value.size, "bytes", VALUE_SIZE_MAX);
}

int import_refuse_data(void)
{
    return command_fail(IMPORT_REFUSED, "change or delete that in etcd first");
}

/* Reads all keys, and collects their checksum and the lease ids in `out`.  The server behind `etcd`
 * is a real etcd, or a Holdfast cluster that speaks etcd's API. */
bool import_survey(struct etcd *etcd, struct survey *out)
{
    while (!out->scan.ended) {
        const Etcd__RangeResponse *page = etcd_next_page(etcd, &out->scan);
        if (page == NULL)
            break;
        for (size_t i = 0; i < page->n_kvs; i++) {
            const struct kv_item item = etcd_item(page->kvs[i]);
            out->digest += import_digest(&item, checksum(0, item.value));
            out->exceeds_limit |= !import_item_fits(&item);
            if (out->visit != NULL)
                out->visit(&item);
            /* Collect lease ids from the keys too, because the list that etcd_add_leases fetches
             * below can be incomplete.  The server may be Holdfast, serving etcd's API, and
             * Holdfast does not list the leases of keys that have their own time to live. */
            lease_ids_add(&out->leases, item.lease);
        }
        import_show_progress("read", &out->scan);
    }
    etcd_scan_clear(&out->scan);
    return out->scan.ended && etcd_add_leases(etcd, &out->leases);
}
