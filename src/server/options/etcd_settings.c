/* etcd_settings.c - shows a user who passes one of etcd's common server settings what to use in
 * Holdfast instead.
 *
 * etcd also reads its settings from ETCD_ environment variables.  We warn only about those that
 * match the table below, because other programs set ETCD_ variables too.  For example, Kubernetes
 * gives each pod ETCD_PORT and ETCD_SERVICE_HOST if a service is named etcd. */
#include <server/options/etcd_settings.h>

#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/log.h>
#include <server/options/options.h>

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The advice for a user who passes one of etcd's flags.  `names` lists the flags that share one
 * piece of advice, separated by spaces.  Keep this table in sync with its copy in
 * docs/reference/etcd-settings.md. */
static const struct {
    const char *names, *advice;
} settings[] = {
    { "name", "use --id" },
    { "data-dir",
      "use --data-dir, but not with etcd's directory; holdfast etcd-import copies etcd's data" },
    { "config-file", "use --config, a file of name = value lines" },
    { "listen-client-urls listen-client-http-urls", "use --http-listen=HOST:PORT,..." },
    { "advertise-client-urls", "use --http-addr=HOST:PORT" },
    { "listen-peer-urls", "use --raft-listen=HOST:PORT" },
    { "initial-advertise-peer-urls", "use --raft-addr=HOST:PORT" },
    { "listen-metrics-urls", "use --http-plain=HOST:PORT" },
    { "initial-cluster", "use --peers=HOST:PORT,..., without names" },
    { "initial-cluster-state", "use --peers for a new cluster, and --join for an existing one" },
    { "initial-cluster-token",
      "not needed: members refuse a node that has another cluster's data" },
    { "discovery discovery-srv discovery-srv-name", "use --discover=dns-srv:NAME and --expect=N" },
    { "force-new-cluster", "run holdfast recover on the stopped node" },
    { "cert-file", "use --tls-cert" },
    { "key-file", "use --tls-key" },
    { "trusted-ca-file", "use --tls-client-ca and --tls-client-required" },
    { "client-cert-auth", "use --tls-client-required" },
    { "client-crl-file", "use --tls-client-crl" },
    { "auto-tls", "use --tls-cert and --tls-key; holdfast cert creates the files" },
    { "peer-cert-file", "use --peer-cert" },
    { "peer-key-file", "use --peer-key" },
    { "peer-trusted-ca-file", "use --peer-ca" },
    { "peer-crl-file", "use --peer-crl" },
    { "peer-client-cert-auth", "not needed: with --peer-ca, nodes always verify each other" },
    { "peer-cert-allowed-cn peer-cert-allowed-hostname",
      "not available: give --peer-ca an authority that signs only nodes" },
    { "peer-auto-tls", "use --cluster-key-file; holdfast keygen creates the file" },
    { "tls-min-version", "use --tls-min-version=1.2 or 1.3" },
    { "cipher-suites tls-max-version",
      "not available: set CipherString, Ciphersuites or MaxProtocol in openssl.cnf" },
    { "cors", "use --allow-origin" },
    { "host-whitelist", "use --allow-host" },
    { "auth-token bcrypt-cost",
      "not needed: there is one kind of login token, and passwords are hashed with scrypt" },
    { "auth-token-ttl", "use --auth-token-ttl with a unit, such as 300s" },
    { "heartbeat-interval", "leave it out, or use --heartbeat-interval with a unit, such as 50ms" },
    { "election-timeout", "leave it out, as it adapts to disks and links, or use "
                          "--election-timeout with a range, such as 1000-2000ms" },
    { "pre-vote initial-election-tick-advance",
      "not needed: pre-vote is always on, so a node that returns does not disturb the leader" },
    { "strict-reconfig-check",
      "not needed: a change of the members always needs a healthy majority" },
    { "quota-backend-bytes", "use --quota, which counts only live data" },
    { "auto-compaction-retention auto-compaction-mode",
      "use --history-age with a unit, such as 1h, or --history-size" },
    { "snapshot-count snapshot-catchup-entries max-snapshots max-wals",
      "not needed: the log is trimmed continuously, down to --log-keep entries" },
    { "wal-dir", "not available: the log is in the data directory" },
    { "backend-batch-interval backend-batch-limit", "use --flush-interval and --write-buffer" },
    { "unsafe-no-fsync", "for tests, use --storage=memory" },
    { "initial-corrupt-check corrupt-check-time compact-hash-check-enabled",
      "not needed: members always compare their data, and check their files every "
      "--scrub-interval" },
    { "feature-gates", "not needed: there are none, and members always compare their data" },
    { "max-request-bytes", "use --max-request-size" },
    { "max-txn-ops", "not available: a transaction has up to 10,240 operations" },
    { "watch-progress-notify-interval",
      "use --watch-progress-interval; the default is kubeadm's 5s" },
    { "enable-grpc-gateway", "not needed: the JSON gateway is always on" },
    { "enable-v2 proxy",
      "not available: only the v3 API is served; in Patroni, use the section etcd3" },
    { "metrics", "not needed: /metrics always has all series" },
    { "enable-pprof", "not available: holdfast stats shows where requests spend their time" },
    { "enable-distributed-tracing distributed-tracing-address", "use --trace-collector=URL" },
    { "log-level debug log-package-levels", "use --log-level=debug, info, warn or error" },
    { "logger log-format log-outputs log-output",
      "use --log-format=text or json; the log goes to standard error" },
};

static const char *skip_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

static int name_size(const char *setting)
{
    return (int)strcspn(setting, "=");
}

const char *etcd_settings_advice(const char *setting)
{
    char name[64];
    setting = skip_prefix(setting, "ETCD_");
    snprintf(name, sizeof name, "%.*s", name_size(setting), setting);
    for (char *c = name; *c != '\0'; c++)
        *c = *c == '_' ? '-' : (char)tolower((unsigned char)*c);
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        if (flags_list_has(settings[i].names, skip_prefix(name, "experimental-")))
            return settings[i].advice;
    return NULL;
}

static const char *advice_for_flag(const char *word)
{
    return word[0] == '-' ? etcd_settings_advice(word + strspn(word, "-")) : NULL;
}

/* Returns true if `word` is one of Holdfast's own flags, spelled in full.  An abbreviation does not
 * count, because etcd's --auth-token would pass for an abbreviation of our --auth-token-ttl. */
static bool is_own_flag(const char *word)
{
    const char *value;
    const struct flag *flag = flags_find(options_table, 0, word, &value);
    return flag != NULL && strstr(word, flag->name) != NULL;
}

bool etcd_settings_explain_flags(int argc, char **argv)
{
    bool found = false;
    for (int i = 1; i < argc; i++)
        if (advice_for_flag(argv[i]) != NULL && !is_own_flag(argv[i]))
            found = true;
    for (int i = 1; found && i < argc; i++) {
        const char *advice = advice_for_flag(argv[i]);
        if (advice != NULL)
            usage_error("etcd's %.*s: %s", name_size(argv[i]), argv[i], advice);
    }
    return found;
}

void etcd_settings_warn_of_variables(void)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        const char *advice = strncmp(*entry, "ETCD_", 5) == 0 ? etcd_settings_advice(*entry) : NULL;
        if (advice != NULL)
            log_warn("a variable of etcd is ignored", "variable=%.*s hint=\"%s\"",
                     name_size(*entry), *entry, advice);
    }
}
