/* change_page.h - a batch ("page") of changes that many watches share, with its encodings.
 *
 * Watches on the same keys at the same position in the history need the same bytes.  So the node
 * reads their changes once, and gives each watch a reference to the same page.  The first watch
 * that sends the page in some format, such as protobuf, stores the encoded bytes in the page, and
 * the other watches reuse those bytes.  The encodings are freed with the page, so they cannot
 * become stale.
 *
 * Any thread that holds a reference may call these functions. */
#ifndef NODE_CHANGE_PAGE_H
#define NODE_CHANGE_PAGE_H

#include <base/blob.h>
#include <wire/kv.h>

struct change_page;

/* No client's memory limit covers the cached encodings, so their number and size are limited here.
 * An encoding that does not fit is made anew for each watch. */
enum {
    CHANGE_PAGE_ENCODINGS_MAX = 8,
    /* All encodings of a page together have at most CHANGE_PAGE_GROWTH_MAX times the size of its
     * changes, plus CHANGE_PAGE_EXTRA_BYTES.  The extra bytes are for short changes, whose JSON
     * consists mostly of field names. */
    CHANGE_PAGE_GROWTH_MAX = 4,
    CHANGE_PAGE_EXTRA_BYTES = 64 * 1024,
};

/* Takes ownership of `changes`, and returns a page with one reference. */
struct change_page *change_page_new(struct encoded_items changes);
struct change_page *change_page_ref(struct change_page *page); /* Returns `page`. */
void change_page_unref(struct change_page *page);              /* Does nothing for NULL. */
/* Returns the changes, which stay valid as long as the page.  For NULL, returns no changes. */
const struct encoded_items *change_page_changes(const struct change_page *page);

/* Describes one way to encode a page.  The page uses this struct as the key of its cache of encoded
 * bytes, so two equal structs must produce the same bytes for the page. */
struct change_format {
    /* Encodes the page, and returns a new reference to the bytes. */
    struct blob *(*encode)(void *arg);
    /* All settings on which the result of `encode` depends.  Unused elements are 0. */
    uint64_t settings[5];
};

/* Returns a new reference to the bytes of `page` in `format`.  Calls format->encode(arg) only if
 * the page does not have those bytes yet.  Threads do not wait for each other, so two threads that
 * ask at the same moment may both encode the page. */
struct blob *change_page_encode(struct change_page *page, const struct change_format *format,
                                void *arg);

#endif
