/* environment.h - turns the keys under a prefix into environment variables: db/host is DB_HOST. */
#ifndef CLI_WATCH_ENVIRONMENT_H
#define CLI_WATCH_ENVIRONMENT_H

#include <base/error_text.h>
#include <cli/session/session.h>
#include <cli/subprocess/subprocess.h>
#include <holdfast/client.h>

#include <stddef.h>

struct entry;

struct environment {
    struct subprocess_variable *variables; /* Sorted by name.  A NULL name ends the array. */
    size_t n;

    /* The rest is private.  Each key has an entry, which owns the strings of its variable. */
    struct entry *entries;
    size_t n_entries, bytes;
};

/* Reads the keys of one revision into *out.  Returns false if that fails.  Then *failure is the
 * failed call, which the caller frees; or it is NULL, and `why` says why the keys are unfit.
 *
 * A variable that this process has is left out, with a message if its value differs.  But if
 * logins set that variable, the difference makes the keys unfit. */
bool environment_read(const struct session *session, struct holdfast_bytes prefix,
                      struct environment *out, struct holdfast_result **failure,
                      struct error_text *why);
bool environment_equals(const struct environment *a, const struct environment *b);
void environment_fini(struct environment *environment);

#endif
