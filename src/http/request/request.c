/* request.c - creates the struct http_request that a handler gets, and implements its accessors.
 *
 * The path and the query are decoded once, into the same allocation as the struct.  Headers and
 * body stay where evhttp or the HTTP/2 stream has stored them. */
#include <http/request/request.h>

#include <base/blob.h>
#include <base/budget.h>
#include <base/encoding/percent.h>
#include <base/slice.h>
#include <http/connection.h>
#include <http/request/header_list.h>
#include <http/request/query.h>
#include <tls/tls.h>

#include <event2/keyvalq_struct.h>
#include <string.h>
#include <strings.h>

static void decode_target(struct http_request *request, struct rejection *rejection)
{
    const char *target = request->target.data;
    const char *question_mark = memchr(target, '?', request->target.size);
    size_t path_size =
        question_mark != NULL ? (size_t)(question_mark - target) : request->target.size;
    size_t size;
    rejection->status = 0;
    if (!percent_decode(slice_of(target, path_size), false, request->space, &size)) {
        rejection_bad(rejection, "a percent sign in the path must be followed by two hex digits");
        return;
    }
    request->path = slice_of(request->space, size);
    if (question_mark == NULL)
        return;
    const char *wrong =
        query_parse(slice_of(question_mark + 1, request->target.size - path_size - 1),
                    &request->query, request->space + size);
    if (wrong != NULL)
        rejection_bad(rejection, wrong);
}

struct http_request *request_new(struct connection *connection, enum http_method method,
                                 const char *target, struct rejection *rejection)
{
    /* To save time, do not zero the large array of query parameters at the end of the struct.  A
     * caller that passes NULL as `rejection` wants no query decoded (gRPC calls have none).  The
     * array is then not even allocated. */
    const size_t zeroed = offsetof(struct http_request, query.parameters);
    bool is_decoded = rejection != NULL;
    size_t size = is_decoded ? sizeof(struct http_request) + strlen(target) + 1 : zeroed;
    struct http_request *request = memory_grow(NULL, 1, size);
    memset(request, 0, zeroed);
    request->server = connection->server;
    request->connection = connection;
    request->secure = connection->secure;
    request->method = method;
    request->target = slice_text(target);
    request->path = request->target;
    request->address_client = connection->address_client;
    /* Use the address that evhttp saved from accept().  getpeername() would fail once the client
     * has reset the connection. */
    char *address;
    evhttp_connection_get_peer(connection->evcon, &address, &(ev_uint16_t){ 0 });
    *stpncpy(request->peer, address, sizeof request->peer - 1) = '\0';
    if (is_decoded)
        decode_target(request, rejection);
    return request;
}

enum http_method http_request_method(const struct http_request *request)
{
    return request->method;
}

struct slice http_request_path(const struct http_request *request)
{
    return request->path;
}

struct slice http_request_target(const struct http_request *request)
{
    return request->target;
}

struct slice http_request_body(struct http_request *request)
{
    if (request->ev == NULL)
        return request->body;
    struct evbuffer *body = evhttp_request_get_input_buffer(request->ev);
    size_t size = evbuffer_get_length(body);
    return slice_of(size > 0 ? evbuffer_pullup(body, -1) : NULL, size);
}

bool http_request_is_secure(const struct http_request *request)
{
    return request->secure;
}

uint32_t http_request_shared_connection(const struct http_request *request)
{
    const struct connection *connection = request->connection;
    if (connection == NULL || connection->h2 == NULL)
        return 0;
    return (uint32_t)connection->fd + 1;
}

const char *http_request_certificate(const struct http_request *request)
{
    struct connection *connection = request->connection;
    if (connection == NULL || !connection->secure)
        return NULL;
    if (connection->client_name[0] == '\0' &&
        !tls_client_name(connection->bev, connection->client_name))
        return NULL;
    return connection->client_name;
}

bool http_request_matches_host(const struct http_request *request, const char *host)
{
    return request->connection != NULL && tls_matches_host(request->connection->bev, host);
}

void http_request_peer(const struct http_request *request, char out[HTTP_PEER_MAX])
{
    memcpy(out, request->peer, HTTP_PEER_MAX);
}

const char *http_request_header(const struct http_request *request, const char *name)
{
    if (request->ev == NULL)
        return header_list_find(&request->headers, name);
    if (!header_list_may_have(&request->headers, strlen(name)))
        return NULL;
    return evhttp_find_header(evhttp_request_get_input_headers(request->ev), name);
}

static bool find_cookie(struct http_header header, const char *name, struct slice *value)
{
    size_t size = strlen(name);
    if (strcasecmp(header.name, "Cookie") != 0)
        return false;
    for (const char *pair = header.value; *pair != '\0'; pair += strcspn(pair, ";")) {
        pair += strspn(pair, "; \t");
        if (strncmp(pair, name, size) == 0 && pair[size] == '=') {
            *value = slice_of(pair + size + 1, strcspn(pair + size + 1, "; "));
            return true;
        }
    }
    return false;
}

/* All Cookie headers are searched.  HTTP/2 may send each cookie in its own header, and a proxy may
 * forward them like that over HTTP/1. */
bool http_request_cookie(const struct http_request *request, const char *name, struct slice *value)
{
    struct http_header header;
    const struct evkeyval *field;
    if (request->ev != NULL)
        TAILQ_FOREACH (field, evhttp_request_get_input_headers(request->ev), next)
            if (find_cookie((struct http_header){ field->key, field->value }, name, value))
                return true;
    for (size_t at = 0; header_list_next(&request->headers, &at, &header);)
        if (find_cookie(header, name, value))
            return true;
    return false;
}

const char *http_request_host(const struct http_request *request)
{
    const char *host = http_request_header(request, "Host");
    return host != NULL ? host : http_request_header(request, ":authority");
}

bool http_request_query(const struct http_request *request, const char *name, struct slice *value)
{
    const struct query_parameter *parameter = query_find(&request->query, name);
    if (parameter != NULL)
        *value = parameter->value;
    return parameter != NULL;
}

bool http_request_query_has(const struct http_request *request, const char *name, const char *value)
{
    for (unsigned i = 0; i < request->query.n; i++)
        if (strcmp(request->query.parameters[i].name, name) == 0 &&
            slice_equal(request->query.parameters[i].value, slice_text(value)))
            return true;
    return false;
}

const char *http_request_unknown_query(const struct http_request *request, const char *const *known)
{
    for (unsigned i = 0; i < request->query.n; i++) {
        const char *name = request->query.parameters[i].name;
        const char *const *at = known;
        while (*at != NULL && strcmp(*at, name) != 0)
            at++;
        if (*at == NULL)
            return name;
    }
    return NULL;
}

uint64_t http_request_address_client(const struct http_request *request)
{
    return request->address_client;
}

void http_request_set_client(struct http_request *request, uint64_t client)
{
    if (request->connection != NULL && (client & CLIENT_AUTHENTICATED_BIT))
        connection_set_client(request->connection, client);
}

void http_request_notice_hang_up(struct http_request *request)
{
    /* HTTP/2 needs no action here, because it always reports a hang-up at once. */
    bool is_http2 = request->stream != NULL;
    if (request->connection == NULL || is_http2)
        return;
    request->notices_hang_up = true;
    connection_resume_reading(request->connection);
}

bool http_request_has_hung_up(const struct http_request *request)
{
    return request->connection == NULL || connection_has_hung_up(request->connection);
}

void http_request_trust(struct http_request *request)
{
    if (request->connection == NULL)
        return;
    request->connection->is_member = true;
    connection_stop_throttling(request->connection);
}

void http_request_set_user(struct http_request *request, void *user)
{
    request->user = user;
}

void *http_request_user(const struct http_request *request)
{
    return request->user;
}

/* Returns true if the parameters of a media type, which end at a comma, have the weight 0.  That
 * refuses the type (RFC 9110, 12.4.2). */
static bool has_weight_zero(const char *parameters)
{
    for (const char *at = parameters + strcspn(parameters, ";,"); *at == ';';
         at += strcspn(at, ";,")) {
        at += strspn(at, "; \t");
        if (strncasecmp(at, "q=0", 3) == 0)
            return strspn(at + 2, "0.") == strcspn(at + 2, " \t,;");
    }
    return false;
}

bool http_request_accepts(const struct http_request *request, const char *type)
{
    const char *accept = http_request_header(request, "Accept");

    while (accept != NULL && *accept != '\0') {
        accept += strspn(accept, " \t,");
        size_t length = strcspn(accept, " \t,;");
        if (length == strlen(type) && strncasecmp(accept, type, length) == 0)
            return !has_weight_zero(accept + length);
        accept += strcspn(accept, ",");
    }
    return false;
}
