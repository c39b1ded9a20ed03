/* reload_options.c - POST /admin/reload makes the node read its options, certificates and keys
 * again.  The reload must run on the node's thread, so the request is handed to that
 * thread, and then back to its HTTP thread for the response. */
#include <api/api.h>
#include <api/call.h>
#include <api/monitoring/node_info.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>

#include <string.h>

struct reload {
    bool good;
    struct reloaded reloaded;
    struct error_text why;
};

void reloaded_add_refusal(struct reloaded *reloaded, const char *what, const struct error_text *why)
{
    text_append(reloaded->refused, sizeof reloaded->refused, "; ", what);
    text_append(reloaded->refused, sizeof reloaded->refused, ": ", why->text);
}

static void write_names(struct json *out, const char *name, const char *names)
{
    json_open(out, name, '[');
    while (*names != '\0') {
        size_t size = strcspn(names, ",");
        json_string(out, NULL, slice_of(names, size));
        names += size;
        if (*names == ',')
            names++;
    }
    json_close(out, ']');
}

static void reply(struct call *call)
{
    const struct reload *reload = call->ctx;
    struct json out;
    if (!reload->good) {
        call_reject(call, ERR_BAD_REQUEST, "fix it and try again; nothing has changed", "%s",
                    reload->why.text);
        return;
    }
    json_init_object(&out);
    write_names(&out, "changed", reload->reloaded.changed);
    write_names(&out, "needs_restart", reload->reloaded.needs_restart);
    write_names(&out, "files", reload->reloaded.files);
    info_write_text_or_null(&out, "refused", reload->reloaded.refused);
    call_reply_object(call, 200, &out);
}

static void run(struct call *call)
{
    const struct api_config *config = &call->worker->api->config;
    struct reload *reload = call->ctx;
    if (config->reload != NULL)
        reload->good = config->reload(config->arg, &reload->reloaded, &reload->why);
    else
        strcpy(reload->why.text, "this node has no options to reload");
    call_from_main(call, call->worker, reply);
}

void reload_post(struct call *call)
{
    call->ctx = memory_new(sizeof(struct reload));
    call_to_main(call, call->worker, run);
}
