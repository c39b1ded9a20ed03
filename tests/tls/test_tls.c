/* test_tls.c - which clients a TLS port accepts, before and after its files change. */
#include "tests/support/net_tool.h"
#include "tests/support/test.h"
#include "tests/tls/certificates.h"

#include <base/config/values.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <http/http.h>
#include <tls/tls.h>

#include <arpa/inet.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { HANDSHAKE_MS = 300, WAIT_MS = 5000 };

static struct event_base *base;
static struct http_server *server;
static struct tls *tls; /* the server's */
static char dir[64];
static struct error_text why;
static uint32_t n_handled;
static int receive_buffer_bytes; /* of new clients' sockets; 0: the system's default */

/* ---- files */

static const char *path(const char *name)
{
    static char paths[32][160];
    static int next;
    char *out = paths[next = (next + 1) % 32];
    snprintf(out, sizeof paths[0], "%s/%s", dir, name);
    return out;
}

static void write_text(const char *name, const char *text)
{
    FILE *file = fopen(path(name), "w");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
    ck_assert_int_eq(chmod(path(name), 0600), 0);
}

#define KEY_A "hfk1_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
#define KEY_B "hfk1_BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBA\n"
#define KEY_C "hfk1_CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCA\n"

/* ---- the server */

static void on_request(void *arg, struct http_request *request)
{
    const char *name = http_request_certificate(request);
    (void)arg;
    n_handled++;
    http_reply(request, 200, "text/plain", NULL, 0, slice_text(name != NULL ? name : "nobody"));
}

static void open_server(const struct tls_files *files)
{
    struct http_config config = { .address = "127.0.0.1:0",
                                  .headers_max = 4096,
                                  .body_max = 4096,
                                  .connections_max = 50,
                                  .evict_after_ms = 1000,
                                  .buffered_max = 1024 * 1024,
                                  .headers_timeout_ms = HANDSHAKE_MS,
                                  .body_timeout_ms = WAIT_MS,
                                  .idle_timeout_ms = WAIT_MS * 10,
                                  .write_timeout_ms = WAIT_MS,
                                  .priority = 1 };
    struct error_text message;
    config.tls = tls = tls_new(files, &why);
    ck_assert_msg(tls != NULL, "%s", why.text);
    ck_assert_msg(http_server_new(base, &config, on_request, NULL, NULL, &server, &message) == OK,
                  "%s", message.text);
}

static void setup(void)
{
    log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "test");
    snprintf(dir, sizeof dir, "/tmp/holdfast-tls-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    base = tool_base_new();
    receive_buffer_bytes = 0;
    certificate_make(dir, "ca", "ca", NULL, 100);
    certificate_make(dir, "node", "ca", "127.0.0.1", 50);
    certificate_make(dir, "alice", "ca", "alice.example", 50);
}

static void teardown(void)
{
    char command[128];
    http_server_free(server);
    tls_free(tls);
    event_base_free(base);
    snprintf(command, sizeof command, "rm -r '%s'", dir);
    ck_assert_int_eq(system(command), 0);
}

/* ---- a client */

struct client {
    struct tls *tls;
    struct bufferevent *bev;
    bool ended;
    char got[512];
};

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    (void)bev;
    if ((what & BEV_EVENT_CONNECTED) == 0)
        ((struct client *)arg)->ended = true;
}

static bool has_response(void *arg)
{
    struct client *client = arg;
    struct evbuffer *input = bufferevent_get_input(client->bev);
    size_t size = evbuffer_get_length(input);
    size = size < sizeof client->got - 1 ? size : sizeof client->got - 1;
    evbuffer_copyout(input, client->got, size);
    client->got[size] = '\0';
    return client->ended || strstr(client->got, "\r\n\r\n") != NULL;
}

static void client_open(struct client *client, const struct tls_files *files, unsigned key)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_port = htons(http_server_port(server)) };
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    memset(client, 0, sizeof *client);
    client->tls = tls_new(files, &why);
    ck_assert_msg(client->tls != NULL, "%s", why.text);
    client->bev = tls_connect(client->tls, base, "127.0.0.1", key, BEV_OPT_DEFER_CALLBACKS);
    if (receive_buffer_bytes > 0) {
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &receive_buffer_bytes, sizeof receive_buffer_bytes);
        bufferevent_setfd(client->bev, fd);
    }
    bufferevent_setcb(client->bev, NULL, NULL, on_event, client);
    bufferevent_enable(client->bev, EV_READ | EV_WRITE);
    ck_assert_int_eq(
        bufferevent_socket_connect(client->bev, (struct sockaddr *)&address, sizeof address), 0);
}

/* What the server says; "": it has closed the connection. */
static const char *client_request(struct client *client)
{
    static char response[512];
    struct evbuffer *input = bufferevent_get_input(client->bev);
    evbuffer_drain(input, evbuffer_get_length(input));
    evbuffer_add_printf(bufferevent_get_output(client->bev), "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    ck_assert_msg(tool_wait(base, has_response, client, WAIT_MS), "neither an answer nor an end");
    const char *end = strstr(client->got, "\r\n\r\n");
    snprintf(response, sizeof response, "%s", end != NULL ? end + 4 : "");
    return response;
}

static void client_close(struct client *client)
{
    bufferevent_free(client->bev);
    tls_free(client->tls);
}

static void check_response(const struct tls_files *files, const char *response)
{
    struct client client;
    client_open(&client, files, 0);
    ck_assert_str_eq(client_request(&client), response);
    client_close(&client);
}

static struct tls_files identity(const char *name, const char *ca)
{
    char certificate[80], key[80];
    snprintf(certificate, sizeof certificate, "%s.crt", name);
    snprintf(key, sizeof key, "%s.key", name);
    return (struct tls_files){
        .certificate = path(certificate), .key = path(key), .ca = path(ca), .is_peer_link = true
    };
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

/* ---- certificates */

TEST(only_valid_certificates_of_the_ca_are_accepted)
{
    certificate_make(dir, "late", "ca", NULL, -1);
    certificate_make(dir, "other", "other", NULL, 100);
    certificate_make(dir, "foreign", "other", NULL, 50);
    certificate_make(dir, "thief", "ca", NULL, 50);
    certificate_revoke(dir, "thief", "ca");
    struct tls_files files = identity("node", "ca.crt");
    files.crl = path("ca.crl");
    open_server(&files);
    struct tls_files alice = identity("alice", "ca.crt"), late = identity("late", "ca.crt"),
                     foreign = identity("foreign", "ca.crt"), thief = identity("thief", "ca.crt");
    check_response(&alice, "alice");
    check_response(&late, "");
    check_response(&foreign, "");
    check_response(&thief, "");
    ck_assert_uint_eq(n_handled, 1);
}

/* As while one CA takes the place of another. */
TEST(a_second_ca_needs_no_list_of_revoked_certificates)
{
    char command[512];
    certificate_make(dir, "other", "other", NULL, 100);
    certificate_make(dir, "bob", "other", NULL, 50);
    certificate_make(dir, "thief", "ca", NULL, 50);
    certificate_revoke(dir, "thief", "ca");
    snprintf(command, sizeof command, "cat %s %s > %s", path("ca.crt"), path("other.crt"),
             path("both.crt"));
    ck_assert_int_eq(system(command), 0);
    struct tls_files files = identity("node", "both.crt");
    files.crl = path("ca.crl");
    open_server(&files);
    struct tls_files alice = identity("alice", "ca.crt"), bob = identity("bob", "ca.crt"),
                     thief = identity("thief", "ca.crt");
    check_response(&alice, "alice");
    check_response(&bob, "bob");
    check_response(&thief, "");
}

TEST(clients_refuse_a_server_with_another_name_or_ca)
{
    certificate_make(dir, "elsewhere", "ca", "127.0.0.9", 50);
    certificate_make(dir, "other", "other", NULL, 100);
    struct tls_files files = identity("elsewhere", "ca.crt");
    files.is_peer_link = false;
    open_server(&files);
    struct tls_files alice = identity("alice", "ca.crt"), wary = identity("alice", "other.crt");
    check_response(&alice, "");
    check_response(&wary, "");
    ck_assert_uint_eq(n_handled, 0);
}

TEST(a_revoked_certificate_loses_its_open_connections)
{
    certificate_make(dir, "thief", "ca", NULL, 50);
    certificate_make(dir, "nobody", "ca", NULL, 50);
    certificate_revoke(dir, "nobody", "ca");
    struct tls_files files = identity("node", "ca.crt");
    files.crl = path("ca.crl");
    open_server(&files);
    struct tls_files alice_files = identity("alice", "ca.crt"),
                     thief_files = identity("thief", "ca.crt");
    struct client alice, thief;
    client_open(&alice, &alice_files, 0);
    client_open(&thief, &thief_files, 0);
    ck_assert_str_eq(client_request(&alice), "alice");
    ck_assert_str_eq(client_request(&thief), "thief");
    certificate_revoke(dir, "thief", "ca");
    ck_assert_int_eq(tls_reload(tls, false, &why),
                     TLS_UNCHANGED); /* perhaps others are on their way */
    ck_assert_int_eq(tls_reload(tls, false, &why), TLS_RELOADED);
    ck_assert_int_eq(tls_reload(tls, false, &why), TLS_UNCHANGED);
    tool_turn(base, 200);
    ck_assert(thief.ended);
    ck_assert_str_eq(client_request(&alice), "alice");
    client_close(&alice);
    client_close(&thief);
}

static void check_revoked_intermediate(bool peers)
{
    certificate_make_intermediate(dir, "team", "ca");
    certificate_make_intermediate(dir, "stolen", "ca");
    certificate_make(dir, "bob", "team", NULL, 50);
    certificate_make(dir, "thief", "stolen", NULL, 50);
    certificate_make(dir, "nobody", "ca", NULL, 50);
    certificate_revoke(dir, "nobody", "ca");
    struct tls_files files = identity("node", "ca.crt");
    files.crl = path("ca.crl");
    files.is_peer_link = peers;
    open_server(&files);
    struct tls_files bob = identity("bob", "ca.crt"), thief = identity("thief", "ca.crt");
    struct client open;
    client_open(&open, &thief, 0);
    ck_assert_str_eq(client_request(&open), "thief");
    certificate_revoke(dir, "stolen", "ca");
    ck_assert_int_eq(tls_reload(tls, true, &why), TLS_RELOADED);
    tool_turn(base, 200);
    ck_assert(open.ended);
    client_close(&open);
    check_response(&thief, "");
    check_response(&bob, "bob");
}

TEST(clients_signed_by_a_revoked_intermediate_are_refused)
{
    check_revoked_intermediate(false);
}

TEST(peers_signed_by_a_revoked_intermediate_are_refused)
{
    check_revoked_intermediate(true);
}

TEST(a_node_does_not_dial_a_peer_signed_by_a_revoked_intermediate)
{
    certificate_make_intermediate(dir, "stolen", "ca");
    certificate_make(dir, "thief", "stolen", "127.0.0.1", 50);
    certificate_revoke(dir, "stolen", "ca");
    struct tls_files files = identity("thief", "ca.crt"), alice = identity("alice", "ca.crt");
    open_server(&files);
    check_response(&alice, "alice");
    alice.crl = path("ca.crl");
    check_response(&alice, "");
}

TEST(an_intermediate_ca_revokes_by_its_own_crl)
{
    certificate_make_intermediate(dir, "team", "ca");
    certificate_make(dir, "bob", "team", NULL, 50);
    certificate_make(dir, "thief", "team", NULL, 50);
    certificate_revoke(dir, "thief", "team");
    struct tls_files files = identity("node", "ca.crt");
    files.crl = path("team.crl");
    open_server(&files);
    struct tls_files bob = identity("bob", "ca.crt"), thief = identity("thief", "ca.crt");
    check_response(&bob, "bob");
    check_response(&thief, "");
}

TEST(invalid_tls_files_leave_the_old_ones_in_use)
{
    struct tls_files files = identity("node", "ca.crt"), alice = identity("alice", "ca.crt");
    open_server(&files);
    int64_t expires = tls_expires(tls);
    write_text("node.crt", "not a certificate\n");
    ck_assert_int_eq(tls_reload(tls, true, &why), TLS_RELOAD_FAILED);
    ck_assert_ptr_nonnull(strstr(why.text, "node.crt"));
    check_response(&alice, "alice");
    certificate_make(dir, "node", "ca", "127.0.0.1", 90);
    ck_assert_int_eq(tls_reload(tls, true, &why), TLS_RELOADED);
    ck_assert_int_eq((tls_expires(tls) - expires + 1000) / 86400, 40);
    check_response(&alice, "alice");
}

TEST(unusable_tls_files_are_explained)
{
    struct tls_files files = identity("node", "ca.crt");
    ck_assert_int_eq(chmod(path("node.key"), 0644), 0);
    struct tls *accepted = tls_new(&files, &why);
    struct stat key;
    ck_assert_msg(accepted != NULL, "%s", why.text);
    tls_free(accepted);
    ck_assert(stat(path("node.key"), &key) == 0 && (key.st_mode & 0777) == 0600);
    files.key = path("alice.key");
    ck_assert_ptr_null(tls_new(&files, &why));
    ck_assert_msg(strstr(why.text, "does not belong to") != NULL, "%s", why.text);
    char command[512];
    snprintf(command, sizeof command,
             "openssl pkey -in %s -aes128 -passout pass:secret -out %s && chmod 600 %s",
             path("node.key"), path("locked.key"), path("locked.key"));
    ck_assert_int_eq(system(command), 0);
    files.key = path("locked.key");
    ck_assert_ptr_null(tls_new(&files, &why));
    ck_assert_msg(strstr(why.text, "passphrase") != NULL, "%s", why.text);
    write_text("k", "hfk1_short\n");
    ck_assert_ptr_null(tls_new(&(struct tls_files){ .cluster_key = path("k") }, &why));
    ck_assert_msg(strstr(why.text, "holdfast keygen") != NULL, "%s", why.text);
    write_text("k", KEY_A KEY_B KEY_C);
    ck_assert_ptr_null(tls_new(&(struct tls_files){ .cluster_key = path("k") }, &why));
}

/* ---- cluster keys */

TEST(both_sides_must_share_a_pre_shared_key)
{
    write_text("server", KEY_A KEY_B);
    write_text("first", KEY_A);
    write_text("second", KEY_B);
    write_text("none", KEY_C);
    open_server(&(struct tls_files){ .cluster_key = path("server") });
    check_response(&(struct tls_files){ .cluster_key = path("first") }, "nobody");
    check_response(&(struct tls_files){ .cluster_key = path("second") }, "nobody");
    check_response(&(struct tls_files){ .cluster_key = path("none") }, "");
    struct tls_files alice = identity("alice", "ca.crt");
    check_response(&alice, "");
    ck_assert_uint_eq(n_handled, 2);
}

TEST(a_client_can_use_its_second_pre_shared_key)
{
    struct client client;
    write_text("server", KEY_B);
    write_text("client", KEY_A KEY_B);
    open_server(&(struct tls_files){ .cluster_key = path("server") });
    check_response(&(struct tls_files){ .cluster_key = path("client") }, "");
    client_open(&client, &(struct tls_files){ .cluster_key = path("client") }, 1);
    ck_assert_uint_eq(tls_key_count(client.tls), 2);
    ck_assert_str_eq(client_request(&client), "nobody");
    client_close(&client);
}

/* A server that presents a certificate instead of knowing the key. */
TEST(a_server_without_the_pre_shared_key_is_refused)
{
    write_text("client", KEY_A);
    struct tls_files files = { .certificate = path("node.crt"), .key = path("node.key") };
    open_server(&files);
    check_response(&(struct tls_files){ .cluster_key = path("client") }, "");
    ck_assert_uint_eq(n_handled, 0);
}

TEST(removing_a_pre_shared_key_closes_its_connections)
{
    struct client old, new;
    write_text("server", KEY_B KEY_A);
    write_text("old", KEY_A);
    write_text("new", KEY_B);
    open_server(&(struct tls_files){ .cluster_key = path("server") });
    client_open(&old, &(struct tls_files){ .cluster_key = path("old") }, 0);
    client_open(&new, &(struct tls_files){ .cluster_key = path("new") }, 0);
    ck_assert_str_eq(client_request(&old), "nobody");
    ck_assert_str_eq(client_request(&new), "nobody");
    write_text("server", KEY_B);
    ck_assert_int_eq(tls_reload(tls, true, &why), TLS_RELOADED);
    tool_turn(base, 200);
    ck_assert(old.ended);
    ck_assert_str_eq(client_request(&new), "nobody");
    client_close(&old);
    client_close(&new);
}

/* ---- clients without TLS */

TEST(plain_http_on_a_tls_port_gets_a_readable_error)
{
    char got[1024];
    bool closed;
    struct tls_files files = identity("node", "ca.crt");
    open_server(&files);
    int fd = tool_connect(http_server_port(server));
    ck_assert(tool_send_text(base, fd, "GET /kv/a HTTP/1.1\r\nHost: a\r\n\r\n"));
    tool_read(base, fd, got, sizeof got, NULL, WAIT_MS, &closed);
    ck_assert(closed);
    ck_assert_msg(strncmp(got, "HTTP/1.1 400 ", 13) == 0, "%s", got);
    const char *body = strstr(got, "\r\n\r\n"), *length = strstr(got, "Content-Length: ");
    ck_assert_ptr_nonnull(strstr(body, "this port speaks https"));
    ck_assert_uint_eq(strlen(body + 4), strtoul(length + 16, NULL, 10));
    ck_assert_uint_eq(n_handled, 0);
    close(fd);
}

/* Neither silence nor a drip of bytes keeps a connection for longer than the deadline. */
TEST(a_handshake_has_a_deadline)
{
    static const char hello[] = "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    struct tls_files files = identity("node", "ca.crt");
    open_server(&files);
    int silent = tool_connect(http_server_port(server));
    int slow = tool_connect(http_server_port(server));
    uint64_t start = clock_monotonic_ms();
    bool closed = false, other = false;
    char got[64];
    for (int i = 0; !(closed && other) && i < 200; i++) {
        if (!closed)
            (void)tool_send(base, slow, i < 11 ? &hello[i] : "x", 1);
        if (!closed)
            tool_read(base, slow, got, sizeof got, NULL, 10, &closed);
        if (!other)
            tool_read(base, silent, got, sizeof got, NULL, 10, &other);
    }
    uint64_t ms = clock_monotonic_ms() - start;
    ck_assert(closed && other);
    ck_assert_msg(ms < HANDSHAKE_MS * 5, "%llu ms", (unsigned long long)ms);
    close(silent);
    close(slow);
}

/* ---- the work of one read */

/* OpenSSL alone would take all records that have arrived in one call, however many they are. */
TEST(a_hello_in_tiny_records_is_read_in_steps)
{
    enum { RECORDS = 500, RECORD_BYTES = 6, RECORDS_PER_STEP = 16 };
    static const unsigned char long_hello[] = { 1, 0, 0x10, 0 }; /* its type and its length */
    static unsigned char buffer[TLS_RECORD_MAX], records[RECORDS][RECORD_BYTES];
    struct tls_files files = identity("node", "ca.crt");
    int pair[2], unread;
    open_server(&files);
    for (size_t i = 0; i < RECORDS; i++) {
        memcpy(records[i], "\x16\x03\x01\x00\x01", RECORD_BYTES - 1);
        records[i][RECORD_BYTES - 1] = i < sizeof long_hello ? long_hello[i] : 0;
    }
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    ck_assert_int_eq(write(pair[1], records, sizeof records), sizeof records);
    struct bufferevent *bev = tls_accept(tls, base);
    bufferevent_setfd(bev, pair[0]);
    for (int step = 1; step <= 2; step++) {
        ck_assert_int_eq(tls_read(bev, buffer).status, TLS_INPUT_NEEDS_READ);
        ck_assert_int_eq(ioctl(pair[0], FIONREAD, &unread), 0);
        ck_assert_int_eq(unread, (RECORDS - step * RECORDS_PER_STEP) * RECORD_BYTES);
    }
    bufferevent_free(bev);
    close(pair[1]);
}

/* A key update has 27 bytes, and makes the server derive keys. */
TEST(one_read_takes_one_key_update)
{
    enum { UPDATES = 20 };
    static unsigned char buffer[TLS_RECORD_MAX];
    struct tls_files files = { .certificate = path("node.crt"), .key = path("node.key") };
    int pair[2], sent, unread;
    open_server(&files);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct bufferevent *bev = tls_accept(tls, base);
    bufferevent_setfd(bev, pair[0]);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *client = SSL_new(context);
    SSL_set_fd(client, pair[1]);
    while (!tls_is_open(bev)) {
        (void)SSL_connect(client);
        ck_assert_int_eq(tls_read(bev, buffer).status, TLS_INPUT_NEEDS_READ);
    }
    for (int i = 0; i < UPDATES; i++)
        ck_assert(SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED) &&
                  SSL_do_handshake(client) == 1);
    ck_assert_int_eq(ioctl(pair[0], FIONREAD, &sent), 0);
    for (int before = sent; before > 0; before = unread) {
        ck_assert_int_eq(tls_read(bev, buffer).status, TLS_INPUT_NEEDS_READ);
        ck_assert_int_eq(ioctl(pair[0], FIONREAD, &unread), 0);
        ck_assert_int_le(before - unread, sent / UPDATES);
    }
    ck_assert_int_eq(SSL_write(client, "data", 4), 4);
    struct tls_input input = tls_read(bev, buffer);
    if (input.status == TLS_INPUT_NEEDS_READ) /* that call has sent the server's own update */
        input = tls_read(bev, buffer);
    ck_assert_uint_eq(input.size, 4);
    SSL_free(client);
    SSL_CTX_free(context);
    bufferevent_free(bev);
    close(pair[1]);
}

/* The server's certificates do not fit into the sockets' buffers, so it must wait to write. */
TEST(a_handshake_continues_when_the_socket_has_room_again)
{
    char command[512];
    struct client client;
    snprintf(command, sizeof command, "for i in $(seq 200); do cat %s; done >> %s", path("ca.crt"),
             path("node.crt"));
    ck_assert_int_eq(system(command), 0);
    struct tls_files files = identity("node", "ca.crt"), alice = identity("alice", "ca.crt");
    open_server(&files);
    receive_buffer_bytes = 2048;
    client_open(&client, &alice, 0);
    ck_assert_str_eq(client_request(&client), "alice");
    client_close(&client);
}
