/* auth_stance.c - states this node's stance on authentication, and compares a peer's with it. */
#include <peer/auth_stance.h>

#include <http/http.h>

#include <string.h>

#define REQUIRED "required"
#define OPEN "open"

const char *auth_stance_header(enum auth_stance stance)
{
    static const char *const lines[] = {
        [AUTH_STANCE_UNSTATED] = "",
        [AUTH_STANCE_REQUIRED] = AUTH_STANCE_HEADER ": " REQUIRED "\r\n",
        [AUTH_STANCE_OPEN] = AUTH_STANCE_HEADER ": " OPEN "\r\n",
    };
    return lines[stance];
}

enum auth_stance auth_stance_of(const struct endpoint *endpoint)
{
    const struct transport_config *config = &endpoint->config;
    return config->auth_stance != NULL ? config->auth_stance(config->arg) : AUTH_STANCE_UNSTATED;
}

bool auth_stance_matches(const struct endpoint *endpoint, struct http_request *request,
                         struct refusal *refusal)
{
    const char *theirs = http_request_header(request, AUTH_STANCE_HEADER);
    enum auth_stance ours = auth_stance_of(endpoint);
    bool is_open = ours == AUTH_STANCE_OPEN;
    if (theirs == NULL || ours == AUTH_STANCE_UNSTATED ||
        strcmp(theirs, is_open ? REQUIRED : OPEN) != 0)
        return true;
    refusal_set(refusal, REFUSED_OTHER,
                "the node at %.80s %s: give --auth to all nodes or to none; in a running cluster, "
                "begin with --auth --optional=auth",
                endpoint->raft_addr,
                is_open ? "serves clients without authentication"
                        : "requires authentication of clients");
    return false;
}
