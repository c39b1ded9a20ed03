/* The sentence of a failure is cut off at its limit, and can be extended at both ends. */
#include "tests/support/test.h"

#include <base/error_text.h>

#include <string.h>

TEST(a_caller_can_add_its_context)
{
    struct error_text why;
    ck_assert(!reject(&why, "no %s", "space"));
    error_text_set(&why, "cannot write: %s", why.text);
    error_text_append(&why, "; try %d more", 2);
    ck_assert_str_eq(why.text, "cannot write: no space; try 2 more");
}

LOOP_TEST(a_long_text_is_cut_off, ERROR_TEXT_MAX - 1, ERROR_TEXT_MAX + 1)
{
    struct error_text why;
    error_text_set(&why, "%0*d", _i, 7);
    error_text_append(&why, "more");
    ck_assert_uint_eq(strlen(why.text), ERROR_TEXT_MAX - 1);
    ck_assert_int_eq(why.text[ERROR_TEXT_MAX - 2], _i < ERROR_TEXT_MAX ? '7' : '0');
}
