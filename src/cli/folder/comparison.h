/* comparison.h - what `push` and `pull` share.  Both list a source and a target, compare them, and
 * then either show the changes or apply them to the target.  Only the last step differs. */
#ifndef CLI_FOLDER_COMPARISON_H
#define CLI_FOLDER_COMPARISON_H

#include <base/slice.h>
#include <cli/folder/listing.h>
#include <cli/session/client_flags.h>
#include <cli/session/session.h>

/* `before` is the target's item, or NULL if it is new.  `after` is the source's item, or NULL if
 * the target's is deleted. */
struct difference {
    struct slice name;
    const struct listed *before, *after;
};

struct comparison {
    struct listing keys, files;
    const struct listing *source, *target;
    const char *folder;
    void *ctx; /* The direction's. */
    /* The puts in the order of their names, and then the deletes. */
    struct difference *differences;
    size_t n, n_puts;
    uint64_t kept; /* The number of protected and foreign items that --delete leaves alone. */
    /* `apply` sets these for a push: the last revision written, and the command that undoes the
     * push.  The comparison frees the command. */
    uint64_t revision;
    char *undo;
    bool undo_reverts_later_changes;
};

struct direction {
    bool is_push;
    /* Reads both sides, with comparison_read_keys and folder_read.h. */
    int (*read)(struct session *session, struct comparison *comparison);
    /* Called instead of `apply` by --dry-run and --check.  Returns false if `apply` would be
     * refused.  May be NULL. */
    bool (*preview)(const struct session *session, const struct comparison *comparison);
    /* For a push, called only if there are differences. */
    int (*apply)(struct session *session, struct comparison *comparison);
    void *ctx;
};

/* These functions, and those of a direction, print their errors and return an exit status. */
int comparison_run(struct session *session, const struct direction *direction, const char *folder,
                   char *prefix);
int comparison_read_keys(struct session *session, struct listing *out);

bool comparison_only_shows(const struct client_flags *flags);

#endif
