/* otlp.c - encodes a batch of spans as the JSON body of an OTLP/HTTP export request. */
#include "otlp.h"

#include <holdfast/hex.h>

#include <inttypes.h>
#include <stdio.h>

enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_ERROR = 2 }; /* of the protocol */

static void write_id(struct json *out, const char *name, const unsigned char *id, size_t size)
{
    char text[33];
    hex_encode(slice_of(id, size), text);
    json_text(out, name, text);
}

/* 64-bit numbers are strings in protobuf's JSON. */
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

void otlp_write(struct json *out, const char *node, const struct trace_span *spans, size_t n)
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
