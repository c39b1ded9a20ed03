/* hex.c - encodes and decodes hexadecimal digits, as used in ids, tokens and checksums. */
#include <base/encoding/hex.h>

#include <string.h>

static const char DIGITS[] = "0123456789abcdef";

void hex_encode(struct slice bytes, char *out)
{
    const unsigned char *at = bytes.data;
    for (size_t i = 0; i < bytes.size; i++) {
        *out++ = DIGITS[at[i] >> 4];
        *out++ = DIGITS[at[i] & 15];
    }
    *out = '\0';
}

bool hex_decode(struct slice text, unsigned char *out, size_t size)
{
    const char *at = text.data;
    if (text.size != 2 * size)
        return false;
    for (size_t i = 0; i < size; i++) {
        const char *high = memchr(DIGITS, at[2 * i], 16), *low = memchr(DIGITS, at[2 * i + 1], 16);
        if (high == NULL || low == NULL)
            return false;
        out[i] = (unsigned char)((high - DIGITS) << 4 | (low - DIGITS));
    }
    return true;
}

int hex_digit_value(unsigned char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}
