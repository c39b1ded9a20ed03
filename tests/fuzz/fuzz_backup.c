/* fuzz_backup.c - a stream of rows, read as `restore` does and in small parts as a follower does.
 * Each input is tried as it is, and with its checksums corrected. */
#include "tests/fuzz/fuzz.h"

#include <backup/backup_label.h>
#include <statemachine/statemachine_checks.h>
#include <storage/snapshot/state_stream.h>
#include <storage/snapshot/stream_view.h>

#include <sys/param.h>

static enum err read_stream(struct slice bytes, size_t part, struct state_store *view,
                            struct verifier *verifier)
{
    struct stream_reader reader;
    enum err err = OK;
    verifier_init(verifier, &statemachine_checks);
    stream_reader_init(&reader, verifier, view != NULL ? stream_view_add : NULL, view);
    for (size_t at = 0; err == OK && at < bytes.size; at += part)
        err = row_decoder_feed(&reader.decoder,
                               slice_of((const char *)bytes.data + at, MIN(part, bytes.size - at)));
    err = state_stream_end(&reader, err);
    row_stream_fini(&reader.decoder.stream);
    return err;
}

static enum err find_row(void *arg, const struct stream_row *row)
{
    struct state_store *view = arg;
    struct slice value;
    FUZZ_MUST(view->ops->get(view, row->table, row->key, &value) == OK);
    FUZZ_MUST(slice_equal(value, row->value));
    return OK;
}

static void check(struct slice bytes)
{
    struct verifier whole, in_parts;
    struct state_store *view = stream_view_new();
    enum err err = read_stream(bytes, bytes.size, view, &whole);
    FUZZ_MUST(read_stream(bytes, 1 + bytes.size % 61, NULL, &in_parts) == err);
    FUZZ_MUST(whole.keys == in_parts.keys && (err == OK) == (whole.fault.text[0] == '\0'));
    FUZZ_MUST(state_stream_scan(view, NULL, find_row, view) == OK);
    if (err == OK && verifier_load(&whole, view) == OK)
        FUZZ_MUST(whole.info.size == bytes.size && whole.info.checksum == checksum(0, bytes));
    struct backup_label label;
    if (backup_label_read(view, &label) == OK)
        FUZZ_MUST(label.highest.revision <= INT64_MAX / 2);
    view->ops->close(view);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct blob *sealed = blob_copy(slice_of(data, size));
    uint64_t sum = 0;
    for (size_t at = 0; at + 8 <= size;) {
        size_t end = at == 0 ? 24 : at + 8 + little_endian_get(data + at, 4);
        if (end + 8 <= size)
            little_endian_put(sealed->data + end,
                              sum = checksum(sum, slice_of(data + at, end - at)), 8);
        at = end + 8;
    }
    check(slice_of(data, size));
    check(blob_slice(sealed));
    blob_unref(sealed);
    return 0;
}
