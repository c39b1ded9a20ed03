/* discover_dns.c - resolves the name in --discover.  Only DNS is asked, and /etc/hosts is ignored.
 *
 * Discovery counts the addresses, so each node must appear only once.  Therefore AAAA records are
 * used only if the name has no A records, and each target of an SRV record contributes only its
 * first address. */
#include <server/discovery/discover_dns.h>

#include <base/encoding/text.h>
#include <base/os/address.h>
#include <base/panic.h>

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The data of an SRV record is a priority, a weight and a port, of two bytes each, followed by the
 * name of the target host. */
enum { SRV_PORT_OFFSET = 4, SRV_TARGET_OFFSET = 6 };

enum { DNS_ANSWER_MAX = 16 * 1024, DNS_TIMEOUT_S = 2, DNS_TRIES = 2 };

struct dns_client {
    struct __res_state resolver;
    unsigned char reply[DNS_ANSWER_MAX];
    ns_msg message;
    struct error_text *why;
};

#ifdef __GLIBC__
static bool resolver_open(struct dns_client *client, const char *server)
{
    char host[256];
    struct error_text why;
    struct sockaddr_in *address = &client->resolver.nsaddr_list[0];
    uint16_t port = 0;
    if (res_ninit(&client->resolver) != 0)
        return false;
    client->resolver.retrans = DNS_TIMEOUT_S;
    client->resolver.retry = DNS_TRIES;
    if (server[0] == '\0')
        return true;
    /* The address was validated when --dns-server was parsed. */
    ASSERT(address_parse(server, false, host, &port, &why));
    *address = (struct sockaddr_in){ .sin_family = AF_INET, .sin_port = htons(port) };
    ASSERT(inet_pton(AF_INET, host, &address->sin_addr) == 1);
    client->resolver.nscount = 1;
    /* Without this flag, the resolver would go back to the servers in resolv.conf when that file
     * changes. */
    client->resolver.options |= RES_NORELOAD;
    return true;
}
#else
/* musl's resolver has no state that we could configure.  It reads resolv.conf for each query. */
static bool resolver_open(struct dns_client *client, const char *server)
{
    (void)client;
    /* `server` is always empty here, because a build with musl rejects --dns-server when it parses
     * the options. */
    return server[0] == '\0';
}
#define res_nsearch(resolver, ...) res_search(__VA_ARGS__)
#define res_nclose(resolver) ((void)(resolver))
#endif

/* Sends one DNS query, and stores the answer in client->message.  Returns the number of records in
 * the answer, which is 0 if the name does not exist.  On failure, returns -1 with a message in
 * client->why. */
static int query(struct dns_client *client, const char *name, ns_type type)
{
    int size =
        res_nsearch(&client->resolver, name, ns_c_in, (int)type, client->reply, DNS_ANSWER_MAX);
    int problem = h_errno;
    if (size < 0 && (problem == HOST_NOT_FOUND || problem == NO_DATA))
        return 0;
    if (size < 0) {
        error_text_set(client->why, "no DNS response for %.250s: %s", name, hstrerror(problem));
        return -1;
    }
    if (size > DNS_ANSWER_MAX || ns_initparse(client->reply, size, &client->message) != 0) {
        error_text_set(client->why, "cannot parse the DNS response for %.250s", name);
        return -1;
    }
    return ns_msg_count(client->message, ns_s_an);
}

static void add(struct contacts *out, int family, const void *ip, uint16_t port)
{
    char text[INET6_ADDRSTRLEN], address[ADDRESS_MAX + 1];
    if (inet_ntop(family, ip, text, sizeof text) == NULL)
        return;
    snprintf(address, sizeof address, family == AF_INET ? "%s:%u" : "[%s]:%u", text,
             (unsigned)port);
    for (uint32_t i = 0; i < out->n; i++)
        if (strcmp(out->at[i], address) == 0)
            return;
    out->total++;
    if (out->n < CONTACTS_MAX)
        memcpy(out->at[out->n++], address, sizeof address);
}

/* Resolves `name`, and adds at most `max` of its addresses to `out`, each with `port`.  On failure,
 * returns false with a message in client->why. */
static bool add_addresses(struct dns_client *client, const char *name, uint16_t port, uint32_t max,
                          struct contacts *out)
{
    static const struct {
        ns_type type;
        int family;
        size_t size;
    } kinds[] = { { ns_t_a, AF_INET, 4 }, { ns_t_aaaa, AF_INET6, 16 } };
    uint32_t added = 0;
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0] && added == 0; k++) {
        int n = query(client, name, kinds[k].type);
        if (n < 0)
            return false;
        for (int i = 0; i < n && added < max; i++) {
            ns_rr record;
            if (ns_parserr(&client->message, ns_s_an, i, &record) != 0 ||
                ns_rr_type(record) != kinds[k].type || ns_rr_rdlen(record) != kinds[k].size)
                /* Skip other records in the answer, such as a CNAME that leads to the address. */
                continue;
            add(out, kinds[k].family, ns_rr_rdata(record), port);
            added++;
        }
    }
    return true;
}

static bool add_services(struct dns_client *client, const char *name, struct contacts *out)
{
    struct {
        char name[NS_MAXDNAME];
        uint16_t port;
    } targets[CONTACTS_MAX];
    uint32_t n_targets = 0;
    int n = query(client, name, ns_t_srv);
    for (int i = 0; i < n && n_targets < CONTACTS_MAX; i++) {
        ns_rr record;
        if (ns_parserr(&client->message, ns_s_an, i, &record) != 0 ||
            ns_rr_type(record) != ns_t_srv || ns_rr_rdlen(record) <= SRV_TARGET_OFFSET)
            continue;

        const unsigned char *data = ns_rr_rdata(record);
        if (dn_expand(ns_msg_base(client->message), ns_msg_end(client->message),
                      data + SRV_TARGET_OFFSET, targets[n_targets].name,
                      sizeof targets[0].name) < 0)
            continue;
        targets[n_targets].port = (uint16_t)ns_get16(data + SRV_PORT_OFFSET);
        n_targets++;
    }
    for (uint32_t i = 0; i < n_targets; i++)
        if (!add_addresses(client, targets[i].name, targets[i].port, 1, out))
            return false;
    return n >= 0;
}

static void run_query(void *arg)
{
    struct discover_query *job = arg;
    const struct discover_source *source = &job->source;
    struct dns_client client = { .why = &job->why };
    if (!resolver_open(&client, job->server)) {
        error_text_set(&job->why, "cannot set up the resolver");
        return;
    }
    job->good = source->kind == DISCOVER_SRV
                    ? add_services(&client, source->name, &job->found)
                    : add_addresses(&client, source->name, source->port, UINT32_MAX, &job->found);
    res_nclose(&client.resolver);
    qsort(job->found.at, job->found.n, sizeof job->found.at[0], text_compare);
}

struct lookup *discover_lookup(struct event_base *base, const struct options *options,
                               lookup_done_fn *done, void *arg)
{
    struct discover_query job = { .source = options->discover };
    snprintf(job.server, sizeof job.server, "%s", options->dns_server);
    return lookup_start(base, run_query, &job, sizeof job, done, arg);
}
