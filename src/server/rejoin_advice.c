/* rejoin_advice.c - builds the shell command that makes this node rejoin as a new member.  It moves
 * the old data directory aside and repeats the node's flags, except those for bootstrapping and
 * joining. */
#include "process.h"

#include <holdfast/log.h>
#include <holdfast/panic.h>

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* With a leading space. */
static void print_word(FILE *out, const char *word)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
                                "-_=.,:/@%+[]";
    fputc(' ', out);
    if (word[strspn(word, plain)] == '\0') {
        fputs(word, out);
        return;
    }
    fputc('\'', out);
    for (; *word != '\0'; word++)
        *word == '\'' ? fputs("'\\''", out) : fputc(*word, out);
    fputc('\'', out);
}

static void print_others(FILE *out, const struct process *process)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = process->node != NULL ? node_members(process->node, members) : 0;
    const char *comma = "";
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id == process->config.identity.id)
            continue;
        fprintf(out, "%s%s", comma, members[i].raft_addr);
        comma = ",";
    }
    if (comma[0] == '\0')
        fputs("ADDRESS", out);
}

/* `mv` would put the directory into one that is there. */
void server_aside_path(const char *path, char out[ASIDE_PATH_MAX])
{
    snprintf(out, ASIDE_PATH_MAX, "%s.old", path);
    for (unsigned n = 2; access(out, F_OK) == 0; n++)
        snprintf(out, ASIDE_PATH_MAX, "%s.old%u", path, n);
}

char *server_rejoin_command(const struct process *process, const char *join, const char *replace)
{
    char path[DATA_PATH_MAX], aside[ASIDE_PATH_MAX], *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL)
        abort();
    server_data_path(&process->options, path, sizeof path);
    fputs("mv", out);
    print_word(out, path);
    server_aside_path(path, aside);
    print_word(out, aside);
    fputs(" && holdfast server", out);
    for (int i = 1; i < process->argc; i++) {
        const char *value;
        const struct flag *flag = flags_find(options_table, 0, process->argv[i], &value);
        if (flag == NULL) /* -- */
            continue;
        bool apart = flag->argument != NULL && value == NULL; /* the next word is its value */
        if ((flag->groups & OPTION_BOOTSTRAP) == 0) {
            print_word(out, process->argv[i]);
            if (apart)
                print_word(out, process->argv[i + 1]);
        }
        i += apart;
    }
    fputs(" --join=", out);
    if (join != NULL)
        fputs(join, out);
    else
        print_others(out, process);
    if (replace != NULL)
        fprintf(out, " --replace=%s", replace);
    fclose(out);
    return text;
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
    if (other == NULL || server_has_joined(identity) || identity->recovered_from != 0 ||
        strchr(identity->members, ',') != NULL || node_members(process->node, members) > 1)
        return;
    char *command = server_rejoin_command(process, other, NULL);
    log_warn(
        "this node ignores --join and --peers: it is the only member of its own cluster; to add "
        "the others to it, start them with --join instead of --peers; to join them and discard "
        "its data, stop it and run this",
        "others=\"--join=%s\" command=\"%s\"", identity->raft_addr, command);
    free(command);
}

void server_refused(const struct process *process, const char *why)
{
    const char *by =
        process->node != NULL ? node_address(process->node, process->refused_by) : NULL;
    if (process->options.rejoin) /* not by itself: this may be the only good copy of the data */
        log_error("to rejoin the cluster, restart this node without its data directory",
                  "in_kubernetes=\"kubectl delete pvc/data-%s pod/%s\"", process->options.id,
                  process->options.id);
    char *command = server_rejoin_command(process, by, process->options.id);
    log_error(
        "to rejoin the cluster and fetch all data from the other members, run this",
        "command=\"%s\"", command);
    panic(EXIT_STATUS_REFUSED, "the cluster refuses this node: %s", why);
}
