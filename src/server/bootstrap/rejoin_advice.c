/* rejoin_advice.c - spells the commands of the table of situations for this node.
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
#include <base/slice.h>
#include <base/text_stream.h>
#include <node/node.h>
#include <server/bootstrap/join.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/supervisor.h>
#include <storage/directory_identity.h>
#include <trace/trace_settings.h>
#include <wire/node_identity.h>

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
 * cluster, and then the flags of `entry`.  A learner stays one, because it may be far away. */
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
        } else if ((flag->groups & OPTION_BOOTSTRAP) == 0 || strcmp(flag->name, "learner") == 0) {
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
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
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
    return text_stream_close(&stream);
}

/* Returns the command that treats the data, or NULL. */
static char *data_command(const struct process *process, const struct advised_command *command,
                          bool is_founder)
{
    char recover[64];
    switch (command->data) {
    case DATA_KEEP:
        return NULL;
    case DATA_RECOVER:
        return server_tool_command("recover", process->path);
    case DATA_RESUME:
        return server_tool_command("resume", process->path);
    case DATA_UNRESTORE:
        /* A restored directory still records the planned cluster. */
        snprintf(recover, sizeof recover, "recover --yes --from-cluster=%016" PRIx64,
                 process->config.identity.cluster);
        if (is_founder)
            return server_tool_command(recover, process->path);
        break;
    case DATA_ASIDE:
        break;
    }
    return server_aside_command(process->path);
}

char *server_spell_command(const struct process *process, const struct advised_command *command,
                           const char *join)
{
    char others[PEER_LIST_MAX];
    if (join == NULL && command->start != START_NOT) {
        list_others(process, others);
        join = others[0] != '\0' ? others : "ADDRESS";
    }
    bool is_founder =
        command->start == START_AT_FOUNDER && strcmp(join, process->options.raft_addr) == 0;
    char *before = data_command(process, command, is_founder);
    if (command->start == START_NOT)
        return before;
    const char *replace = command->start == START_REPLACE ? process->options.id : NULL;
    return start_command(process, before,
                         (struct cluster_entry){ is_founder ? "peers" : "join", join, replace });
}

/* In Kubernetes, the node needs a new, empty volume.  It does not discard its data by itself,
 * because that data may be the only good copy. */
static void advise_new_volume(const struct process *process)
{
    if (!process->options.rejoin || process->options.discover.kind == DISCOVER_NONE)
        return;
    char *command =
        situation_advice(SITUATION_IN_KUBERNETES, (struct blanks){ .node = process->options.id });
    log_error(SITUATIONS[SITUATION_IN_KUBERNETES].sentence, "in_kubernetes=\"%s\"", command);
    free(command);
}

void server_advise(const struct process *process, enum situation situation, const char *join)
{
    const struct situation_row *row = &SITUATIONS[situation];
    if (situation == SITUATION_REFUSED || situation == SITUATION_FENCED)
        advise_new_volume(process);
    for (size_t i = 0; i < ADVISED_COMMANDS_MAX && row->commands[i].label != NULL; i++) {
        char *command = server_spell_command(process, &row->commands[i], join);
        log_write(row->level, row->commands[i].label, "command=\"%s\"", command);
        free(command);
    }
}

void server_advise_on_damage(const struct process *process)
{
    char others[PEER_LIST_MAX];
    bool is_witness = process->options.witness;
    server_stored_peers(process->path, others);
    server_advise(process, situation_of_damage(is_witness, others[0] != '\0'),
                  is_witness ? NULL : others);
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
                       identity->lineage.purpose != PURPOSE_TAKE_OVER &&
                       strchr(identity->members, ',') == NULL;
    if (other != NULL && began_alone && node_members(process->node, members) <= 1)
        server_advise(process, SITUATION_ALONE, other);
}
