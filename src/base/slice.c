/* slice.c - compares slices (borrowed bytes), parses numbers in them, and computes ranges of keys.
 * This file calls no other module, so any code can link it. */
#include <base/slice.h>

#include <string.h>

int slice_compare(struct slice a, struct slice b)
{
    size_t common = a.size < b.size ? a.size : b.size;
    int order = common > 0 ? memcmp(a.data, b.data, common) : 0;
    if (order != 0)
        return order;
    if (a.size == b.size)
        return 0;
    return a.size > b.size ? 1 : -1;
}

bool slice_number(struct slice text, uint64_t *number)
{
    const unsigned char *digits = text.data;
    uint64_t value = 0;

    if (text.size == 0 || text.size > 20)
        return false;
    for (size_t i = 0; i < text.size; i++) {
        if (digits[i] < '0' || digits[i] > '9')
            return false;
        uint64_t digit = (uint64_t)(digits[i] - '0');
        if (value > (UINT64_MAX - digit) / 10)
            return false;
        value = value * 10 + digit;
    }
    *number = value;
    return true;
}

struct slice slice_prefix_end(struct slice prefix, unsigned char *out)
{
    size_t size = prefix.size;
    const unsigned char *bytes = prefix.data;
    while (size > 0 && bytes[size - 1] == 0xff)
        size--;
    if (size == 0)
        return slice_of(NULL, 0);
    memcpy(out, bytes, size);
    out[size - 1]++;
    return slice_of(out, size);
}

bool slice_narrow(struct slice *lower, struct slice *upper, struct slice from, struct slice to)
{
    if (slice_compare(from, *lower) > 0)
        *lower = from;
    if (to.size > 0 && (upper->size == 0 || slice_compare(to, *upper) < 0))
        *upper = to;
    return upper->size == 0 || slice_compare(*lower, *upper) < 0;
}
