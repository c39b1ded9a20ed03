/* test_json.c - JSON output is exact, and JSON parsing is strict. */
#include "tests/support/test.h"

#include <api/json_scan.h>
#include <api/rest/json_reader.h>
#include <base/encoding/base64.h>
#include <base/encoding/json.h>

#include <cjson/cJSON.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- out */

static void expect_out(struct json *out, const char *expected)
{
    ck_assert_msg(slice_equal(json_slice(out), slice_text(expected)), "expected %s, got %.*s",
                  expected, (int)out->size, out->data);
    json_fini(out);
}

TEST(commas_appear_only_between_elements)
{
    struct json out;
    json_init(&out);
    json_open(&out, NULL, '{');
    json_u64(&out, "a", 1);
    json_open(&out, "b", '[');
    json_u64(&out, NULL, 2);
    json_open(&out, NULL, '{');
    json_close(&out, '}');
    json_null(&out, NULL);
    json_bool(&out, NULL, true);
    json_text(&out, NULL, "");
    json_text(&out, NULL, "{[:");
    json_bool(&out, NULL, false);
    json_close(&out, ']');
    json_open(&out, "c", '[');
    json_close(&out, ']');
    json_id(&out, "d", 0xabc);
    json_close(&out, '}');
    expect_out(&out, "{\"a\":1,\"b\":[2,{},null,true,\"\",\"{[:\",false],\"c\":[],"
                     "\"d\":\"0000000000000abc\"}");
}

TEST(numbers_keep_all_64_bits)
{
    struct json out;
    json_init(&out);
    json_open(&out, NULL, '[');
    json_u64(&out, NULL, 0);
    json_u64(&out, NULL, 9007199254740993u);
    json_u64(&out, NULL, UINT64_MAX);
    json_close(&out, ']');
    expect_out(&out, "[0,9007199254740993,18446744073709551615]");
}

TEST(strings_are_escaped)
{
    struct json out;
    json_init(&out);
    json_string(&out, NULL, slice_of("a\"b\\c/\b\t\n\f\r\x01\x1f\x7f\0z", 16));
    expect_out(&out, "\"a\\\"b\\\\c/\\b\\t\\n\\f\\r\\u0001\\u001f\x7f\\u0000z\"");
    json_init(&out);
    json_string(&out, NULL, slice_text("\xc3\xa4\xff\"\xc3"));
    expect_out(&out, "\"\xc3\xa4\\ufffd\\\"\\ufffd\"");
}

TEST(binary_data_is_written_in_base64)
{
    static const struct {
        struct slice bytes;
        const char *expected;
    } rows[] = {
        { { "", 0 }, "{\"value\":\"\"}" },
        { { NULL, 0 }, "{\"value\":\"\"}" },
        { { "\xc3\xa4", 2 }, "{\"value\":\"\xc3\xa4\"}" },
        { { "\xf0\x9f\xa6\x8a", 4 }, "{\"value\":\"\xf0\x9f\xa6\x8a\"}" },
        { { "a\0b", 3 }, "{\"value_b64\":\"YQBi\"}" },
        { { "\xff", 1 }, "{\"value_b64\":\"/w==\"}" },
        { { "\xc3", 1 }, "{\"value_b64\":\"ww==\"}" },
        { { "\xc0\xaf", 2 }, "{\"value_b64\":\"wK8=\"}" },             /* overlong */
        { { "\xed\xa0\x80", 3 }, "{\"value_b64\":\"7aCA\"}" },         /* a surrogate */
        { { "\xf4\x90\x80\x80", 4 }, "{\"value_b64\":\"9JCAgA==\"}" }, /* beyond U+10FFFF */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct json out;
        json_init(&out);
        json_open(&out, NULL, '{');
        json_bytes(&out, "value", rows[i].bytes);
        json_close(&out, '}');
        expect_out(&out, rows[i].expected);
    }
}

TEST(the_scan_stops_at_the_first_byte_that_needs_escaping)
{
    unsigned char bytes[40];
    for (size_t at = 0; at < 32; at++) {
        for (unsigned c = 0; c < 256; c++) {
            memset(bytes, at % 2 ? 'x' : 0x7f, sizeof bytes);
            bytes[at] = (unsigned char)c;
            size_t expected = c >= 32 && c < 128 && c != '"' && c != '\\' ? 33 : at;
            ck_assert_uint_eq(json_plain_prefix(bytes, 33), expected);
            ck_assert_uint_eq(json_plain_prefix(bytes, at), at);
        }
    }
}

/* Expects `bytes` to be written as `escaped` at each place of a string, which is otherwise made of
 * `filler`.  The lengths cover whole blocks and each size of a last block. */
static void expect_at_each_place(struct slice bytes, const char *escaped, bool is_text,
                                 const char *filler)
{
    for (int before = 0; before < 35; before++) {
        for (int after = 0; after < 20; after++) {
            /* The filler's characters have at most 2 bytes.  An 'x' makes up for an odd size. */
            const char *odd_before = before % 2 ? "x" : "", *odd_after = after % 2 ? "x" : "";
            char text[64], expected[128];
            char *end = text + sprintf(text, "%s%.*s", odd_before, before & ~1, filler);
            end = slice_copy(end, bytes);
            end += sprintf(end, "%.*s%s", after & ~1, filler, odd_after);
            snprintf(expected, sizeof expected, "\"%s%.*s%s%.*s%s\"", odd_before, before & ~1,
                     filler, escaped, after & ~1, filler, odd_after);
            struct slice whole = slice_of(text, (size_t)(end - text));
            struct json string, data;
            json_init(&string);
            json_init(&data);
            json_string(&string, NULL, whole);
            json_bytes(&data, NULL, whole);
            if (!slice_equal(json_slice(&string), slice_text(expected)) ||
                slice_equal(json_slice(&data), slice_text(expected)) != is_text ||
                json_is_text(whole) != is_text)
                ck_abort_msg("expected %s, got %.*s and %.*s", expected, (int)string.size,
                             string.data, (int)data.size, data.data);
            json_fini(&string);
            json_fini(&data);
        }
    }
}

static void expect_everywhere(struct slice bytes, const char *escaped, bool is_text)
{
    expect_at_each_place(bytes, escaped, is_text, "abcdefghijklmnopqrstuvwxyz0123456789");
    expect_at_each_place(bytes, escaped, is_text, "абвгдежзийклмнопрс");
}

TEST(each_byte_is_escaped_alike_at_each_place)
{
    static const char named[] = "\b\t\n\f\r\"\\", letters[] = "btnfr\"\\";
    for (unsigned c = 0; c < 256; c++) {
        char byte = (char)c, escaped[8] = { byte };
        const char *name = c != 0 ? strchr(named, byte) : NULL;
        if (name != NULL)
            snprintf(escaped, sizeof escaped, "\\%c", letters[name - named]);
        else if (c < 0x20 || c >= 0x80)
            snprintf(escaped, sizeof escaped, "\\u%04x", c < 0x20 ? c : 0xfffd);
        expect_everywhere(slice_of(&byte, 1), escaped, c != 0 && c < 0x80);
    }
}

TEST(valid_utf8_is_kept_and_invalid_utf8_replaced_at_each_place)
{
    /* The first and the last character of each size, and those around the surrogates.  U+00A2 and
     * U+0700 each have a byte that is a quote or a backslash but for its high bit. */
    static const char *const valid[] = {
        "\xc2\x80",     "\xdf\xbf",         "\xe0\xa0\x80",     "\xed\x9f\xbf", "\xee\x80\x80",
        "\xef\xbf\xbf", "\xf0\x90\x80\x80", "\xf4\x8f\xbf\xbf", "\xc2\xa2",     "\xdc\x80",
    };
    /* Overlong, a surrogate, beyond U+10FFFF, and cut short. */
    static const char *const invalid[] = {
        "\xc1\xbf",         "\xe0\x9f\xbf", "\xf0\x8f\xbf\xbf", "\xed\xa0\x80",
        "\xf4\x90\x80\x80", "\xe2\x82",     "\xf0\x9f\xa6",
    };
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++)
        expect_everywhere(slice_text(valid[i]), valid[i], true);
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        char escaped[32] = "";
        for (size_t n = strlen(invalid[i]); n > 0; n--)
            strcat(escaped, "\\ufffd");
        expect_everywhere(slice_text(invalid[i]), escaped, false);
    }
}

TEST(the_longest_escapes_fit_wherever_the_buffer_ends)
{
    char text[400];
    memset(text, 1, sizeof text);
    for (size_t plain = 0; plain < 100; plain++) {
        struct json out;
        json_init(&out);
        json_string(&out, NULL, slice_of(text, sizeof text));
        ck_assert_uint_eq(out.size, 2 + plain + 6 * (sizeof text - plain));
        for (size_t at = 1 + plain; at < out.size - 1; at += 6)
            if (memcmp(out.data + at, "\\u0001", 6) != 0)
                ck_abort_msg("byte %zu begins %.6s", at, out.data + at);
        json_fini(&out);
        text[plain] = 'x';
    }
}

TEST(the_buffer_grows_for_large_output)
{
    struct json out;
    size_t size = 300 * 1000;
    char *text = malloc(size);
    memset(text, '"', size);
    json_init(&out);
    json_string(&out, NULL, slice_of(text, size));
    ck_assert_uint_eq(out.size, 2 * size + 2);
    for (size_t i = 1; i < 2 * size; i += 2)
        ck_assert(out.data[i] == '\\' && out.data[i + 1] == '"');
    json_fini(&out);
    free(text);
}

/* ---- base64 */

TEST(base64_round_trips_and_is_canonical)
{
    unsigned char bytes[256], back[256];
    char text[BASE64_ENCODED_SIZE(256)];
    size_t size;
    for (unsigned i = 0; i < 256; i++)
        bytes[i] = (unsigned char)(i * 7 + 3);
    for (int kind = BASE64_STANDARD; kind <= BASE64_URL; kind++) {
        for (size_t n = 0; n <= 256; n++) {
            size_t length = base64_encode((enum base64_kind)kind, slice_of(bytes, n), text);
            ck_assert(base64_decode((enum base64_kind)kind, slice_of(text, length), back, &size));
            ck_assert(slice_equal(slice_of(bytes, n), slice_of(back, size)));
        }
    }
    static const char *const wrong[] = { "=",     "A",    "A=",   "A===",   "====",      "AA=",
                                         "AAA",   "AA",   "AB==", "AAB=",   "AA==AAAA",  "AA =",
                                         "AA\n=", "A-A=", "A_A=", "AA==\n", "\303\244AA" };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        ck_assert_msg(!base64_decode(BASE64_STANDARD, slice_text(wrong[i]), back, &size), "%s",
                      wrong[i]);
}

/* ---- in: what is JSON */

static bool is_json(struct slice body)
{
    struct problem problem;
    return json_scan_body(body, &problem);
}

/* clang-format off */
static const char *const right_json[] = {
    "{}", "[]", "0", "-0", "1e5", "1.5E+3", "-12.25e-7", "\"\"", "true", "false", "null",
    " \t\r\n{ \"a\" : [ 1 , 2 ] } \n", "\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u00e4\\uD83E\\uDD8A\"",
    "\"\x7f\"", "123456789012345678901234567890", "{\"a\":1,\"a\":2}",
};

static const char *const wrong_json[] = {
    "", " ", "{", "}", "[", "]", "{]", "[}", "{\"a\"}", "{\"a\":}", "{\"a\":1,}", "[1,]", "[,1]",
    "{,}", "{a:1}", "{'a':1}", "01", "-", "+1", "1.", ".5", "1e", "1e+", "0x10", "NaN",
    "Infinity", "tru", "True", "nul", "\"", "\"a", "\"\\", "\"\\x41\"", "\"\\u12\"",
    "\"\\u12g4\"", "\"\n\"", "\"\t\"", "\"\\ud83e\"", "\"\\udd8a\"", "\"\\ud83e\\u0041\"",
    "\"\\ud83ex\"", "{} {}", "{}x", "[1 2]", "{\"a\" 1}", "{}\xef\xbb\xbf", "\v{}", "\f{}",
    "{}\x01", "// c\n{}", "\"\\u0000\"",
};
/* clang-format on */

TEST(the_parser_follows_rfc_8259)
{
    for (size_t i = 0; i < sizeof right_json / sizeof right_json[0]; i++)
        ck_assert_msg(is_json(slice_text(right_json[i])), "is JSON: %s", right_json[i]);
    for (size_t i = 0; i < sizeof wrong_json / sizeof wrong_json[0]; i++)
        ck_assert_msg(!is_json(slice_text(wrong_json[i])), "is not JSON: %s", wrong_json[i]);
    ck_assert(!is_json(slice_of("{}\0", 3)));
    ck_assert(!is_json(slice_of("\"a\0b\"", 5)));
}

TEST(each_byte_in_a_string_is_validated)
{
    for (unsigned c = 0; c < 256; c++) {
        char body[] = "\"?\"";
        body[1] = (char)c;
        bool expected = c >= 0x20 && c < 0x80 && c != '"' && c != '\\';
        ck_assert_msg(is_json(slice_of(body, 3)) == expected, "byte %02x", c);
    }
    static const char *const invalid[] = { "\"\xc3\"",         "\"\xc0\xaf\"",
                                           "\"\xed\xa0\x80\"", "\"\xf4\x90\x80\x80\"",
                                           "{\"\xff\":1}",     "\xff" };
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        struct problem problem;
        ck_assert(!json_scan_body(slice_text(invalid[i]), &problem));
        ck_assert_int_eq(problem.err, ERR_BAD_REQUEST);
        ck_assert_ptr_nonnull(strstr(problem.message, "UTF-8"));
    }
}

TEST(an_escaped_nul_is_refused_with_a_hint)
{
    struct problem problem;
    ck_assert(!json_scan_body(slice_text("{\"value\":\"a\\u0000b\"}"), &problem));
    ck_assert_ptr_nonnull(strstr(problem.message, "NUL"));
    ck_assert_ptr_nonnull(strstr(problem.message, "byte 11"));
    ck_assert_ptr_nonnull(strstr(problem.hint, "value_b64"));
}

TEST(depth_and_number_of_values_have_a_bound)
{
    struct problem problem;
    char nested[2 * (JSON_DEPTH_MAX + 1)];
    memset(nested, '[', JSON_DEPTH_MAX + 1);
    memset(nested + JSON_DEPTH_MAX + 1, ']', JSON_DEPTH_MAX + 1);
    ck_assert(is_json(slice_of(nested + 1, 2 * JSON_DEPTH_MAX)));
    ck_assert(!json_scan_body(slice_of(nested, sizeof nested), &problem));
    ck_assert_ptr_nonnull(strstr(problem.message, "16 levels"));

    size_t size = 1024 * 1024; /* a million brackets neither crash nor take long */
    char *many = malloc(size);
    memset(many, '[', size);
    ck_assert(!is_json(slice_of(many, size)));
    many[0] = '[';
    for (size_t i = 1; i + 1 < size; i += 2)
        memcpy(many + i, "0,", 2);
    ck_assert(!json_scan_body(slice_of(many, size), &problem));
    ck_assert_int_eq(problem.err, ERR_TOO_LARGE);
    free(many);
}

TEST(a_stream_is_parsed_value_by_value_with_exact_numbers)
{
    struct problem problem;
    struct slice text =
        slice_text(" {\"a\":[9223372036854775807,-1.5e+3,\"7 }\\\"\"]}\n{} 0 {\"a\":01}");
    static const char *const expected[] = {
        "{\"a\":[\"9223372036854775807\",\"-1.5e+3\",\"7 }\\\"\"]}", "{}", "\"0\""
    };
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        cJSON *tree = json_scan_next(&text, &problem);
        ck_assert_ptr_nonnull(tree);
        char *printed = cJSON_PrintUnformatted(tree);
        ck_assert_str_eq(printed, expected[i]);
        free(printed);
        cJSON_Delete(tree);
    }
    ck_assert_ptr_null(json_scan_next(&text, &problem));
    ck_assert_ptr_nonnull(strstr(problem.message, "leading zero"));
    text = slice_text("{\"a\":\"\xc3\"}");
    ck_assert_ptr_null(json_scan_next(&text, &problem));
    ck_assert_ptr_nonnull(strstr(problem.message, "UTF-8"));
}

/* ---- in: what members say */

static const struct json_member_spec specs[] = {
    { "text", JSON_STRING },
    { "bytes", JSON_BASE64 },
    { "count", JSON_COUNT },
    { "list", JSON_ARRAY },
};

/* NULL if it is read, else the message. */
static const char *read_object(const char *body, struct json_value *values)
{
    static struct problem problem;
    struct cJSON *tree = json_parse(slice_text(body), &problem);
    bool good = tree != NULL && json_read_object(tree, specs, 4, "here: ", values, &problem);
    if (tree != NULL)
        cJSON_Delete(tree);
    return good ? NULL : problem.message;
}

TEST(json_fields_must_be_known_unique_and_well_typed)
{
    static const struct {
        const char *body, *message;
    } rows[] = {
        { "[]", "is an array" },
        { "\"x\"", "is a string" },
        { "{\"txt\":\"\"}", "here: unknown member \"txt\"" },
        { "{\"\":\"\"}", "unknown member \"\"" },
        { "{\"Text\":\"\"}", "unknown member \"Text\"" },
        { "{\"text\":\"\",\"text\":\"\"}", "\"text\" is given twice" },
        { "{\"text\":\"\",\"te\\u0078t\":\"\"}", "\"text\" is given twice" },
        { "{\"text\":1}", "\"text\" is a number; it must be a string" },
        { "{\"text\":null,\"text\":\"\"}", "\"text\" is given twice" },
        { "{\"txt\":null}", "unknown member \"txt\"" },
        { "{\"text\":{\"a\":1}}", "\"text\" is an object; it must be a string" },
        { "{\"bytes\":\"*\"}", "\"bytes\" is not base64" },
        { "{\"count\":-1}", "\"count\" must be a whole number" },
        { "{\"count\":1.5}", "\"count\" must be a whole number" },
        { "{\"count\":\"1\"}", "\"count\" must be a whole number" },
        { "{\"count\":9007199254740992}", "\"count\" must be a whole number" },
        { "{\"count\":1e400}", "\"count\" must be a whole number" },
        { "{\"count\":18446744073709551616}", "\"count\" must be a whole number" },
        { "{\"list\":{}}", "\"list\" is an object; it must be an array" },
        { "{\"list\":true}", "\"list\" is true or false; it must be an array" },
    };
    struct json_value values[4];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *message = read_object(rows[i].body, values);
        ck_assert_msg(message != NULL && strstr(message, rows[i].message) != NULL,
                      "%s: expected \"%s\", got \"%s\"", rows[i].body, rows[i].message,
                      message != NULL ? message : "no problem");
    }
    ck_assert_ptr_null(read_object("{}", values));
    ck_assert(!values[0].present && !values[1].present && !values[2].present && !values[3].present);
    ck_assert_ptr_null(read_object("{\"count\":9007199254740991,\"list\":[]}", values));
    ck_assert_uint_eq(values[2].count, 9007199254740991u);
    ck_assert_ptr_null(values[3].first);
}

TEST(parsing_stops_at_the_first_unknown_field)
{
    size_t size = 16 * 1000, used = 1;
    char *body = malloc(size + 64);
    body[0] = '{';
    for (unsigned i = 0; used < size; i++)
        used += (size_t)sprintf(body + used, "\"m%u\":0,", i);
    memcpy(body + used, "\"z\":0}", 7);
    struct json_value values[4];
    ck_assert_ptr_nonnull(strstr(read_object(body, values), "unknown member \"m0\""));
    free(body);
}

/* ---- in: the value of a PUT */

/* `expected` is the value that `body` carries, or an empty slice with NULL data for a refusal. */
static void expect_put_value(const char *body, struct slice expected)
{
    struct cJSON *tree;
    struct slice value;
    struct problem problem;
    bool accepted = json_read_value(slice_text(body), false, &tree, &value, &problem);
    ck_assert_msg(accepted == (expected.data != NULL), "%s: %s", accepted ? "accepted" : "refused",
                  body);
    ck_assert_msg(!accepted || slice_equal(value, expected), "wrong value from %s", body);
    cJSON_Delete(tree);
}

TEST(a_put_body_has_exactly_one_value)
{
    static const char *const refused[] = {
        "",
        "{",
        "{}",
        "{\"value\":1}",
        "{\"Value\":\"a\"}",
        "{\"value\" \"a\"}",
        "{\"value\":\"a}",
        "{\"value\":\"a\"",
        "{\"value\":\"a\",}",
        "{\"value\":\"a\"}x",
        "{\"value\":\"a\nb\"}",
        "{\"value\":\"\xc3\"}",
        "{\"value\":\"\\u0000\"}",
        "{\"value\":\"a\",\"value\":\"b\"}",
        "{\"value\":\"a\",\"value_b64\":\"YQ==\"}",
        "\v{\"value\":\"a\"}",
        "{\"value\":\"a\"}\v",
    };
    expect_put_value(" {\n\"value\" :\t\"world\"\r} ", slice_text("world"));
    expect_put_value("{\"value\":\"\"}", slice_text(""));
    expect_put_value("{\"value\":\"a\\nb\"}", slice_text("a\nb"));
    expect_put_value("{\"value\":\"\xc3\xa4\"}", slice_text("\xc3\xa4"));
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        expect_put_value(refused[i], slice_of(NULL, 0));
}

TEST(every_byte_goes_through_base64_and_back)
{
    unsigned char bytes[256];
    char body[512] = "{\"value_b64\":\"";
    size_t size = strlen(body);
    for (unsigned i = 0; i < 256; i++)
        bytes[i] = (unsigned char)i;
    size += base64_encode(BASE64_STANDARD, slice_of(bytes, 256), body + size);
    memcpy(body + size, "\"}", 2);
    expect_put_value(body, slice_of(bytes, sizeof bytes));
}
