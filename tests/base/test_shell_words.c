/* Words in suggested commands, and words that a message may repeat. */
#include "tests/support/test.h"

#include <base/encoding/text.h>

#include <string.h>

TEST(a_word_is_quoted_if_a_shell_would_change_it)
{
    ck_assert_str_eq(SHELL_WORD("--id=a/b.c"), "--id=a/b.c");
    ck_assert_str_eq(SHELL_WORD(""), "''");
    ck_assert_str_eq(SHELL_WORD("=ls"), "'=ls'");
    ck_assert_str_eq(SHELL_WORD("[::1]:1"), "'[::1]:1'");
    ck_assert_str_eq(SHELL_WORD("it's"), "'it'\\''s'");
    ck_assert_str_eq(SHELL_WORD("a\nb"), "'a'$'\\012''b'");
    ck_assert_str_eq(SHELL_PATH("-rf"), "./-rf");
}

TEST(a_word_is_never_cut_off)
{
    char word[2 * TEXT_SHELL_MAX] = "";
    memset(word, 'a', TEXT_SHELL_MAX - 1);
    ck_assert_str_eq(SHELL_WORD(word), word);
    memset(word, 'a', TEXT_SHELL_MAX);
    ck_assert_str_eq(SHELL_WORD(word), "TOO_LONG");
    memset(word, 'a', sizeof word - 1);
    ck_assert_str_eq(SHELL_WORD(word), "TOO_LONG");
}

TEST(only_what_looks_like_a_name_is_repeated)
{
    ck_assert_str_eq(text_unless_secret("Status"), "Status");
    ck_assert_str_eq(text_unless_secret("abcdefghijklmnopqrstuvwx"), "abcdefghijklmnopqrstuvwx");
    ck_assert_str_eq(text_unless_secret("abcdefghijklmnopqrstuvwxy"), "...");
    ck_assert_str_eq(text_unless_secret("Tm90QV=="), "...");
    ck_assert_str_eq(text_unless_secret("two words"), "...");
}
