/* tracer.c - chooses the requests to trace, and exports their spans to the collector.  Finished
 * spans wait in a queue.  The tracer's thread sends them once a second, or earlier if the queue is
 * half full. */

#include <base/blob.h>
#include <base/encoding/hex.h>
#include <base/encoding/json.h>
#include <base/job_queue.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/os/thread.h>
#include <base/panic.h>
#include <base/slice.h>
#include <trace/trace.h>

#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    QUEUE_BYTES_MAX = 4096 * sizeof(struct trace_span),
    EXPORT_INTERVAL_US = 1000 * 1000,
    /* This timeout is long because it includes the name lookup, which may have to wait for dead
     * name servers before it reaches a working one. */
    CONNECT_TIMEOUT_MS = 30 * 1000,
    SILENCE_MAX_S = 5,
    FINAL_EXPORT_TIMEOUT_MS = 1000,
    LOG_INTERVAL_MS = 60 * 1000,
};

struct tracer {
    char *url, *node;
    uint32_t per_million;
    pthread_t thread;
    struct job_queue spans;
    /* The time after which a running export is aborted.  It is 0 until tracer_free sets it. */
    _Atomic uint64_t stop_ms;
    _Atomic uint64_t exported, dropped;
    /* When a failed export was last logged.  Only the tracer's thread uses this field. */
    uint64_t logged_ms;
};

/* ---- Writing OTLP's message ExportTraceServiceRequest as JSON.  tracer_add has already converted
 * the times of these spans to wall-clock times. */

/* These are values of the enums SpanKind and StatusCode in OpenTelemetry's protocol. */
enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_ERROR = 2 };

static void write_id(struct json *out, const char *name, const unsigned char *id, size_t size)
{
    char text[33];
    hex_encode(slice_of(id, size), text);
    json_text(out, name, text);
}

/* Writes the time `us` in nanoseconds.  The number is quoted, because protobuf's JSON mapping
 * represents 64-bit integers as strings. */
static void write_time(struct json *out, const char *name, uint64_t us)
{
    char text[32];
    snprintf(text, sizeof text, "%" PRIu64 "000", us);
    json_text(out, name, text);
}

static void write_attribute(struct json *out, const char *key, const char *kind, const char *value)
{
    json_open(out, NULL, '{');
    json_text(out, "key", key);
    json_open(out, "value", '{');
    json_text(out, kind, value);
    json_close(out, '}');
    json_close(out, '}');
}

static void write_span(struct json *out, const struct trace_span *span)
{
    static const unsigned char none[8];
    char status[16];
    json_open(out, NULL, '{');
    write_id(out, "traceId", span->context.trace, 16);
    write_id(out, "spanId", span->context.span, 8);
    if (memcmp(span->parent, none, sizeof none) != 0)
        write_id(out, "parentSpanId", span->parent, 8);
    json_text(out, "name", span->name);
    json_u64(out, "kind", span->server ? KIND_SERVER : KIND_INTERNAL);
    write_time(out, "startTimeUnixNano", span->began_us);
    write_time(out, "endTimeUnixNano", span->ended_us);
    if (span->status != 0) {
        snprintf(status, sizeof status, "%d", span->status);
        json_open(out, "attributes", '[');
        write_attribute(out, "http.response.status_code", "intValue", status);
        write_attribute(out, "http.route", "stringValue", span->name);
        json_close(out, ']');
    }
    if (span->status >= 500) {
        json_open(out, "status", '{');
        json_u64(out, "code", STATUS_ERROR);
        json_close(out, '}');
    }
    json_close(out, '}');
}

static void otlp_write(struct json *out, const char *node, const struct trace_span *spans, size_t n)
{
    json_open(out, NULL, '{');
    json_open(out, "resourceSpans", '[');
    json_open(out, NULL, '{');
    json_open(out, "resource", '{');
    json_open(out, "attributes", '[');
    write_attribute(out, "service.name", "stringValue", "holdfast");
    write_attribute(out, "service.instance.id", "stringValue", node);
    json_close(out, ']');
    json_close(out, '}');
    json_open(out, "scopeSpans", '[');
    json_open(out, NULL, '{');
    json_open(out, "scope", '{');
    json_text(out, "name", "holdfast");
    json_text(out, "version", PACKAGE_VERSION);
    json_close(out, '}');
    json_open(out, "spans", '[');
    for (size_t i = 0; i < n; i++)
        write_span(out, &spans[i]);
    json_close(out, ']');
    json_close(out, '}');
    json_close(out, ']');
    json_close(out, '}');
    json_close(out, ']');
    json_close(out, '}');
}

/* ---- the thread */

static size_t discard(char *data, size_t size, size_t n, void *arg)
{
    (void)data, (void)arg;
    return size * n;
}

/* libcurl calls this regularly during a transfer.  A nonzero return value aborts the transfer. */
static int is_out_of_time(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    struct tracer *tracer = arg;
    (void)a, (void)b, (void)c, (void)d;
    return tracer->stop_ms != 0 && clock_monotonic_ms() >= tracer->stop_ms;
}

static bool is_on_this_machine(const char *url)
{
    CURLU *parsed = curl_url();
    char *host = NULL, address[ADDRESS_ENTRY_MAX] = "";
    require_memory(parsed != NULL);
    if (curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK)
        /* address_is_loopback expects host:port, so append an arbitrary port. */
        snprintf(address, sizeof address, "%s:1", host);
    curl_free(host);
    curl_url_cleanup(parsed);
    return address[0] != '\0' && address_is_loopback(address, false);
}

/* Posts `body` to the collector.  Returns NULL on success, and otherwise the reason for the
 * failure, which may be stored in `why`.  `last` is true at shutdown, and sets a short timeout. */
static const char *post(struct tracer *tracer, struct slice body, bool last, char why[64])
{
    CURL *curl = curl_easy_init();
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
    require_memory(curl != NULL && headers != NULL);
    long status = 0;
    curl_easy_setopt(curl, CURLOPT_URL, tracer->url);
    /* Ignore the variable http_proxy for a collector on this machine, because a proxy elsewhere
     * could not reach our loopback address. */
    if (is_on_this_machine(tracer->url))
        curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body.data);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE, (long)body.size);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)(last ? FINAL_EXPORT_TIMEOUT_MS : 0));
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_TIMEOUT_MS);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, (long)SILENCE_MAX_S);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, is_out_of_time);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, tracer);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard);
    CURLcode end = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    if (end != CURLE_OK)
        return curl_easy_strerror(end);
    snprintf(why, 64, "it returned status %ld", status);
    return status / 100 == 2 ? NULL : why;
}

char *tracer_public_url(const char *url)
{
    const char *scheme_end = strstr(url, "://");
    size_t scheme_size = scheme_end != NULL ? (size_t)(scheme_end - url) + strlen("://") : 0;
    const char *end = url + strcspn(url, "?#"), *at = strrchr(url, '@');
    const char *host = at != NULL ? at + 1 : url + scheme_size;
    /* If an @ follows a ?, either may be part of a secret. */
    size_t size = host < end ? (size_t)(end - host) : 0;
    char *text = memory_new(scheme_size + size + 1);
    memcpy(mempcpy(text, url, scheme_size), host, size);
    return text;
}

static void export(struct tracer *tracer, const struct trace_span *spans, size_t n, bool last)
{
    struct json body;
    char text[64];
    json_init(&body);
    otlp_write(&body, tracer->node, spans, n);
    const char *why = post(tracer, json_slice(&body), last, text);
    json_fini(&body);
    if (why == NULL)
        tracer->exported += n;
    else
        tracer->dropped += n;
    uint64_t now_ms = clock_monotonic_ms();
    if (why != NULL && (tracer->logged_ms == 0 || now_ms - tracer->logged_ms > LOG_INTERVAL_MS)) {
        tracer->logged_ms = now_ms;
        char *url = tracer_public_url(tracer->url);
        log_recurring(LOG_LEVEL_WARN, "the trace collector does not accept spans",
                      "url=%s why=\"%s\"", url, why);
        free(url);
    }
}

static void *run(void *arg)
{
    struct tracer *tracer = arg;
    struct job_list taken = STAILQ_HEAD_INITIALIZER(taken);
    for (bool last = false; !last;) {
        unsigned events =
            job_queue_wait(&tracer->spans, QUEUE_WOKEN | QUEUE_CLOSED, EXPORT_INTERVAL_US, &taken);
        last = (events & QUEUE_CLOSED) != 0;
        struct blob *spans = blob_new(tracer->spans.record_bytes);
        job_queue_join(&tracer->spans, &taken, spans);
        if (spans->size > 0)
            export(tracer, (void *)spans->data, spans->size / sizeof(struct trace_span), last);
        blob_unref(spans);
    }
    return NULL;
}

/* ---- for the node's threads */

struct tracer *tracer_new(const char *url, const char *node, uint32_t per_million)
{
    struct tracer *tracer = memory_new(sizeof *tracer);
    tracer->url = memory_strdup(url);
    tracer->node = memory_strdup(node);
    require_memory(curl_global_init(CURL_GLOBAL_DEFAULT) == 0);
    tracer->per_million = per_million;
    job_queue_init(&tracer->spans);
    if (thread_start(&tracer->thread, "tracer", run, tracer))
        return tracer;
    free(tracer->url);
    free(tracer->node);
    free(tracer);
    return NULL;
}

void tracer_free(struct tracer *tracer)
{
    if (tracer == NULL)
        return;
    /* Allow time for two exports: one that may be running now, and the final one. */
    tracer->stop_ms = clock_monotonic_ms() + 2 * FINAL_EXPORT_TIMEOUT_MS;
    job_queue_raise(&tracer->spans, QUEUE_CLOSED);
    pthread_join(tracer->thread, NULL);
    job_queue_fini(&tracer->spans);
    free(tracer->url);
    free(tracer->node);
    free(tracer);
}

/* Returns a pseudo-random number below one million.  This runs for every request, where a system
 * call would be too expensive.  So each thread has a linear congruential generator, seeded once. */
static uint32_t random_per_million(void)
{
    static _Thread_local uint64_t state;
    if (state == 0)
        random_bytes(&state, sizeof state);
    state = state * 6364136223846793005U + 1;
    return (uint32_t)((state >> 24) % 1000000);
}

void trace_start_child(struct trace_context *context, unsigned char parent[8])
{
    memcpy(parent, context->span, sizeof context->span);
    random_bytes(context->span, sizeof context->span);
}

void tracer_begin(struct tracer *tracer, const char *header, struct trace_context *out,
                  unsigned char parent[8])
{
    memset(parent, 0, 8);
    if (header != NULL && trace_parse(header, out)) {
        trace_start_child(out, parent);
        return;
    }
    memset(out, 0, sizeof *out);
    if (random_per_million() >= tracer->per_million)
        return;
    random_bytes(out->trace, sizeof out->trace);
    random_bytes(out->span, sizeof out->span);
    out->sampled = true;
}

void tracer_add(struct tracer *tracer, struct trace_span span)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t now_us = (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
    /* The caller passes both times as "microseconds ago".  Convert them to wall-clock times. */
    span.began_us = now_us - span.began_us;
    span.ended_us = now_us - span.ended_us;
    size_t queued =
        job_queue_add_record(&tracer->spans, slice_of(&span, sizeof span), QUEUE_BYTES_MAX);
    if (queued == 0)
        tracer->dropped++;
    else if (queued == QUEUE_BYTES_MAX / 2)
        job_queue_raise(&tracer->spans, QUEUE_WOKEN);
}

void tracer_add_child(struct tracer *tracer, const struct trace_context *of, const char *name,
                      uint64_t began_us, uint64_t ended_us)
{
    struct trace_span span = {
        .context = *of, .name = name, .began_us = began_us, .ended_us = ended_us
    };
    trace_start_child(&span.context, span.parent);
    tracer_add(tracer, span);
}

void tracer_stats(struct tracer *tracer, struct tracer_stats *out)
{
    *out = (struct tracer_stats){ tracer->exported, tracer->dropped };
}
