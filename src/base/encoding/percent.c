/* percent.c - decodes the %XX escapes of URLs.  The result is not a C string: %00 is decoded like
 * any other byte, and no NUL is appended. */
#include <base/encoding/percent.h>

#include <base/encoding/hex.h>

#include <string.h>

bool percent_decode(struct slice in, bool plus, unsigned char *out, size_t *size)
{
    const unsigned char *at = in.data;
    size_t n = 0;
    /* Most paths have no escapes, so copy everything before the first '%' in one step. */
    if (in.size > 0 && !plus) {
        const unsigned char *escape = memchr(at, '%', in.size);
        n = escape != NULL ? (size_t)(escape - at) : in.size;
        memmove(out, at, n);
    }
    for (size_t i = n; i < in.size; i++) {
        if (at[i] == '%') {
            int high = i + 2 < in.size ? hex_digit_value(at[i + 1]) : -1;
            int low = i + 2 < in.size ? hex_digit_value(at[i + 2]) : -1;
            if (high < 0 || low < 0)
                return false;
            out[n++] = (unsigned char)(high * 16 + low);
            i += 2;
        } else {
            out[n++] = plus && at[i] == '+' ? ' ' : at[i];
        }
    }
    *size = n;
    return true;
}
