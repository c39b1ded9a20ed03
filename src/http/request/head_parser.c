/* head_parser.c - strict parsing of a request's head.
 *
 * evhttp's parser accepts bare line feeds, folded headers, NULs that cut a value, "+5" as a length,
 * repeated lengths, absolute URIs and requests without Host: each a way to make two programs see
 * two different requests in the same bytes.  All of them are rejected here. */
#include "head_parser.h"

#include <holdfast/text.h>

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

enum {
    CONTENT_LENGTH_DIGITS_MAX = 15,
    METHOD_SIZE_MIN = 3, /* so that the framing fits into the original head */
};

bool refusal_set(struct refusal *refusal, int status, const char *code, const char *format, ...)
{
    va_list arguments;
    refusal->status = status;
    refusal->code = code;
    va_start(arguments, format);
    vsnprintf(refusal->message, sizeof refusal->message, format, arguments);
    va_end(arguments);
    return false;
}

bool refusal_bad(struct refusal *refusal, const char *sentence)
{
    return refusal_set(refusal, 400, "bad_request", "%s", sentence);
}

/* ---- where the head ends */

static bool is_token_character(unsigned char c)
{
    static const char tokens[256] = "                                " /* control characters */
                                    " ! #$%&'  *+ -. 0123456789      "
                                    " ABCDEFGHIJKLMNOPQRSTUVWXYZ   ^_"
                                    "`abcdefghijklmnopqrstuvwxyz | ~";
    return tokens[c] > ' ';
}

/* `size`: of the head so far. */
static bool is_too_long(const unsigned char *data, size_t size, size_t headers_max,
                        struct refusal *refusal)
{
    if (size <= headers_max)
        return false;
    const unsigned char *line_end = memchr(data, '\n', size);
    size_t line = line_end != NULL ? (size_t)(line_end - data) + 1 : size;
    if (line > REQUEST_LINE_MAX)
        refusal_set(refusal, 414, "uri_too_long", "the path and query are limited to %d bytes",
                    TARGET_SIZE_MAX);
    else if (size - line > headers_max)
        refusal_set(refusal, 431, "headers_too_large", "the headers are limited to %zu bytes",
                    headers_max);
    else
        return false;
    return true;
}

enum scan head_scan(const unsigned char *data, size_t size, size_t seen, size_t headers_max,
                    size_t *end, struct refusal *refusal)
{
    if (size == 0)
        return SCAN_MORE;
    if (!is_token_character(data[0])) {
        refusal_bad(refusal, "this is not an HTTP request; this port speaks plain HTTP/1.1");
        return SCAN_REFUSED;
    }
    const unsigned char *stop = data + size;
    for (const unsigned char *at = data + seen; at < stop; at++) {
        const unsigned char *line_feed = memchr(at, '\n', (size_t)(stop - at));
        const unsigned char *line_stop = line_feed != NULL ? line_feed : stop;
        if (memchr(at, '\0', (size_t)(line_stop - at)) != NULL) {
            refusal_bad(refusal, "there is a NUL byte in the headers");
            return SCAN_REFUSED;
        }
        if (line_feed == NULL)
            break;
        if (line_feed == data || line_feed[-1] != '\r') {
            refusal_bad(refusal, "a header line ends without a carriage return");
            return SCAN_REFUSED;
        }
        size_t here = (size_t)(line_feed - data) + 1;
        if (is_too_long(data, here, headers_max, refusal))
            return SCAN_REFUSED;
        if (here >= 4 && line_feed[-2] == '\n') {
            *end = here;
            return SCAN_END;
        }
        at = line_feed;
    }
    return is_too_long(data, size, headers_max, refusal) ? SCAN_REFUSED : SCAN_MORE;
}

/* ---- the request line */

static bool is_token(struct slice text)
{
    const unsigned char *at = text.data;
    for (size_t i = 0; i < text.size; i++)
        if (!is_token_character(at[i]))
            return false;
    return text.size > 0;
}

static inline bool is_word(struct slice text, const char *word) /* case-insensitive */
{
    return text.size == strlen(word) && strncasecmp(text.data, word, text.size) == 0;
}

static void parse_method(struct slice name, struct head *head)
{
    static const struct {
        const char *name;
        enum http_method method;
        bool body_unread;
    } methods[] = {
        { "GET", HTTP_GET, false },       { "PUT", HTTP_PUT, false },
        { "POST", HTTP_POST, false },     { "DELETE", HTTP_DELETE, false },
        { "HEAD", HTTP_HEAD, true },      { "OPTIONS", HTTP_OTHER, false },
        { "CONNECT", HTTP_OTHER, false }, { "PATCH", HTTP_OTHER, false },
    };
    head->method = HTTP_OTHER;
    head->body_unread = true; /* TRACE and unknown methods */
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (slice_equal(name, slice_text(methods[i].name))) {
            head->method = methods[i].method;
            head->body_unread = methods[i].body_unread;
            return;
        }
    }
}

static bool check_target(struct slice target, struct refusal *refusal)
{
    const unsigned char *at = target.data;
    if (target.size == 0 || at[0] != '/')
        return refusal_bad(refusal,
                           "the target must be a path that begins with '/', as in /kv/hello");
    if (target.size > 1 && at[1] == '/')
        return refusal_bad(refusal, "the path begins with two slashes");
    if (target.size > TARGET_SIZE_MAX)
        return refusal_set(refusal, 414, "uri_too_long",
                           "the path and query are limited to %d bytes", TARGET_SIZE_MAX);
    for (size_t i = 0; i < target.size; i++)
        if (at[i] < 0x21 || at[i] == 0x7f || at[i] == '#')
            return refusal_bad(refusal,
                               "the path or query contains a byte that must be percent-encoded");
    return true;
}

static bool parse_request_line(struct slice line, struct head *head, struct refusal *refusal)
{
    const char *begin = line.data, *stop = begin + line.size;
    const char *first = memchr(begin, ' ', line.size);
    const char *second = first != NULL ? memchr(first + 1, ' ', (size_t)(stop - first - 1)) : NULL;
    if (second == NULL)
        return refusal_bad(refusal, "the request line must be 'METHOD /path HTTP/1.1'");
    struct slice method = slice_of(begin, (size_t)(first - begin));
    struct slice version = slice_of(second + 1, (size_t)(stop - second - 1));
    head->target = slice_of(first + 1, (size_t)(second - first - 1));
    if (!is_token(method) || method.size < METHOD_SIZE_MIN)
        return refusal_bad(refusal, "the method must be a token of at least three characters");
    parse_method(method, head);
    head->http10 = slice_equal(version, slice_text("HTTP/1.0"));
    if (!head->http10 && !slice_equal(version, slice_text("HTTP/1.1"))) {
        if (version.size == 8 && memcmp(version.data, "HTTP/", 5) == 0)
            return refusal_set(refusal, 505, "http_version",
                               "only HTTP/1.1 and HTTP/1.0 are supported");
        return refusal_bad(refusal, "the request line must be 'METHOD /path HTTP/1.1'");
    }
    return check_target(head->target, refusal);
}

/* ---- headers */

struct seen {
    bool host, length, coding, expect, authorization, connection, keep_alive;
};

static struct slice trim(struct slice text)
{
    const char *at = text.data;
    while (text.size > 0 && (at[0] == ' ' || at[0] == '\t')) {
        at++;
        text.size--;
    }
    while (text.size > 0 && (at[text.size - 1] == ' ' || at[text.size - 1] == '\t'))
        text.size--;
    text.data = at;
    return text;
}

static bool check_once(bool *seen, const char *name, struct refusal *refusal)
{
    if (*seen)
        return refusal_set(refusal, 400, "bad_request", "%s is given twice", name);
    return *seen = true;
}

static bool parse_content_length(struct slice value, struct head *head, struct refusal *refusal)
{
    if (value.size > CONTENT_LENGTH_DIGITS_MAX || !slice_number(value, &head->content_length))
        return refusal_bad(refusal, "Content-Length is not a number of bytes");
    head->has_body = head->has_body || head->content_length > 0;
    return true;
}

static bool parse_transfer_encoding(struct slice value, struct head *head, struct refusal *refusal)
{
    if (!is_word(value, "chunked"))
        return refusal_bad(refusal, "the only supported Transfer-Encoding is chunked");
    if (head->http10)
        return refusal_bad(refusal, "HTTP/1.0 does not support Transfer-Encoding");
    head->chunked = head->has_body = true;
    return true;
}

static bool check_host(struct slice value, struct refusal *refusal)
{
    static const bool forbidden[0x7f] = { [','] = 1,  ['/'] = 1, ['?'] = 1, ['#'] = 1, ['@'] = 1,
                                          ['\\'] = 1, ['"'] = 1, ['<'] = 1, ['>'] = 1 };
    const unsigned char *at = value.data;
    for (size_t i = 0; i < value.size; i++)
        if (at[i] <= ' ' || at[i] >= 0x7f || forbidden[at[i]])
            return refusal_bad(refusal, "Host is not a valid name and port");
    return true;
}

/* A list of words. */
static void parse_connection(struct slice value, struct seen *seen, struct head *head)
{
    const char *at = value.data, *stop = at + value.size;
    while (at < stop) {
        const char *comma = memchr(at, ',', (size_t)(stop - at));
        const char *end = comma != NULL ? comma : stop;
        struct slice word = trim(slice_of(at, (size_t)(end - at)));
        head->close = head->close || is_word(word, "close");
        /* Only at the very start of the first such header. */
        if (is_word(word, "keep-alive") && at == value.data && !seen->connection)
            seen->keep_alive = true;
        at = end + 1;
    }
    seen->connection = true;
}

static bool parse_header(struct slice line, struct seen *seen, struct head *head,
                         struct header_list *headers, struct refusal *refusal)
{
    const char *begin = line.data;
    const char *colon = memchr(begin, ':', line.size);
    if (begin[0] == ' ' || begin[0] == '\t')
        return refusal_bad(refusal, "a header is folded over two lines");
    if (colon == NULL)
        return refusal_bad(refusal, "a header has no colon");
    struct slice name = slice_of(begin, (size_t)(colon - begin));
    struct slice value = trim(slice_of(colon + 1, line.size - name.size - 1));
    const unsigned char *at = value.data;
    if (!is_token(name))
        return refusal_bad(refusal, "a header name is invalid");
    for (size_t i = 0; i < value.size; i++)
        if ((at[i] < ' ' && at[i] != '\t') || at[i] == 0x7f)
            return refusal_bad(refusal, "a header contains a control character");
    header_list_add(headers, name, value);
    if (is_word(name, "Host"))
        return check_once(&seen->host, "Host", refusal) && check_host(value, refusal);
    if (is_word(name, "Content-Length"))
        return check_once(&seen->length, "Content-Length", refusal) &&
               parse_content_length(value, head, refusal);
    if (is_word(name, "Authorization"))
        return check_once(&seen->authorization, "Authorization", refusal);
    if (is_word(name, "Transfer-Encoding"))
        return check_once(&seen->coding, "Transfer-Encoding", refusal) &&
               parse_transfer_encoding(value, head, refusal);
    if (is_word(name, "Expect"))
        return check_once(&seen->expect, "Expect", refusal) &&
               (is_word(value, "100-continue") ||
                refusal_set(refusal, 417, "expectation_failed",
                            "the only supported Expect value is 100-continue"));
    if (is_word(name, "Connection"))
        parse_connection(value, seen, head);
    return true;
}

/* ---- the whole head */

static bool check_head(const struct seen *seen, size_t body_max, struct head *head,
                       struct refusal *refusal)
{
    if (!seen->host && !head->http10)
        return refusal_bad(refusal, "the Host header is missing");
    if (seen->length && seen->coding)
        return refusal_bad(refusal, "Content-Length and Transfer-Encoding cannot be combined");
    /* A POST without a length has no body; a PUT would store an empty value by mistake. */
    if (head->method == HTTP_PUT && !seen->length && !seen->coding)
        return refusal_set(refusal, 411, "length_required", "PUT needs a Content-Length");
    if (head->content_length > body_max)
        return refusal_set(refusal, 413, "too_large", "the body is limited to %zu bytes", body_max);
    head->close = head->close || (head->http10 && !seen->keep_alive);
    head->expects_continue = seen->expect && !head->http10;
    return true;
}

bool head_parse(const unsigned char *data, size_t size, size_t body_max, struct head *head,
                struct header_list *headers, struct refusal *refusal)
{
    struct seen seen = { 0 };
    const unsigned char *at = data, *stop = data + size - 2; /* the empty line */
    memset(head, 0, sizeof *head);
    while (at < stop) {
        const unsigned char *line_feed = memchr(at, '\n', (size_t)(stop - at));
        struct slice line = slice_of(at, (size_t)(line_feed - at) - 1);
        bool fine = at == data ? parse_request_line(line, head, refusal)
                               : parse_header(line, &seen, head, headers, refusal);
        if (!fine)
            return false;
        at = line_feed + 1;
    }
    header_list_add(headers, slice_text(":path"), head->target);
    return check_head(&seen, body_max, head, refusal);
}

/* Each line stands for one of the original that is at least as long. */
size_t head_write_framing(const struct head *head, char out[FRAMING_SIZE_MAX])
{
    char digits[TEXT_NUMBER_MAX];
    bool has_body = head->has_body && !head->body_unread;
    char *at = stpcpy(out, has_body ? "PUT / " : "GET / ");
    at = stpcpy(at, head->http10 && head->close ? "HTTP/1.0\r\n" : "HTTP/1.1\r\n");
    if (head->close && !head->http10)
        at = stpcpy(at, "Connection:close\r\n");
    if (has_body && head->expects_continue)
        at = stpcpy(at, "Expect:100-continue\r\n");
    if (has_body && head->chunked) {
        at = stpcpy(at, "Transfer-Encoding:chunked\r\n");
    } else if (has_body) {
        at = stpcpy(at, "Content-Length:");
        at = stpcpy(slice_copy(at, text_number(head->content_length, digits)), "\r\n");
    }
    return (size_t)(stpcpy(at, "\r\n") - out);
}
