/* nodes.c - tracks the endpoints of a client handle, which of them is the leader, and which gets
 * the next request.
 *
 * The endpoints are the URLs that the application passed to holdfast_open.  No other URL is ever
 * added: from here, the address that a node advertises may lead to another cluster. */
#include <client/nodes.h>

#include <base/slice.h>
#include <client/resolve.h>

#include <stdio.h>
#include <string.h>

enum {
    DEFAULT_PORT = 8001,
    /* After a node has failed or was not ready, the client prefers other nodes for this long. */
    AVOID_MS = 10 * 1000,
};

struct url {
    bool https;
    bool bracketed; /* True if the host is an IPv6 address, which a URL writes in brackets. */
    char host[256];
    unsigned port;
};

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_host_char(char c, bool bracketed)
{
    if (is_digit(c) || (c >= 'a' && c <= 'f') || c == '.')
        return true;
    return bracketed ? c == ':' : (c >= 'g' && c <= 'z') || c == '-' || c == '_';
}

static bool url_fail(struct error_text *why, const char *text, size_t size, const char *what)
{
    size_t hidden = size; /* A password may stand before an "@". */
    while (hidden > 0 && text[hidden - 1] != '@')
        hidden--;
    int shown = size - hidden > 100 ? 100 : (int)(size - hidden);
    return reject(why, "endpoint \"%s%.*s\" %s, write it like http://localhost:8001",
                  hidden > 0 ? "...@" : "", shown, text + hidden, what);
}

/* Parses a host name or a bracketed IPv6 address at `p` into `url->host`, in lower case.  Returns
 * the position after the host, or NULL if the host is invalid. */
static const char *parse_host(const char *p, const char *end, struct url *url)
{
    size_t n = 0;
    url->bracketed = p < end && *p == '[';
    if (url->bracketed)
        p++;
    for (; p < end; p++) {
        char c = *p >= 'A' && *p <= 'Z' ? (char)(*p - 'A' + 'a') : *p;
        if (!is_host_char(c, url->bracketed))
            break;
        if (n + 1 >= sizeof(url->host))
            return NULL;
        url->host[n++] = c;
    }
    url->host[n] = '\0';
    if (url->bracketed) {
        if (p == end || *p != ']')
            return NULL;
        p++;
    }
    return n == 0 ? NULL : p;
}

static bool parse_port(const char *p, const char *end, unsigned *port)
{
    uint64_t value;
    if (end - p > 5 || !slice_number(slice_of(p, (size_t)(end - p)), &value))
        return false;
    *port = (unsigned)value;
    return value >= 1 && value <= 65535;
}

static bool has_scheme(const char *p, const char *end)
{
    while (end - p >= 3 && memcmp(p, "://", 3) != 0)
        p++;
    return end - p >= 3;
}

/* Returns true for an entry such as "8002" or ":8002". */
static bool is_bare_port(const char *p, const char *end)
{
    if (p == end)
        return false;
    if (*p == ':')
        p++;
    while (p != end && is_digit(*p))
        p++;
    return p == end;
}

/* Parses one entry of a list of endpoints into *url.  Parts that the entry omits keep the values
 * already in *url.  On error, returns false with a message in `why`. */
static bool url_read(const char *text, size_t size, struct url *url, struct error_text *why)
{
    const char *p = text, *end = text + size;
    if (size >= 7 && strncmp(p, "http://", 7) == 0) {
        url->https = false;
        p += 7;
    } else if (size >= 8 && strncmp(p, "https://", 8) == 0) {
        url->https = true;
        p += 8;
    } else if (has_scheme(p, end)) {
        return url_fail(why, text, size, "is neither http nor https");
    }
    if (p != end && end[-1] == '/')
        end--;
    if (is_bare_port(p, end) && (p == text || *p == ':'))
        return parse_port(*p == ':' ? p + 1 : p, end, &url->port) ||
               url_fail(why, text, size, "is not a port from 1 to 65535");
    if (memchr(p, '@', (size_t)(end - p)) != NULL)
        return url_fail(why, text, size, "contains a user name");
    p = parse_host(p, end, url);
    if (p == NULL)
        return url_fail(why, text, size, "has no valid host");
    if (p < end && *p == ':')
        return parse_port(p + 1, end, &url->port) ||
               url_fail(why, text, size, "has no port from 1 to 65535");
    return p == end ||
           url_fail(why, text, size, *p == '/' ? "contains a path" : "has no valid host");
}

bool url_parse(const char *text, size_t size, const char *before, char out[HOLDFAST_URL_MAX],
               struct error_text *why)
{
    struct url url = { .host = "localhost", .port = DEFAULT_PORT };
    if (before[0] != '\0' && !url_read(before, strlen(before), &url, why))
        return false;
    if (!url_read(text, size, &url, why))
        return false;
    snprintf(out, HOLDFAST_URL_MAX, "http%s://%s%s%s:%u", url.https ? "s" : "",
             url.bracketed ? "[" : "", url.host, url.bracketed ? "]" : "", url.port);
    return true;
}

static bool host_is(const char *url, const char *prefix)
{
    const char *host = strstr(url, "://") + 3;
    return strncmp(host, prefix, strlen(prefix)) == 0;
}

/* Returns true if the URL leads to this machine: its host is localhost, a loopback address or a
 * wildcard address.  A name that merely begins like one, such as 127.evil.example or 127.0.0.256,
 * does not count. */
static bool url_is_loopback(const char *url)
{
    return host_is(url, "localhost:") || host_is(url, "[::1]") || host_is(url, "0.0.0.0:") ||
           host_is(url, "[::]") || (host_is(url, "127.") && !resolve_is_needed(url));
}

bool url_is_https(const char *url)
{
    return strncmp(url, "https:", 6) == 0;
}

bool nodes_may_send(const struct nodes *nodes, const char *url, struct error_text *why)
{
    if (!nodes->protect_token || url_is_https(url) || url_is_loopback(url))
        return true;
    return reject(
        why,
        "the token would cross the network in plain text to %s: write https%s, or allow it "
        "with `insecure` (--insecure)",
        url, url + 4);
}

static struct known_node *find_node(struct nodes *nodes, const char *url)
{
    for (uint32_t i = 0; i < nodes->n_endpoints; i++) {
        if (strcmp(nodes->slots[i].url, url) == 0)
            return &nodes->slots[i];
    }
    return NULL;
}

bool nodes_init(struct nodes *nodes, const char *endpoints, bool tls, struct error_text *why)
{
    static const char separators[] = ", \t\r\n";
    char before[HOLDFAST_URL_MAX] = "";
    if (tls)
        snprintf(before, sizeof(before), "https://localhost:%d", DEFAULT_PORT);
    for (const char *p = endpoints; *p != '\0';) {
        p += strspn(p, separators);
        size_t size = strcspn(p, separators);
        if (size == 0)
            break;
        char url[HOLDFAST_URL_MAX];
        if (!url_parse(p, size, before, url, why) || !nodes_may_send(nodes, url, why))
            return false;
        memcpy(before, url, sizeof(before));
        p += size;
        if (find_node(nodes, url) != NULL)
            continue;
        if (nodes->n_endpoints == HOLDFAST_ENDPOINTS_MAX)
            return reject(why, "more than %d endpoints; list only some nodes",
                          HOLDFAST_ENDPOINTS_MAX);
        memcpy(nodes->slots[nodes->n_endpoints++].url, url, sizeof(url));
    }
    if (nodes->n_endpoints == 0)
        return reject(why,
                      "no endpoint given, name the nodes like http://localhost:8001,8002,8003");
    return true;
}

bool nodes_find_endpoint(const struct nodes *nodes, const char *from, const char *text,
                         char out[HOLDFAST_URL_MAX])
{
    struct error_text why;
    char secure[HOLDFAST_URL_MAX + 16];
    if (text[0] == '\0' || strstr(text, "://") == NULL ||
        !url_parse(text, strlen(text), "", out, &why))
        return false;
    /* Never downgrade to plain text: if a response over https contains an http:// URL, change it to
     * https://. */
    if (url_is_https(from) && !url_is_https(out)) {
        snprintf(secure, sizeof(secure), "https%s", out + 4);
        if (!url_parse(secure, strlen(secure), "", out, &why))
            return false;
    }
    return find_node((struct nodes *)nodes, out) != NULL;
}

void nodes_set_leader(struct nodes *nodes, const char *url)
{
    snprintf(nodes->leader, sizeof(nodes->leader), "%s", url);
}

void nodes_on_response(struct nodes *nodes, const char *url, bool ready, uint64_t now_ms)
{
    struct known_node *node = find_node(nodes, url);
    if (node != NULL) {
        node->avoid_until_ms = 0;
        if (ready)
            node->ready_until_ms = now_ms + READY_MS;
        nodes->preferred = (uint32_t)(node - nodes->slots);
    }
}

void nodes_on_failure(struct nodes *nodes, const char *url, uint64_t now_ms)
{
    struct known_node *node = find_node(nodes, url);
    if (node != NULL) {
        node->avoid_until_ms = now_ms + AVOID_MS;
        node->ready_until_ms = 0;
    }
    if (strcmp(nodes->leader, url) == 0)
        nodes_set_leader(nodes, "");
}

static bool round_has(const struct round *round, const char *url)
{
    for (uint32_t i = 0; i < round->n_asked; i++) {
        if (strcmp(round->asked[i], url) == 0)
            return true;
    }
    return false;
}

void round_add(struct round *round, const char *url)
{
    bool is_full = round->n_asked == sizeof(round->asked) / sizeof(round->asked[0]);
    if (is_full || round_has(round, url))
        return;
    snprintf(round->asked[round->n_asked], HOLDFAST_URL_MAX, "%s", url);
    round->n_asked++;
}

bool nodes_pick(const struct nodes *nodes, const struct round *round, bool leader_first,
                uint64_t now_ms, char out[HOLDFAST_URL_MAX])
{
    if (leader_first && nodes->leader[0] != '\0' && !round_has(round, nodes->leader)) {
        memcpy(out, nodes->leader, HOLDFAST_URL_MAX);
        return true;
    }
    /* Prefer nodes that have not failed recently, and among those the one that sent the most recent
     * response.  In a tie, the node in the lowest slot wins. */
    const struct known_node *best = NULL;
    int best_rank = 0;
    for (uint32_t i = 0; i < nodes->n_endpoints; i++) {
        const struct known_node *node = &nodes->slots[i];
        if (round_has(round, node->url))
            continue;
        enum { RANK_MOST_RECENT_RESPONSE = 1, RANK_NOT_FAILED = 2 };
        int rank = 0;
        if (node->avoid_until_ms <= now_ms)
            rank += RANK_NOT_FAILED;
        if (i == nodes->preferred)
            rank += RANK_MOST_RECENT_RESPONSE;
        if (best == NULL || rank > best_rank) {
            best = node;
            best_rank = rank;
        }
    }
    if (best == NULL)
        return false;
    memcpy(out, best->url, HOLDFAST_URL_MAX);
    return true;
}

bool nodes_is_ready(const struct nodes *nodes, const char *url, uint64_t now_ms)
{
    const struct known_node *node = find_node((struct nodes *)nodes, url);
    return node != NULL && now_ms < node->ready_until_ms;
}
