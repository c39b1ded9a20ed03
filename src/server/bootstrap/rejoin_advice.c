/* rejoin_advice.c - logs shell commands with which an operator can bring this node into a cluster.
 *
 * A typical command moves the old data directory aside, and repeats the node's own flags with new
 * flags for joining:
 *
 *     mv -T data/n3 data/n3.old && holdfast server --id=n3 --join=db1:9001 --replace=n3
 *
 * The node of a systemd service must come back as that service, with its user and its sandbox.  So
 * its command edits the configuration file instead, and restarts the unit. */
#include <server/bootstrap/rejoin_advice.h>

#include <base/config/flags.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/node.h>
#include <server/bootstrap/join.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <storage/directory_identity.h>
#include <trace/trace_settings.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Writes the raft addresses of the other members to `out`, separated by commas.  Takes them from
 * the running node, or else from the data directory.  If neither knows any, uses the addresses in
 * --peers or --join. */
static void list_others(const struct process *process, char out[PEER_LIST_MAX])
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = process->node != NULL ? node_members(process->node, members) : 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id != process->config.identity.id)
            text_append(out, PEER_LIST_MAX, ",", members[i].raft_addr);
    if (process->node == NULL)
        server_stored_peers(process->path, out);
    const struct options *options = &process->options;
    const struct address_list *given = options->peers.n > 0 ? &options->peers : &options->join;
    bool has_found_members = out[0] != '\0' && strcmp(out, "ADDRESS") != 0;
    if (has_found_members || given->n == 0)
        return;
    out[0] = '\0';
    for (uint32_t i = 0; i < given->n; i++)
        text_append(out, PEER_LIST_MAX, ",", given->at[i]);
}

/* How a node is to enter a cluster. */
struct cluster_entry {
    const char *option; /* "join" or "peers" */
    const char *addresses;
    const char *replace; /* The value for the option replace, or NULL. */
};

/* Prints `holdfast server` with this node's own flags, except those for creating or joining a
 * cluster, and then the flags of `entry`. */
static void print_server_command(FILE *out, const struct process *process,
                                 struct cluster_entry entry)
{
    fputs("holdfast server", out);
    for (int i = 1; i < process->argc; i++) {
        const char *value;
        const struct flag *flag = flags_find(options_table, 0, process->argv[i], &value);
        /* The arguments were already validated at startup, so a word that is not a flag can only be
         * the separator "--". */
        if (flag == NULL)
            continue;
        /* The value may be a separate word, as in `--id n1`. */
        bool has_separate_value = flag->argument != NULL && value == NULL;
        if (strcmp(flag->name, "trace-collector") == 0) {
            /* The command goes to the log, so it must not hold the collector's password. */
            char *url = trace_public_url(has_separate_value ? process->argv[i + 1] : value);
            text_shell_word(out, " --trace-collector=", slice_text(url), false);
            free(url);
        } else if ((flag->groups & OPTION_BOOTSTRAP) == 0) {
            text_shell_word(out, " ", slice_text(process->argv[i]), false);
            if (has_separate_value)
                text_shell_word(out, " ", slice_text(process->argv[i + 1]), false);
        }
        if (has_separate_value)
            i++;
    }
    fprintf(out, " --%s=%s", entry.option, entry.addresses);
    if (entry.replace != NULL)
        fprintf(out, " --replace=%s", entry.replace);
}

/* Prints a command that puts the options of `entry` into the file `config`, in place of those that
 * contradict them. */
static void print_edit_command(FILE *out, const char *config, struct cluster_entry entry)
{
    /* The lines are appended first, because sed skips all further commands for a deleted line. */
    fprintf(out, "sed -i -E -e '$a %s = %s'", entry.option, entry.addresses);
    if (entry.replace != NULL)
        fprintf(out, " -e '$a replace = %s'", entry.replace);
    fputs(" -e '/^[[:blank:]]*(peers|join|replace|discover|expect|dns-server|bootstrap-marker)"
          "[[:blank:]]*=/d'",
          out);
    text_shell_path(out, " ", config);
}

/* Returns a shell command that runs `before`, and then starts this node with the options of
 * `entry`.  The caller frees the result.  `before` is a command that prepares the data directory,
 * or NULL.  This function frees `before`. */
static char *start_command(const struct process *process, char *before, struct cluster_entry entry)
{
    const char *unit = systemd_unit(), *config = process->options.config;
    char *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    require_memory(out != NULL);
    bool is_service = unit != NULL && config[0] != '\0';
    /* The edit comes first, because it can be repeated.  So the whole command still works after an
     * attempt in which sudo has covered only its first part. */
    if (is_service) {
        print_edit_command(out, config, entry);
        fputs(" && ", out);
    }
    if (before != NULL)
        fprintf(out, "%s && ", before);
    free(before);
    if (is_service) {
        fputs("systemctl restart", out);
        text_shell_word(out, " ", slice_text(unit), false);
    } else {
        print_server_command(out, process, entry);
    }
    fclose(out);
    return text;
}

char *server_rejoin_command(const struct process *process, const char *join, const char *replace)
{
    char others[PEER_LIST_MAX];
    if (join == NULL) {
        list_others(process, others);
        join = others[0] != '\0' ? others : "ADDRESS";
    }
    return start_command(process, server_aside_command(process->path),
                         (struct cluster_entry){ "join", join, replace });
}

static void log_and_free_command(const char *sentence, char *command)
{
    log_error(sentence, "command=\"%s\"", command);
    free(command);
}

void server_advise_on_damage(const struct process *process)
{
    char others[PEER_LIST_MAX];
    server_stored_peers(process->path, others);
    if (process->options.witness) {
        log_and_free_command("run this to replace the witness",
                             server_rejoin_command(process, NULL, process->options.id));
        return;
    }
    if (others[0] != '\0')
        log_and_free_command(
            "if the other members have a leader, run this to fetch the data from them",
            server_rejoin_command(process, others, process->options.id));
    log_and_free_command(
        others[0] != '\0'
            ? "if the majority is lost for good, run this to see what can be saved here"
            : "this node has the only copy of the data; run this to see what can be saved",
        server_tool_command("recover", process->path));
}

void server_advise_joining(const struct process *process)
{
    char others[PEER_LIST_MAX];
    if (process->options.peers.n == 0 || process->must_discover)
        /* There is no cluster to fetch data from.  Either the node has no peers, or it started with
         * --discover.  The discovery has finished by now, and would have joined an existing
         * cluster, had it found one. */
        return;
    list_others(process, others);
    log_and_free_command(
        "if this node was a member, and the others have a leader, run this to fetch the "
        "data from them",
        start_command(process, NULL,
                      (struct cluster_entry){ "join", others, process->options.id }));
}

void server_advise_on_first_start(const struct process *process, const char *first, bool restored)
{
    char recover[64], *preparation = NULL;
    bool is_first = strcmp(first, process->options.raft_addr) == 0;
    snprintf(recover, sizeof recover, "recover --yes --from-cluster=%016" PRIx64,
             process->config.identity.cluster);
    /* The advice is to give up the planned cluster, whose members are not all running, and to form
     * a new one.  A data directory that was restored from a backup still records the planned
     * cluster, so it needs preparation.  On the node `first`, `recover` converts the data to a
     * cluster of one.  On every other node, the directory is moved aside. */
    if (restored)
        preparation = is_first ? server_tool_command(recover, process->path)
                               : server_aside_command(process->path);
    /* The node with the address `first` starts a cluster alone, and every other node joins it. */
    const struct cluster_entry entry = { is_first ? "peers" : "join", first, NULL };
    char *command = start_command(process, preparation, entry);
    log_info("if the missing members have never run and cannot start now, stop the running nodes, "
             "and run on each the command that it logged last; only one may begin without --join",
             "command=\"%s\" later_members=\"--join=%s\"", command, first);
    free(command);
}

void server_warn_if_alone(const struct process *process)
{
    const struct options *options = &process->options;
    const struct identity *identity = &process->config.identity;
    const struct address_list *asked = options->join.n > 0 ? &options->join : &options->peers;
    struct node_member members[MEMBERS_MAX];
    const char *other = NULL;
    for (uint32_t i = asked->n; i > 0; i--)
        if (strcmp(asked->at[i - 1], options->raft_addr) != 0)
            other = asked->at[i - 1];
    bool began_alone = !server_has_joined(identity) && identity->recovered_at == 0 &&
                       strchr(identity->members, ',') == NULL;
    if (other == NULL || !began_alone || node_members(process->node, members) > 1)
        return;
    char *command = server_rejoin_command(process, other, NULL);
    log_warn(
        "this node ignores --join and --peers: it is the only member of its own cluster; to add "
        "the others to it, start them with --join instead of --peers; to join them and set "
        "its data aside, stop it and run this",
        "others=\"--join=%s\" command=\"%s\"", identity->raft_addr, command);
    free(command);
}

/* If the node seems to run in Kubernetes, logs how to give the node a new, empty volume.  Call this
 * when the node cannot continue with its data directory.  The node does not discard its data by
 * itself, because that data may be the only good copy. */
static void advise_new_volume(const struct process *process)
{
    bool is_probably_in_kubernetes =
        process->options.rejoin && process->options.discover.kind != DISCOVER_NONE;
    if (is_probably_in_kubernetes)
        log_error("to rejoin the cluster, restart this node on a new volume, and keep the old one",
                  "in_kubernetes=\"kubectl patch pv $(kubectl get pvc/data-%s -o "
                  "jsonpath={.spec.volumeName}) -p 'spec: {persistentVolumeReclaimPolicy: Retain}' "
                  "&& kubectl delete pvc/data-%s pod/%s\"",
                  process->options.id, process->options.id, process->options.id);
}

void server_refused(const struct process *process, const struct refusal *refusal)
{
    const char *by =
        process->node != NULL ? node_address(process->node, process->refused_by) : NULL;
    /* Do not suggest --replace, which would remove the other process from the cluster. */
    if (refusal->kind == REFUSED_DUPLICATE)
        panic(EXIT_STATUS_REFUSED, "the cluster refuses this node: %s", refusal->why.text);
    advise_new_volume(process);
    log_and_free_command(process->options.witness
                             ? "unless the witness runs elsewhere, run this to replace it"
                             : "unless this member runs elsewhere, run this to rejoin the cluster",
                         server_rejoin_command(process, by, process->options.id));
    panic(EXIT_STATUS_REFUSED, "the cluster refuses this node: %s", refusal->why.text);
}

void server_advise_on_fence(const struct process *process, const char *raft_addr)
{
    log_error("this node is fenced: it keeps its data, but neither votes nor serves clients, "
              "because it had no lasting leader and found a cluster that was recovered or restored "
              "from its own",
              "raft_addr=%s", raft_addr);
    advise_new_volume(process);
    log_and_free_command(
        "to set this node's data aside and join the newer cluster, stop it and run this",
        server_rejoin_command(process, raft_addr, NULL));
    log_and_free_command(
        "to continue with the old cluster instead, stop all nodes of the newer one, move their "
        "data aside, stop this node, run this, and start this node again",
        server_tool_command("resume", process->path));
}
