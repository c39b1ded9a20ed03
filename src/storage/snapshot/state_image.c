/* state_image.c - verifies the live state, and keeps the verified pages in place to be copied. */
#include "state_image.h"
#include "scrub.h"

enum err state_image_open(struct state_image *image, struct state_env *state)
{
    struct verifier verifier;
    *image = (struct state_image){ .state = state_env_ref(state), .pages = image_new() };
    if (mdb_txn_begin(state->env, NULL, MDB_RDONLY, &image->txn) != 0)
        return ERR_OVERLOADED; /* no free reader slot */
    verifier_init(&verifier, NULL);
    verifier.image = image->pages;
    enum err err = scrub_verify(state, &verifier);
    image->info = verifier.info;
    image->info.size = image_size(image->pages);
    return err;
}

static enum err add_part(void *arg, uint64_t offset, const void *bytes, size_t size)
{
    (void)offset;
    checksum_stream_add(arg, slice_of(bytes, size));
    return OK;
}

enum err state_image_checksum(struct state_image *image)
{
    struct checksum_stream *stream = checksum_stream_new();
    enum err err = image_read_all(image->pages, add_part, stream);
    image->info.checksum = checksum_stream_end(stream);
    return err;
}

enum err state_image_load(struct state_image *image, const struct state_checks *checks)
{
    if (checks == NULL)
        return OK;
    struct state_store *view = state_lmdb_view_new(image->state);
    state_lmdb_view_set(view, image->txn);
    enum err err = checks->load(view);
    view->ops->close(view);
    return err;
}

void state_image_close(struct state_image *image)
{
    if (image->txn != NULL)
        mdb_txn_abort(image->txn);
    image_free(image->pages);
    state_env_unref(image->state);
    *image = (struct state_image){ 0 };
}
