/* traceparent.c - the header `traceparent` of W3C Trace Context: version-trace-span-flags, in
 * lower-case hexadecimal digits. */
#include <holdfast/trace.h>

#include <stdio.h>
#include <string.h>

static bool read_hex(const char *text, unsigned char *out, size_t size)
{
    static const char digits[] = "0123456789abcdef";
    unsigned char any = 0;
    for (size_t i = 0; i < size; i++) {
        const char *high = text[2 * i] != '\0' ? strchr(digits, text[2 * i]) : NULL;
        const char *low =
            high != NULL && text[2 * i + 1] != '\0' ? strchr(digits, text[2 * i + 1]) : NULL;
        if (low == NULL)
            return false;
        out[i] = (unsigned char)((high - digits) << 4 | (low - digits));
        any |= out[i];
    }
    return any != 0 || size == 1; /* ids of zeros are invalid */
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
    char *at = out + sprintf(out, "00-");
    for (int i = 0; i < 16; i++)
        at += sprintf(at, "%02x", context->trace[i]);
    *at++ = '-';
    for (int i = 0; i < 8; i++)
        at += sprintf(at, "%02x", context->span[i]);
    sprintf(at, "-0%d", context->sampled);
}
