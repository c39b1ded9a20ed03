/* comparison.c - compares a folder with a prefix, and reports the differences. */
#include <cli/folder/comparison.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/paths.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/progress_report.h>
#include <cli/folder/diff.h>
#include <cli/session/output.h>
#include <holdfast/client.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { APPLIED_SHOWN_MAX = 20 };

/* ---- reading keys */

static void add_key(struct listing *keys, const struct holdfast_kv *kv)
{
    size_t skipped = keys->root->size;
    struct slice name = slice_of((const char *)kv->key.data + skipped, kv->key.size - skipped);
    if (listing_is_hidden(name))
        keys->hidden++;
    else
        listing_add(keys, kv->expires ? LISTED_PROTECTED : LISTED_PLAIN, name)->value =
            blob_copy(slice_of(kv->value.data, kv->value.size));
}

int comparison_read_keys(struct session *session, struct listing *out)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    struct holdfast_call call = session->call;
    struct pager pager = { .range = &range, .call = &call };
    range.prefix = holdfast_bytes(out->root->data, out->root->size);
    call.flags = HOLDFAST_RAW_VALUES;
    while (pager_next(session, &pager)) {
        for (size_t i = 0; i < pager.page->n_kvs; i++)
            add_key(out, &pager.page->kvs[i]);
        progress_line_show("reading", out->n, 0, "key");
    }
    progress_line_clear();
    out->revision = pager.revision;
    if (pager.failure == NULL)
        client_update_prompt(session, pager.page);
    return pager_finish(session, &pager);
}

/* ---- comparing */

static bool is_push(const struct comparison *c)
{
    return c->target == &c->keys;
}

static const char *kept_noun(const struct comparison *c)
{
    return is_push(c) ? "leased key" : "foreign file";
}

/* Returns true if `other`, an item of the target, will be gone before `item` is written.  Otherwise
 * prints an error. */
static bool gives_way(const struct comparison *c, const struct client_flags *flags,
                      const struct listed *item, const struct listed *other)
{
    bool is_removable = other->kind == LISTED_PLAIN || other->kind == LISTED_FOLDER;
    if (is_removable && flags->deletes)
        return true;
    const char *noun = is_push(c) ? "key" : "file";
    if (other->kind == LISTED_PROTECTED)
        noun = is_push(c) ? kept_noun(c) : "link or special file";
    else if (other->kind == LISTED_FOREIGN)
        noun = kept_noun(c);
    else if (other->kind != LISTED_PLAIN)
        noun = other->kind == LISTED_FOLDER ? "folder" : "hidden file";
    return print_failure("the %s %s is in the way of the %s %s; nothing was changed; %s", noun,
                         QUOTED_PATH(c->target, other->name), is_push(c) ? "file" : "key",
                         QUOTED_PATH(c->source, item->name),
                         is_removable ? "--delete removes it" : "remove one of the two");
}

/* "a" and "a/b" cannot both be files.  A push refuses such a pair too, because no pull would work
 * after it. */
static bool has_free_place(const struct comparison *c, const struct client_flags *flags,
                           const struct listed *item)
{
    const char *name = item->name.data;
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        const struct listed *above =
            listing_find(c->target, slice_of(name, (size_t)(slash - name)));
        if (above != NULL && !gives_way(c, flags, item, above))
            return false;
    }
    char text[LISTING_NAME_MAX + sizeof "/"];
    struct slice folder = slice_of(text, (size_t)snprintf(text, sizeof text, "%s/", name));
    size_t below = listing_seek(c->source, folder);
    if (listing_has_prefix_at(c->source, below, folder))
        return print_failure("the keys %s and %s cannot both be files; nothing was changed; delete "
                             "one of them",
                             QUOTED_PATH(c->source, item->name),
                             QUOTED_PATH(c->source, c->source->items[below].name));
    below = listing_seek(c->target, folder);
    for (; listing_has_prefix_at(c->target, below, folder); below++)
        if (!gives_way(c, flags, item, &c->target->items[below]))
            return false;
    return true;
}

static bool has_other_permissions(const struct client_flags *flags, const struct listed *file)
{
    return flags->permissions != 0 && file->permissions != flags->permissions;
}

static bool find_differences(struct comparison *c, const struct client_flags *flags)
{
    c->differences = memory_new_array(c->source->n + c->target->n + 1, sizeof *c->differences);
    for (size_t i = 0; i < c->source->n; i++) {
        const struct listed *after = &c->source->items[i];
        const struct listed *before = listing_find(c->target, after->name);
        if (!has_free_place(c, flags, after))
            return false;
        if (before != NULL && before->value != NULL && !has_other_permissions(flags, before) &&
            slice_equal(blob_slice(before->value), blob_slice(after->value)))
            continue;
        if (before != NULL && before->kind == LISTED_PROTECTED)
            return gives_way(c, flags, after, before);
        c->differences[c->n++] = (struct difference){ after->name, before, after };
    }
    c->n_puts = c->n;
    for (size_t i = 0; flags->deletes && i < c->target->n; i++) {
        const struct listed *before = &c->target->items[i];
        if (listing_find(c->source, before->name) != NULL)
            continue;
        if (before->kind == LISTED_PLAIN)
            c->differences[c->n++] = (struct difference){ before->name, before, NULL };
        c->kept += before->kind == LISTED_PROTECTED || before->kind == LISTED_FOREIGN;
    }
    return true;
}

/* With an unset variable, "env/$NAME" names the parent of the prefix that a push was meant for. */
static bool deletes_unrelated(const struct comparison *c)
{
    for (size_t i = 0; i < c->source->n; i++)
        if (listing_find(c->target, c->source->items[i].name) != NULL)
            return false;
    return c->n > c->n_puts;
}

/* ---- reporting */

/* In the header of a diff, patch(1) takes a space for the end of a name unless a tab follows. */
static void print_path(const char *label, const struct listing *listing, const struct listed *item,
                       bool is_header)
{
    struct blob *path =
        item != NULL ? listing_path(listing, item->name) : blob_copy(slice_text("/dev/null"));
    fputs(label, stdout);
    client_print_key(holdfast_bytes(path->data, path->size), false);
    puts(is_header && memchr(path->data, ' ', path->size) != NULL ? "\t" : "");
    blob_unref(path);
}

static struct slice value_of(const struct listed *item)
{
    return item != NULL ? blob_slice(item->value) : slice_text("");
}

static void print_diff(const struct comparison *c, const struct client_flags *flags,
                       const struct difference *d)
{
    print_path("--- ", c->target, d->before, true);
    print_path("+++ ", c->source, d->after, true);
    /* With a prefix that is too short, what only the prefix has may be other people's secrets.  So
     * may the files that a pull would delete. */
    if (d->after == NULL || (d->before == NULL && !is_push(c)))
        return;
    if (d->before != NULL && has_other_permissions(flags, d->before))
        printf("permissions: %o, then %o\n", (unsigned)d->before->permissions, flags->permissions);
    if (d->before != NULL && d->before->value == NULL)
        puts("the file is unreadable, or too large to show");
    else
        diff_print(value_of(d->before), blob_slice(d->after->value));
}

static const char *action_of(const struct difference *d)
{
    if (d->after == NULL)
        return "delete";
    return d->before == NULL ? "add" : "change";
}

bool comparison_only_shows(const struct client_flags *flags)
{
    return flags->dry_run || flags->check;
}

/* A pipe or a file is often the log of a job, which more people may read than the keys. */
static bool shows_values(const struct client_flags *flags)
{
    return flags->diff || (flags->dry_run && isatty(STDOUT_FILENO));
}

static void print_differences(const struct comparison *c, const struct client_flags *flags,
                              bool with_values)
{
    size_t shown =
        comparison_only_shows(flags) || c->n < APPLIED_SHOWN_MAX ? c->n : APPLIED_SHOWN_MAX;
    for (size_t i = 0; i < shown && !ferror(stdout); i++) {
        const struct difference *d = &c->differences[i];
        if (with_values) {
            print_diff(c, flags, d);
        } else {
            fputs(action_of(d), stdout);
            print_path("\t", c->target, d->after != NULL ? d->after : d->before, false);
        }
    }
    if (shown < c->n)
        printf("... and %zu more\n", c->n - shown);
}

static void print_summary(const struct comparison *c, const struct client_flags *flags)
{
    if (c->n == 0)
        fputs("nothing to change", stdout);
    else if (comparison_only_shows(flags))
        printf("would write %zu, delete %zu", c->n_puts, c->n - c->n_puts);
    else
        printf("wrote %zu, deleted %zu", c->n_puts, c->n - c->n_puts);
    if (c->kept > 0)
        printf(", kept %s", COUNTED(c->kept, kept_noun(c)));
    if (c->source->hidden > 0)
        printf(", skipped %s", COUNTED(c->source->hidden, "hidden name"));
    printf(", revision %" PRIu64 "\n", c->revision);
}

static void print_json(const struct comparison *c, const struct client_flags *flags)
{
    struct json json;
    json_init_object(&json);
    json_open(&json, "changes", '[');
    for (size_t i = 0; i < c->n; i++) {
        json_open(&json, NULL, '{');
        json_text(&json, "action", action_of(&c->differences[i]));
        json_bytes(&json, "name", c->differences[i].name);
        json_close(&json, '}');
    }
    json_close(&json, ']');
    json_u64(&json, "written", c->n_puts);
    json_u64(&json, "deleted", c->n - c->n_puts);
    json_u64(&json, "kept", c->kept);
    json_u64(&json, "hidden", c->source->hidden);
    json_bool(&json, "dry_run", comparison_only_shows(flags));
    json_u64(&json, "revision", c->revision);
    if (c->undo != NULL)
        json_text(&json, "undo", c->undo);
    json_print_object(&json, stdout);
}

/* ---- the command */

static int compare_and_apply(struct session *session, const struct direction *direction,
                             struct comparison *c)
{
    const struct client_flags *flags = &session->flags;
    int status = direction->read(session, c);
    if (status != COMMAND_OK)
        return status;
    if (!find_differences(c, flags))
        return COMMAND_USAGE;
    if (is_push(c) && !flags->yes && deletes_unrelated(c)) {
        /* The source may be the wrong one too, so show none of its values. */
        if (comparison_only_shows(flags) && !flags->json)
            print_differences(c, flags, false);
        fflush(stdout);
        print_failure(
            "%s has no name in common with %s, so --delete would remove all its keys, such "
            "as %s; nothing was changed; if you want that, add --yes",
            QUOTED_ROOT(c->target), QUOTED_ROOT(c->source),
            QUOTED_PATH(c->target, c->differences[c->n_puts].name));
        return COMMAND_USAGE;
    }
    c->revision = c->keys.revision;
    if ((c->n > 0 || !is_push(c)) && !comparison_only_shows(flags))
        status = direction->apply(session, c);
    if (status == COMMAND_OK && flags->json) {
        print_json(c, flags);
    } else if (status == COMMAND_OK) {
        print_differences(c, flags, shows_values(flags));
        print_summary(c, flags);
    }
    fflush(stdout);
    if (comparison_only_shows(flags) && direction->preview != NULL &&
        !direction->preview(session, c))
        status = COMMAND_FAILED;
    if (c->undo_reverts_later_changes)
        fputs("holdfast: the undo of this push also reverts later changes of the prefix\n", stderr);
    if (c->undo != NULL && (!flags->json || status != COMMAND_OK))
        fprintf(stderr, "to undo: %s\n", c->undo);
    return flags->check && c->n > 0 ? COMMAND_FAILED : status;
}

int comparison_run(struct session *session, const struct direction *direction, const char *folder,
                   char *prefix)
{
    struct comparison c = { .folder = folder, .ctx = direction->ctx };
    struct holdfast_bytes root;
    struct error_text why;
    if (session->flags.diff && !comparison_only_shows(&session->flags))
        return usage_error("--diff needs --dry-run or --check");
    if (session->flags.diff && session->flags.json)
        return usage_error("--diff prints text; leave out --output=json");
    if (!client_key(&session->flags, prefix, &root))
        return COMMAND_USAGE;
    /* An unset variable of a script must not select all keys. */
    if (root.size == 0)
        return usage_error("the prefix is empty; name one, such as app/");
    if (folder[0] == '\0')
        return usage_error("the folder's name is empty; for the current folder, write a dot");
    if (!path_check_argument(folder, &why))
        return usage_error("%s", why.text);
    listing_init(&c.keys, slice_of(root.data, root.size));
    listing_init(&c.files, slice_text(folder));
    c.source = direction->is_push ? &c.files : &c.keys;
    c.target = direction->is_push ? &c.keys : &c.files;
    int status = compare_and_apply(session, direction, &c);
    free(c.undo);
    free(c.differences);
    listing_fini(&c.files);
    listing_fini(&c.keys);
    return status;
}
