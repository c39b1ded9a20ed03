/* auth_stance.c - a stance travels in two headers (docs/internals/PROTOCOL.md, "The greeting"). */
#include <peer/auth_stance.h>

#include <auth/protection_rules.h>
#include <http/http.h>

#include <stdio.h>
#include <string.h>

#define WAIVED ", waived"
#define UPGRADING ", upgrading"

static const struct {
    const char *name, *value;
    enum auth_stance bit;
} headers[] = {
    { "Holdfast-Auth", "required", STANCE_LOGIN },
    { "Holdfast-Auth", "open", STANCE_OPEN },
    { "Holdfast-Roles", "enforced", STANCE_ROLES },
    { "Holdfast-Roles", "ignored", STANCE_NO_ROLES },
};

enum { N_HEADERS = sizeof headers / sizeof headers[0] };

struct stance_headers auth_stance_headers(enum auth_stance stance)
{
    struct stance_headers out = { "" };
    for (size_t i = 0, used = 0; i < N_HEADERS; i++, used = strlen(out.text)) {
        /* Release 0.3.0 compares the whole value of its header. */
        bool may_extend = (headers[i].bit & (STANCE_ROLES | STANCE_NO_ROLES)) != 0;
        if ((stance & headers[i].bit) != 0)
            snprintf(out.text + used, sizeof out.text - used, "%s: %s%s%s\r\n", headers[i].name,
                     headers[i].value, (stance & STANCE_WAIVED) != 0 ? WAIVED : "",
                     (stance & STANCE_UPGRADING) != 0 && may_extend ? UPGRADING : "");
    }
    return out;
}

enum auth_stance auth_stance_of(struct http_request *request)
{
    enum auth_stance stance = 0;
    for (size_t i = 0; i < N_HEADERS; i++) {
        const char *text = http_request_header(request, headers[i].name);
        if (text != NULL && strncmp(text, headers[i].value, strlen(headers[i].value)) == 0)
            stance |= headers[i].bit | (strstr(text, WAIVED) != NULL ? STANCE_WAIVED : 0) |
                      (strstr(text, UPGRADING) != NULL ? STANCE_UPGRADING : 0);
    }
    return stance;
}

enum auth_stance auth_stance_own(const struct endpoint *endpoint)
{
    const struct transport_config *config = &endpoint->config;
    enum auth_stance of_flags = config->protections & STANCE_OF_FLAGS;
    return config->stance_of_data != NULL ? of_flags | config->stance_of_data(config->arg)
                                          : of_flags;
}

bool auth_stance_admits_nobody(const struct endpoint *endpoint)
{
    return protection_refusal(protection_of_peer(endpoint->config.protections, 0)) != NULL;
}

bool auth_stance_admits(const struct endpoint *endpoint, struct http_request *request,
                        struct refusal *refusal)
{
    uint64_t own = endpoint->config.protections | auth_stance_own(endpoint);
    const struct protection_rule *rule =
        protection_refusal(protection_of_peer(own, auth_stance_of(request)));
    if (rule == NULL)
        return true;
    *refusal = (struct refusal){ .kind = REFUSED_OTHER };
    protection_explain(rule, &(struct protection_names){ .raft_addr = endpoint->raft_addr },
                       &refusal->why);
    return false;
}
