/* playground.c - the web server for the demo's page.  It serves the page's files and these routes:
 *
 *   GET  /nodes                        lists the demo's processes
 *   POST /nodes/{name}/{action}        kills, starts, pauses or resumes one node; the action
 *                                      is kill, start, pause or resume
 *   POST /nodes/{name}/cut             cuts all network links of the node
 *   POST /nodes/{name}/connect         restores all of its links
 *   POST /nodes/{name}/cut/{peer}      cuts only its link to {peer}
 *   POST /nodes/{name}/connect/{peer}  restores only that link
 *
 * The page fetches the Raft state directly from each node.  So the demo starts the nodes with
 * --allow-origin for this page. */
#include <cli/demo/playground.h>

#include <api/web_file.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <cli/demo/demo_cluster.h>
#include <http/http.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct playground {
    struct demo *demo;
    struct http_server *server;
    char url[32], policy[512];
    uint64_t started_ms; /* Lets an open page notice that another demo has taken its address. */
};

static void reply(struct http_request *request, const struct playground *playground, int status,
                  const char *type, struct slice body)
{
    const struct http_header headers[] = {
        { "Content-Security-Policy", playground->policy },
        { "X-Content-Type-Options", "nosniff" },
    };
    http_reply(request, status, type, headers, 2, body);
}

static void reply_text(struct http_request *request, const struct playground *playground,
                       int status, const char *text)
{
    reply(request, playground, status, "text/plain", slice_text(text));
}

/* ---- the processes */

static const char *state_of(const struct demo_node *node)
{
    if (node->pid == 0)
        return "stopped";
    return node->paused ? "paused" : "running";
}

static void list_nodes(const struct playground *playground, struct http_request *request)
{
    const struct demo *demo = playground->demo;
    struct json out;
    json_init(&out);
    json_open(&out, NULL, '[');
    for (unsigned i = 0; i < demo->n_nodes; i++) {
        const struct demo_node *node = &demo->nodes[i];
        char raft_addr[32];
        snprintf(raft_addr, sizeof raft_addr, "localhost:%u", node->raft_port);
        json_open(&out, NULL, '{');
        json_u64(&out, "demo", playground->started_ms);
        json_text(&out, "name", node->name);
        json_text(&out, "url", node->url);
        json_text(&out, "raft_addr", raft_addr);
        json_text(&out, "state", state_of(node));
        json_bool(&out, "witness", node->witness);
        json_open(&out, "cut", '[');
        for (unsigned j = 0; j < demo->n_nodes; j++)
            if (node->cut[j])
                json_text(&out, NULL, demo->nodes[j].name);
        json_close(&out, ']');
        json_close(&out, '}');
    }
    json_close(&out, ']');
    json_end(&out);
    reply(request, playground, 200, "application/json", json_slice(&out));
    json_fini(&out);
}

/* Cuts or restores the link between node `i` and the node named `peer`, or all links of node `i` if
 * `peer` is "".  Returns false if there is no such peer. */
static bool set_links(struct demo *demo, unsigned i, const char *peer, bool cut)
{
    bool all = peer[0] == '\0', found = all;
    for (unsigned j = 0; j < demo->n_nodes; j++) {
        if (j == i || !(all || strcmp(peer, demo->nodes[j].name) == 0))
            continue;
        demo->nodes[i].cut[j] = demo->nodes[j].cut[i] = cut;
        found = true;
    }
    return found;
}

static bool act(struct demo *demo, unsigned i, const char *action, const char *peer)
{
    struct demo_node *node = &demo->nodes[i];
    if (strcmp(action, "start") == 0)
        return node->pid != 0 || demo_start_node(demo, i);
    if (strcmp(action, "kill") == 0)
        demo_kill_node(demo, i);
    else if (strcmp(action, "pause") == 0 || strcmp(action, "resume") == 0)
        demo_pause_node(demo, i, strcmp(action, "pause") == 0);
    else if (strcmp(action, "cut") == 0 || strcmp(action, "connect") == 0)
        return set_links(demo, i, peer, strcmp(action, "cut") == 0);
    else
        return false;
    return true;
}

static void on_action(struct playground *playground, struct http_request *request)
{
    char text[64], name[32], action[16], peer[32] = "";
    text_copy(text, sizeof text, http_request_path(request));
    if (sscanf(text, "/nodes/%31[^/]/%15[^/]/%31s", name, action, peer) >= 2)
        for (unsigned i = 0; i < playground->demo->n_nodes; i++)
            if (strcmp(name, playground->demo->nodes[i].name) == 0 &&
                act(playground->demo, i, action, peer)) {
                list_nodes(playground, request);
                return;
            }
    reply_text(request, playground, 404,
               "POST /nodes/{name}/kill, start, pause, resume, cut[/{peer}] or connect[/{peer}]\n");
}

/* ---- requests */

/* Returns true if the Host header, and the Origin header if there is one, name this server.
 * Without this check, any web site could kill the demo's nodes, by a cross-origin request or by DNS
 * rebinding. */
static bool is_same_origin(const struct playground *playground, const struct http_request *request)
{
    const char *authority = playground->url + strlen("http://");
    const char *host = http_request_host(request);
    const char *origin = http_request_header(request, "Origin");
    return host != NULL && strcmp(host, authority) == 0 &&
           (origin == NULL || strcmp(origin, playground->url) == 0);
}

/* The nodes allow only the page's own origin, so the page would not work under another name of this
 * machine.  A browser that asks for it by its loopback address is led to the right one. */
static void refuse(const struct playground *playground, struct http_request *request)
{
    const struct http_header location = { "Location", playground->url };
    const char *host = http_request_host(request);
    char text[128], loopback[32];
    snprintf(loopback, sizeof loopback, "127.0.0.1:%u", http_server_port(playground->server));
    snprintf(text, sizeof text, "open %s in a browser on this machine\n", playground->url);
    if (http_request_method(request) == HTTP_GET && host != NULL && strcmp(host, loopback) == 0)
        http_reply(request, 307, "text/plain", &location, 1, slice_text(text));
    else
        reply_text(request, playground, 403, text);
}

extern const struct web_file playground_files[];

static const struct web_file *find_file(struct slice path)
{
    const struct web_file *own = web_file_find(playground_files, path);
    if (own != nullptr)
        return own;
    /* The playground also uses the style sheet and the modules of the nodes' web console.  The
     * console's own page, /ui, is not served, because it works only on a node. */
    return slice_equal(path, slice_text("/ui")) ? NULL : web_file_find(console_files, path);
}

static void on_request(void *arg, struct http_request *request)
{
    struct playground *playground = arg;
    struct slice path = http_request_path(request);
    const struct web_file *file = find_file(path);
    if (!is_same_origin(playground, request))
        refuse(playground, request);
    else if (http_request_method(request) == HTTP_POST)
        on_action(playground, request);
    else if (slice_equal(path, slice_text("/nodes")))
        list_nodes(playground, request);
    else if (file != NULL)
        reply(request, playground, 200, file->type, file->content);
    else
        reply_text(request, playground, 404, "there is nothing here: open /\n");
}

static size_t error_body(void *arg, int status, const char *code, const char *message, char *out,
                         size_t size)
{
    (void)arg, (void)status, (void)code;
    int n = snprintf(out, size, "%s\n", message);
    if (n < 0)
        return 0;
    return (size_t)n < size ? (size_t)n : size - 1;
}

/* ---- setup and teardown */

struct playground *playground_new(struct event_base *base, struct demo *demo)
{
    struct playground *playground = memory_new(sizeof *playground);
    struct http_config config = {
        .headers_max = 8192,
        .body_max = 1024,
        .connections_max = 64,
        .evict_after_ms = 1000,
        .buffered_max = 1024 * 1024,
        .headers_timeout_ms = 5000,
        .body_timeout_ms = 5000,
        .idle_timeout_ms = 60000,
        .write_timeout_ms = 10000,
    };
    char address[32];
    struct error_text why;
    enum err err = ERR_IO;
    playground->demo = demo;
    playground->started_ms = clock_monotonic_ms();
    const int ports[] = { demo->page_port, 0 }; /* With port 0, the kernel chooses a free one. */
    for (size_t i = 0; err != OK && i < sizeof ports / sizeof ports[0]; i++) {
        snprintf(address, sizeof address, "localhost:%d", ports[i]);
        config.address = address;
        err = http_server_new(base, &config, on_request, error_body, playground,
                              &playground->server, &why);
    }
    if (err != OK) {
        fprintf(stderr, "holdfast: demo: cannot serve the web page: %s\n", why.text);
        free(playground);
        return NULL;
    }
    snprintf(playground->url, sizeof playground->url, "http://localhost:%u",
             http_server_port(playground->server));
    snprintf(playground->policy, sizeof playground->policy,
             "default-src 'none'; script-src 'self'; style-src 'self'; "
             "img-src 'self'; frame-ancestors 'none'; connect-src 'self'");
    for (unsigned i = 0; i < demo->n_nodes; i++)
        text_append(playground->policy, sizeof playground->policy, " ", demo->nodes[i].url);
    demo->page = playground->url;
    return playground;
}

void playground_free(struct playground *playground)
{
    if (playground == NULL)
        return;
    http_server_free(playground->server);
    free(playground);
}
