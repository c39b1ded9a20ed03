/* check_only.c - makes the checks of a start that need no port and no lock on the data. */
#include <server/check_only.h>

#include <auth/protection_rules.h>
#include <base/config/values.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/panic.h>
#include <server/bootstrap/first_start.h>
#include <server/bootstrap/join.h>
#include <server/directory/directory_advice.h>
#include <server/directory/protections.h>
#include <server/options/options.h>
#include <server/reload.h>
#include <storage/datadir/data_directory.h>
#include <trace/trace_settings.h>

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

/* Makes the checks of a start that does not find the node's directory, `path`. */
static bool check_first_start(const struct options *options, const char *path,
                              struct error_text *why)
{
    int error = access(path, F_OK) == 0 ? 0 : errno;
    if (error == ENOTDIR && options->storage == STORAGE_LMDB)
        return reject(
            why, "%.300s is not a directory: it or a parent is a file; choose another --data-dir",
            path);
    if (error != ENOENT || options->discover.kind != DISCOVER_NONE)
        return true;
    return options->join.n > 0 ? server_can_join(options, why) : server_can_bootstrap(options, why);
}

int check_only(const struct options *options)
{
    char path[DATA_PATH_MAX];
    struct protected_data data = { .is_new = options->storage == STORAGE_MEMORY };
    struct error_text why, unread;
    bool is_root_user = geteuid() == 0;
    const char *expired;
    if (!server_check_files(options, &expired, &why))
        return options_refuse(options, &why);
    server_data_path(options, path, sizeof path);
    /* Reading may create LMDB's lock file, which must belong to the node's user. */
    bool is_read =
        options->storage != STORAGE_LMDB || (data_directory_act_as_owner(path, &unread) == OK &&
                                             protections_of_directory(path, &data, &unread));
    /* With --discover, only the other nodes can say whether this one founds a cluster. */
    data.is_new = data.is_new && options->join.n == 0 && options->discover.kind == DISCOVER_NONE;
    if (!check_first_start(options, path, &why) || !protections_check(options, data, &why))
        return options_refuse(options, &why);
    uint64_t facts = protections_at_start(options, data) | AT_CHECK;
    for (const struct protection_rule *rule = NULL;
         (rule = protection_warning(facts, rule)) != NULL;)
        printf("warning: %s: %s\n", rule->text, rule->advice);
    /* This logs what the node would make of OpenTelemetry's variables. */
    trace_settings_free(trace_settings_new(options->trace_url, options->trace_per_million));
    if (expired != NULL)
        printf("warning: the certificate in %s has expired, or one of its authorities has, so "
               "connections will fail: holdfast cert issue --renew NAME\n",
               expired);
    puts(expired != NULL ? "the options and keys are valid"
                         : "the options, keys and certificates are valid");
    if (!is_read)
        printf("they were not compared with the node's data: %s\n", unread.text);
    if (is_root_user)
        puts("root can read every file; if the node runs as another user, check as that user");
    return EXIT_STATUS_OK;
}
