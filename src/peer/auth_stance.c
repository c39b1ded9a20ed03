/* auth_stance.c - states this node's stance on authentication, and compares a peer's with it. */
#include <peer/auth_stance.h>

#include <http/http.h>

#include <string.h>

#define REQUIRED "required"
#define OPEN "open"
#define WAIVED ", waived" /* Follows the stance after `etcdctl auth enable`. */

static const char *header_line(enum auth_stance stance, bool is_waived)
{
    if (stance == AUTH_STANCE_REQUIRED)
        return is_waived ? AUTH_STANCE_HEADER ": " REQUIRED WAIVED "\r\n"
                         : AUTH_STANCE_HEADER ": " REQUIRED "\r\n";
    if (stance == AUTH_STANCE_OPEN)
        return is_waived ? AUTH_STANCE_HEADER ": " OPEN WAIVED "\r\n"
                         : AUTH_STANCE_HEADER ": " OPEN "\r\n";
    return "";
}

const char *auth_stance_header(enum auth_stance stance)
{
    return header_line(stance, false);
}

static bool is_auth_enabled(const struct transport_config *config)
{
    return config->is_auth_enabled != NULL && config->is_auth_enabled(config->arg);
}

const char *auth_stance_greeting(const struct endpoint *endpoint)
{
    return header_line(endpoint->config.auth_stance, is_auth_enabled(&endpoint->config));
}

enum auth_stance auth_stance_of(struct http_request *request)
{
    const char *text = http_request_header(request, AUTH_STANCE_HEADER);
    if (text == NULL)
        return AUTH_STANCE_UNSTATED;
    if (strcmp(text, REQUIRED) == 0 || strcmp(text, REQUIRED WAIVED) == 0)
        return AUTH_STANCE_REQUIRED;
    bool is_open = strcmp(text, OPEN) == 0 || strcmp(text, OPEN WAIVED) == 0;
    return is_open ? AUTH_STANCE_OPEN : AUTH_STANCE_UNSTATED;
}

bool auth_stance_matches(const struct endpoint *endpoint, struct http_request *request,
                         struct refusal *refusal)
{
    const char *theirs = http_request_header(request, AUTH_STANCE_HEADER);
    enum auth_stance ours = endpoint->config.auth_stance;
    bool is_open = ours == AUTH_STANCE_OPEN;
    if (theirs == NULL || ours == AUTH_STANCE_UNSTATED || is_auth_enabled(&endpoint->config) ||
        strcmp(theirs, is_open ? REQUIRED : OPEN) != 0)
        return true;
    refusal_set(refusal, REFUSED_OTHER,
                "the node at %.80s %s: give --auth to all nodes or to none, or else "
                "--tls-client-required; in a running cluster, begin with --optional=auth or "
                "--optional=client-tls",
                endpoint->raft_addr,
                is_open ? "serves clients without authentication"
                        : "requires authentication of clients");
    return false;
}
