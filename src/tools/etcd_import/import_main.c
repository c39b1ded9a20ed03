/* import_main.c - holdfast etcd-import: parses the flags, connects to both sides, and runs the
 * phases: read etcd, check the limits, write. */
#include "import.h"

#include <holdfast/secret_file.h>
#include <holdfast/text.h>
#include <holdfast/tools.h>

#include <inttypes.h>

enum { PASSWORD_FILE_MAX = 1024, IMPORT_REFUSED = 1 };

struct import {
    struct connect connect;
    const char *user, *password_file;
    uint64_t timeout_ms;
    bool dry_run;
    struct gateway etcd;
    struct import_target target;
    struct import_data data;
};

#define AT(member) .at = offsetof(struct import, member)

static const struct flag flags[] = {
    { "dry-run", NULL, "only check that etcd's data fits; needs no cluster", flag_true,
      AT(dry_run) },
    { "etcd-cacert", "FILE", "certificate of the authority that signed etcd's certificate",
      flag_text, AT(etcd.cacert) },
    { "etcd-cert", "FILE", "client certificate for etcd", flag_text, AT(etcd.cert) },
    { "etcd-key", "FILE", "the key of --etcd-cert", flag_text, AT(etcd.key) },
    { "etcd-user", "NAME", "an etcd user that may read all keys", flag_text, AT(user) },
    { "etcd-password-file", "FILE", "file with the password of --etcd-user", flag_text,
      AT(password_file) },
    CONNECT_FLAGS(struct import, connect, 0),
    { "timeout", "DURATION", "how long to look for a node (default: 5s)", flag_duration,
      AT(timeout_ms), .min = 1, .max = 60 * 1000 },
    { .name = NULL },
};

static const char *plural(size_t n)
{
    return n == 1 ? "" : "s";
}

static int fail_source(const struct gateway *etcd)
{
    bool no_user = strstr(etcd->error, "user name is empty") != NULL;
    fprintf(stderr, "holdfast: cannot read etcd at %s: %s%s\n", etcd->url, etcd->error,
            no_user ? "; give --etcd-user and --etcd-password-file" : "");
    return COMMAND_NO_CLUSTER;
}

static int open_source(struct import *import, const char *endpoint)
{
    struct gateway *etcd = &import->etcd;
    char password[PASSWORD_FILE_MAX + 1];
    size_t size = strlen(endpoint);
    const char *scheme = etcd->cacert != NULL || etcd->cert != NULL ? "https://" : "http://";
    if (strncmp(endpoint, "http://", 7) == 0 || strncmp(endpoint, "https://", 8) == 0)
        scheme = "";
    if (size == 0 || size + strlen(scheme) + sizeof ":2379" > sizeof etcd->url ||
        strchr(endpoint, ',') != NULL)
        return usage_error("give one client URL of etcd, as in http://localhost:2379");
    char *end = stpcpy(stpcpy(etcd->url, scheme), endpoint);
    if (end[-1] == '/')
        *--end = '\0';
    const char *host = strchr(etcd->url, '/') + 2;
    if (host < end && (strpbrk(host, ":/") == NULL || end[-1] == ']'))
        memcpy(end, ":2379", sizeof ":2379");
    if ((import->user == NULL) != (import->password_file == NULL))
        return usage_error("give both --etcd-user and --etcd-password-file");
    if (import->user == NULL)
        return COMMAND_OK;
    if (!secret_file_read(import->password_file, PASSWORD_FILE_MAX, password, &size, etcd->error))
        return usage_error("%s", etcd->error);
    password[strcspn(password, "\r\n")] = '\0';
    return import_log_in(etcd, import->user, password) ? COMMAND_OK : fail_source(etcd);
}

static int open_target(struct import *import)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct connect *connect = &import->connect;
    struct gateway *gateway = &import->target.gateway;
    bool empty;
    options.timeout_ms = (uint32_t)import->timeout_ms;
    int status = connect_open(connect, &options, &import->target.db);
    if (status != COMMAND_OK)
        return status;
    *gateway = (struct gateway){ .cacert = connect->cacert, .cert = connect->cert,
                                 .key = connect->key };
    if (connect->token != NULL)
        gateway_authorize(gateway, "Bearer ", connect->token);
    if (!import_is_empty(&import->target, &empty)) {
        fprintf(stderr, "holdfast: %s\n", gateway->error);
        return COMMAND_NO_CLUSTER;
    }
    if (!empty)
        fputs("holdfast: the cluster has keys or leases; import into an empty one\n", stderr);
    return empty ? COMMAND_OK : IMPORT_REFUSED;
}

static int read_source(struct import *import)
{
    struct import_data *data = &import->data;
    char size[TEXT_SIZE_MAX];
    if (!import_read(&import->etcd, data))
        return fail_source(&import->etcd);
    text_size(data->bytes, size);
    printf("etcd has %zu key%s (%s) and %zu lease%s at revision %" PRId64 "\n", data->n_keys,
           plural(data->n_keys), size, data->n_leases, plural(data->n_leases), data->revision);
    fflush(stdout);
    if (import_fits(data))
        return COMMAND_OK;
    fputs("holdfast: change or delete these in etcd first; nothing was written\n", stderr);
    return IMPORT_REFUSED;
}

static void warn_of_changes(struct import *import)
{
    cJSON *status = gateway_post(&import->etcd, "maintenance/status", slice_text("{}"));
    int64_t revision = gateway_number(cJSON_GetObjectItem(status, "header"), "revision");
    cJSON_Delete(status);
    if (revision > import->data.revision)
        fprintf(stderr, "holdfast: etcd is now at revision %" PRId64 "; its changes since revision "
                        "%" PRId64 " were not imported\n", revision, import->data.revision);
}

static int write_target(struct import *import)
{
    struct import_data *data = &import->data;
    size_t expired = 0;
    if (!import_target_fits(&import->target, data)) {
        fputs("holdfast: a value in etcd is too large for these nodes; start them with "
              "--max-request-size=10MiB; nothing was written\n", stderr);
        return IMPORT_REFUSED;
    }
    if (!import_write(&import->target, data)) {
        fprintf(stderr, "holdfast: %s; the import is incomplete: repeat it with an empty cluster\n",
                import->target.gateway.error);
        return COMMAND_UNKNOWN;
    }
    for (size_t i = 0; i < data->n_keys; i++)
        expired += import_is_expired(data, &data->keys[i]);
    printf("imported %zu key%s\n", data->n_keys - expired, plural(data->n_keys - expired));
    if (expired > 0)
        printf("%zu more keys expired with their leases meanwhile\n", expired);
    warn_of_changes(import);
    return COMMAND_OK;
}

int import_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "ENDPOINT",
        .summary = "copies the keys and leases of a running etcd into an empty cluster\n\n"
                   "Stop the clients that write to etcd first.  See holdfast(1).",
        .exit_status = "0 done, 1 the cluster is not empty or the data does not fit, 2 wrong "
                       "usage,\n3 etcd or the cluster cannot be read, 4 the import is incomplete",
        .flags = flags,
        .arguments_min = 1,
        .arguments_max = 1,
    };
    struct import import = { 0 };
    int status = command_read(&usage, &argc, argv, &import);
    if (status != COMMAND_CONTINUE)
        return status;
    status = open_source(&import, argv[0]);
    if (status == COMMAND_OK && !import.dry_run)
        status = open_target(&import);
    if (status == COMMAND_OK)
        status = read_source(&import);
    if (status == COMMAND_OK && import.dry_run)
        puts("all of it is within Holdfast's limits");
    else if (status == COMMAND_OK)
        status = write_target(&import);
    import_free(&import.data);
    gateway_close(&import.etcd);
    gateway_close(&import.target.gateway);
    holdfast_close(import.target.db);
    return status;
}
