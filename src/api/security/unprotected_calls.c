/* unprotected_calls.c - counts the requests that lack TLS or a credential, and are served only
 * because the flag --optional allows that.
 *
 * Besides the total, it counts how many of these requests are still open.  A client with a
 * long-running watch adds nothing more to the total, but it would still break if TLS or a
 * credential became mandatory. */
#include <api/security/unprotected_calls.h>

#include <api/api.h>
#include <api/call.h>
#include <tls/tls.h>

#include <string.h>

void unprotected_calls_begin(struct call *call, enum protection protection)
{
    struct unprotected_calls *calls = &call->worker->api->unprotected;
    struct unprotected_record *record = &calls->without[protection];
    char from[HTTP_PEER_MAX] = "";
    http_request_peer(call->http, from);
    call->lacks_protection[protection] = true;
    pthread_mutex_lock(&calls->lock);
    record->total++;
    record->open++;
    record->last_ms = call_now_ms(call);
    memcpy(record->last_from, from, sizeof from);
    pthread_mutex_unlock(&calls->lock);
}

void unprotected_calls_end(struct call *call)
{
    for (int i = 0; i < PROTECTIONS; i++) {
        if (!call->lacks_protection[i])
            continue;
        struct unprotected_calls *calls = &call->worker->api->unprotected;
        call->lacks_protection[i] = false;
        pthread_mutex_lock(&calls->lock);
        calls->without[i].open--;
        calls->without[i].last_ms = call_now_ms(call);
        pthread_mutex_unlock(&calls->lock);
    }
}

static void write_record(struct json *out, const struct call *call, const char *name,
                         enum protection protection)
{
    struct unprotected_calls *calls = &call->worker->api->unprotected;
    pthread_mutex_lock(&calls->lock);
    struct unprotected_record record = calls->without[protection];
    pthread_mutex_unlock(&calls->lock);
    json_open(out, name, '{');
    json_u64(out, "requests", record.total);
    json_u64(out, "open", record.open);
    if (record.total > 0) {
        json_u64(out, "quiet_ms", record.open > 0 ? 0 : call_now_ms(call) - record.last_ms);
        json_text(out, "last_from", record.last_from);
    }
    json_close(out, '}');
}

void unprotected_calls_write(struct json *out, const struct call *call)
{
    const struct api_config *config = &call->worker->api->config;
    json_open(out, "optional", '{');
    if (tls_is_optional(config->peer_tls)) {
        json_open(out, "peer-tls", '{');
        json_close(out, '}');
    }
    if (tls_is_optional(config->tls))
        write_record(out, call, "client-tls", PROTECTION_TLS);
    if (config->auth_is_optional)
        write_record(out, call, "auth", PROTECTION_AUTH);
    json_close(out, '}');
}
