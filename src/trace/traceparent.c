/* traceparent.c - the header `traceparent` of W3C Trace Context: version-trace-span-flags, in
 * lower-case hexadecimal digits. */
#include <holdfast/blob.h>
#include <holdfast/hex.h>
#include <holdfast/trace.h>

#include <stdio.h>
#include <string.h>

static bool read_hex(const char *text, unsigned char *out, size_t size)
{
    bool zero_id = size > 1 && strspn(text, "0") >= 2 * size; /* ids of zeros are invalid */
    return hex_decode(slice_of(text, 2 * size), out, size) && !zero_id;
}

bool trace_parse(const char *header, struct trace_context *out)
{
    unsigned char version, flags;
    size_t size = strlen(header);
    if (size < TRACE_PARENT_SIZE || header[2] != '-' || header[35] != '-' || header[52] != '-' ||
        !read_hex(header, &version, 1) || version == 0xff ||
        !read_hex(header + 3, out->trace, 16) || !read_hex(header + 36, out->span, 8) ||
        !read_hex(header + 53, &flags, 1))
        return false;
    /* Later versions may add fields after another dash. */
    if (size > TRACE_PARENT_SIZE && (version == 0 || header[TRACE_PARENT_SIZE] != '-'))
        return false;
    out->sampled = (flags & 1) != 0;
    return true;
}

void trace_format(const struct trace_context *context, char out[TRACE_PARENT_SIZE + 1])
{
    char trace[2 * sizeof context->trace + 1], span[2 * sizeof context->span + 1];
    hex_encode(slice_of(context->trace, sizeof context->trace), trace);
    hex_encode(slice_of(context->span, sizeof context->span), span);
    snprintf(out, TRACE_PARENT_SIZE + 1, "00-%s-%s-0%d", trace, span, context->sampled);
}
