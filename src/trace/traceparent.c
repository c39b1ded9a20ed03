/* traceparent.c - parses and formats the `traceparent` header of W3C Trace Context.  The value has
 * four fields of lower-case hexadecimal digits: the version, the trace id, the span id and the
 * flags.  For example:
 *
 *     00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01 */
#include <base/encoding/hex.h>
#include <base/slice.h>
#include <trace/trace.h>

#include <stdio.h>
#include <string.h>

/* The offsets of the trace id, the span id and the flags in the header's value. */
enum { TRACE_AT = 3, SPAN_AT = 36, FLAGS_AT = 53 };
enum { VERSION_FORBIDDEN = 0xff, FLAG_SAMPLED = 1 };

static bool read_hex(const char *text, unsigned char *out, size_t size)
{
    /* The standard forbids a trace id or span id of all zeros.  The version and the flags, which
     * have one byte each, may be zero. */
    bool zero_id = size > 1 && strspn(text, "0") >= 2 * size;
    return hex_decode(slice_of(text, 2 * size), out, size) && !zero_id;
}

bool trace_parse(const char *header, struct trace_context *out)
{
    unsigned char version, flags;
    size_t size = strlen(header);
    if (size < TRACE_PARENT_SIZE)
        return false;
    if (header[TRACE_AT - 1] != '-' || header[SPAN_AT - 1] != '-' || header[FLAGS_AT - 1] != '-')
        return false;
    if (!read_hex(header, &version, 1) || version == VERSION_FORBIDDEN)
        return false;
    if (!read_hex(header + TRACE_AT, out->trace, sizeof out->trace) ||
        !read_hex(header + SPAN_AT, out->span, sizeof out->span) ||
        !read_hex(header + FLAGS_AT, &flags, 1))
        return false;
    /* Version 0 must end after the flags.  A later version may add fields after another dash, which
     * we ignore. */
    if (size > TRACE_PARENT_SIZE && (version == 0 || header[TRACE_PARENT_SIZE] != '-'))
        return false;
    out->sampled = (flags & FLAG_SAMPLED) != 0;
    return true;
}

void trace_format(const struct trace_context *context, char out[TRACE_PARENT_SIZE + 1])
{
    char trace[2 * sizeof context->trace + 1], span[2 * sizeof context->span + 1];
    hex_encode(slice_of(context->trace, sizeof context->trace), trace);
    hex_encode(slice_of(context->span, sizeof context->span), span);
    snprintf(out, TRACE_PARENT_SIZE + 1, "00-%s-%s-0%d", trace, span, context->sampled);
}
