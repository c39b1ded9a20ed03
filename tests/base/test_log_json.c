/* test_log_json.c - each pair of a log line is a member of its own, whatever it contains. */
#include "tests/support/test.h"

#include <base/log_json.h>

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The members behind the message. */
__attribute__((format(printf, 1, 2))) static const char *pairs(const char *format, ...)
{
    static const char head[] =
        "{\"time\":\"T\",\"level\":\"info\",\"node\":\"n1\",\"message\":\"m\"";
    static struct json line;
    json_fini(&line);
    json_init(&line);
    va_list args;
    va_start(args, format);
    log_json(&line, "T", "info", "n1", "m", format, args);
    va_end(args);
    ck_assert_uint_le(line.size, LOG_LINE_MAX);
    line.data[line.size - 1] = '\0'; /* in place of the newline */
    ck_assert_msg(strncmp(line.data, head, sizeof head - 1) == 0, "%s", line.data);
    return line.data + sizeof head - 1;
}

TEST(numbers_are_json_numbers_and_ids_are_strings)
{
    ck_assert_str_eq(pairs("%s", ""), "}");
    ck_assert_str_eq(pairs("term=%lu exit=%d", 18446744073709551615UL, -1),
                     ",\"term\":18446744073709551615,\"exit\":-1}");
    ck_assert_str_eq(pairs("peer=%016lx done=%u%% name=%s", 0x1234567812345678UL, 42U, "7"),
                     ",\"peer\":\"1234567812345678\",\"done\":\"42%\",\"name\":\"7\"}");
}

TEST(a_value_may_contain_spaces_quotes_and_other_pairs)
{
    ck_assert_str_eq(pairs("members=%s why=\"%s\" n=%d", "joined a,b", "\"x\" is=no \\", 3),
                     ",\"members\":\"joined a,b\",\"why\":\"\\\"x\\\" is=no \\\\\",\"n\":3}");
    ck_assert_str_eq(pairs("why=\"%s\"", "say \"yes\""), ",\"why\":\"say \\\"yes\\\"\"}");
    ck_assert_str_eq(pairs("why=\"%s\" a=%s b=%s", "", "", ""),
                     ",\"why\":\"\",\"a\":\"\",\"b\":\"\"}");
    ck_assert_str_eq(pairs("why=\"%s\" n=%d", "a\" n=b", 3), ",\"why\":\"a\\\" n=b\",\"n\":3}");
    ck_assert_str_eq(pairs("path=%.*s n=%d", 5, "a n=b c", 3), ",\"path\":\"a n=b\",\"n\":3}");
}

TEST(non_text_bytes_are_escaped)
{
    ck_assert_str_eq(
        pairs("path=%s", "\x1b[1m\n\xc3\xa4\xff\xe2\x82\xac\xed\xa0\x80"),
        ",\"path\":\"\\u001b[1m\\n\xc3\xa4\\ufffd\xe2\x82\xac\\ufffd\\ufffd\\ufffd\"}");
}

TEST(a_long_line_is_truncated_to_valid_json)
{
    char large[LOG_LINE_MAX + 10];
    for (size_t size = LOG_LINE_MAX - 200; size < LOG_LINE_MAX; size++) {
        memset(large, size % 2 ? '\n' : 'x', size);
        large[size] = '\0';
        const char *members = pairs("why=\"%s\" term=%d", large, 12345);
        size_t end = strlen(members);
        ck_assert_msg(strcmp(members + end - 2, "\"}") == 0 ||
                          strcmp(members + end - 7, ":12345}") == 0,
                      "%s", members + end - 20);
    }
}
