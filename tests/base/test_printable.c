/* A character that changes a line's layout is not printed as it is, but is valid in a name. */
#include "tests/support/test.h"

#include <base/encoding/text.h>

#include <unistr.h>

static void expect(ucs4_t c, bool is_printable)
{
    unsigned char bytes[3];
    ck_assert_int_eq(u8_uctomb(bytes, c, sizeof bytes), 3);
    ck_assert_uint_eq(text_character(bytes, 3), 3);
    ck_assert_msg(text_printable(bytes, 3) == (is_printable ? 3 : 0), "U+%04X", (unsigned)c);
}

LOOP_TEST(only_the_characters_within_a_range_are_escaped, 0, 2)
{
    static const ucs4_t first[] = { 0x2028, 0x2066 }, last[] = { 0x202e, 0x2069 };
    expect(first[_i] - 1, true);
    expect(first[_i], false);
    expect(last[_i], false);
    expect(last[_i] + 1, true);
}
