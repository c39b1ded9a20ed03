/* main.c - the entry point of the `holdfast` program, which finds the subcommand and runs it.
 *
 * The subcommand is normally the first argument.  It may also follow its flags, as in `holdfast
 * --endpoints=db1 get a`, or be named by -mode, as in `holdfast -mode=server`. */
#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/descriptors.h>
#include <base/os/mapped_files.h>
#include <base/os/terminal.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/demo/demo.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <holdfast/client.h>
#include <server/options/etcd_settings.h>
#include <server/server.h>
#include <storage/lmdb_stores.h>
#include <tools/tools.h>
#include <wire/cluster_version.h>
#include <wire/formats.h>

#include <event2/event.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct subcommand {
    const char *name, *summary;
    int (*run)(int argc, char **argv);
};

static int version_command(int argc, char **argv)
{
    static const struct flag none = { .name = NULL };
    static const struct usage usage = { .arguments = "",
                                        .summary =
                                            "prints the versions of the program and its libraries",
                                        .flags = &none };
    int status = command_read(&usage, &argc, argv, NULL);
    if (status != COMMAND_CONTINUE)
        return status;
    printf("holdfast %s\n"
           "lmdb %s\n"
           "libevent %s\n"
           "libcurl %s\n",
           PACKAGE_VERSION, storage_version(), event_get_version(), holdfast_curl_version());
    printf("reads log %d-%d, state %d-%d, frames %d-%d, backups %d-%d, cluster versions %d-%u\n",
           LOG_VERSION_OLDEST, LOG_VERSION_NEWEST, STATE_VERSION_OLDEST, STATE_VERSION_NEWEST,
           FRAME_VERSION_OLDEST, FRAME_VERSION_NEWEST, ROW_STREAM_VERSION_OLDEST,
           ROW_STREAM_VERSION_NEWEST, CLUSTER_VERSION_FIRST, cluster_version_supported());
    return COMMAND_OK;
}

static int help_command(int argc, char **argv);

/* The commands that run a node or a standalone tool.  Client commands such as `get` and `put`,
 * which talk to a cluster through a session, are in the table in commands.c. */
static const struct subcommand commands[] = {
    { "server", "run a node", server_command },
    { "demo", "run a cluster on this machine, with commands to try", demo_command },
    { "doctor", "check a cluster or a data directory, and suggest fixes", doctor_command },
    { "inspect", "print the contents of a data directory", inspect_command },
    { "restore", "create the data directory of a new cluster from a backup", restore_command },
    { "recover", "turn a stopped node into a new cluster after the majority is lost",
      recover_command },
    { "resume", "go back to the old cluster after a recovery or restore, and end a fence",
      resume_command },
    { "etcd-import", "copy the keys, leases and users of etcd into an empty cluster",
      etcd_import_command },
    { "keygen", "generate the key that nodes use to authenticate each other", keygen_command },
    { "cert", "create a certificate authority, and issue or show certificates", cert_command },
    { "version", "print the versions of the program and its libraries", version_command },
    { "help", "list the commands, or the flags of one command", help_command },
};

enum { COMMANDS = sizeof commands / sizeof commands[0], NAMES_MAX = 64 };

static int unknown_command(const char *name, const char *next)
{
    const char *names[NAMES_MAX], *meant = client_command_suggest(name, next);
    size_t n = 0;
    if (meant != NULL)
        return usage_error("there is no command \"%s\"; use: holdfast %s", name, meant);
    for (; n < COMMANDS; n++)
        names[n] = commands[n].name;
    for (const struct client_command *c = client_commands; c->name != NULL && n < NAMES_MAX; c++)
        names[n++] = c->name;
    char lower[64];
    word_copy_lower(lower, sizeof lower, slice_text(name));
    const char *nearest =
        client_command_find(client_commands, lower) != NULL ? lower : nearest_word(lower, names, n);
    if (nearest != NULL)
        return usage_error("there is no command \"%s\"; did you mean \"%s\"?", name, nearest);
    return usage_error("there is no command \"%s\"; see: holdfast help", text_unless_secret(name));
}

static const struct subcommand *find_command(const char *name)
{
    for (size_t i = 0; i < COMMANDS; i++) {
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    }
    return NULL;
}

static int run(int argc, char **argv)
{
    const struct client_command *client = client_command_find(client_commands, argv[0]);
    const struct subcommand *command = find_command(argv[0]);
    struct session session = { .commands = client_commands };
    if (client == NULL)
        return command != NULL ? command->run(argc, argv) : unknown_command(argv[0], argv[1]);
    struct words words;
    words_of_arguments(argc, argv, &words);
    int status = client_command_run(&session, client, &words);
    words_fini(&words);
    return status;
}

/* The sections of `holdfast help`, each with the names of its commands, separated by spaces.  The
 * last section takes every command that no other section names. */
static const struct {
    const char *heading, *names;
} help_sections[] = {
    { "running nodes", "server demo" },
    { "reading and writing keys",
      "get put touch delete list batch txn lease lock watch exec announce usage push pull" },
    { "the history of keys", "history revert compact" },
    { "observing a cluster", "doctor inspect status health top stats info" },
    { "operating a cluster", "member leader upgrade reload defrag quota" },
    { "security", "keygen cert role token whoami" },
    { "backups, recovery and migration",
      "restore recover resume etcd-import backup export import" },
    { "other commands", "" },
};

enum { HELP_SECTIONS = sizeof help_sections / sizeof help_sections[0] };

static size_t help_section_of(const char *name)
{
    size_t section = 0;
    while (section < HELP_SECTIONS - 1 && !flags_list_has(help_sections[section].names, name))
        section++;
    return section;
}

static void print_help_section(size_t section)
{
    printf("\n%s:\n", help_sections[section].heading);
    for (const struct client_command *c = client_commands; c->name != NULL; c++) {
        if (help_section_of(c->name) == section)
            printf("  %-11s  %s\n", c->name, c->summary);
    }
    for (size_t i = 0; i < COMMANDS; i++) {
        if (help_section_of(commands[i].name) == section)
            printf("  %-11s  %s\n", commands[i].name, commands[i].summary);
    }
}

static int help_command(int argc, char **argv)
{
    if (argc > 1 && argv[1][0] != '-' && strcmp(argv[1], "help") != 0) {
        char flag[] = "--help";
        bool wants_all = argc > 2 && strcmp(argv[2], "--help-all") == 0;
        char *asked[] = { argv[1], wants_all ? argv[2] : flag, NULL };
        return run(2, asked);
    }
    puts("usage: holdfast COMMAND [FLAGS]");
    for (size_t section = 0; section < HELP_SECTIONS; section++)
        print_help_section(section);
    puts("\nTry: holdfast demo          a cluster on this machine, with commands to try\n"
         "     holdfast server        a cluster of one node on localhost:8001\n"
         "     holdfast help COMMAND  the flags of one command\n"
         "Manual pages: holdfast(1), holdfast-server(8), holdfast-api(7), holdfast.conf(5)");
    return COMMAND_OK;
}

/* Removes `-mode=VALUE` or `-mode VALUE` from the arguments, and returns the value.  Returns NULL
 * if there is no such flag. */
static const char *take_mode(int *argc, char **argv)
{
    for (int i = 1; i < *argc && strcmp(argv[i], "--") != 0; i++) {
        const char *bare = argv[i] + strspn(argv[i], "-");
        if (argv[i][0] != '-' || strncmp(bare, "mode", 4) != 0)
            continue;
        const char *after_name = bare + strlen("mode");
        const char *mode;
        int taken;
        if (*after_name == '=') {
            mode = after_name + 1;
            taken = 1;
        } else if (*after_name == '\0' && i + 1 < *argc) {
            mode = argv[i + 1];
            taken = 2;
        } else {
            continue;
        }
        memmove(argv + i, argv + i + taken, (size_t)(*argc - i - taken + 1) * sizeof *argv);
        *argc -= taken;
        return mode;
    }
    return NULL;
}

static bool may_take_value(const char *word)
{
    const char *value;
    const struct flag *flag = flags_find(client_flags, 0, word, &value);
    return word[0] == '-' && value == NULL && (flag == NULL || flag->argument != NULL);
}

/* Runs a command whose name comes after its flags, as in `holdfast --endpoints=db1 get a`, by
 * moving the name to the front. */
static int run_command_after_flags(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        char *word = argv[i];
        if (find_command(word) != NULL || client_command_find(client_commands, word) != NULL) {
            memmove(argv + 2, argv + 1, (size_t)(i - 1) * sizeof *argv);
            argv[1] = word;
            return run(argc - 1, argv + 1);
        }
        /* This word is neither a flag nor a flag's value, so it is an unknown command.  Stop here,
         * because a later word could happen to be a command.  If we continued, `holdfast alarm
         * list` would run the command `list` with the argument "alarm". */
        if (word[0] != '-' && !may_take_value(argv[i - 1]))
            return unknown_command(word, argv[i + 1]);
    }
    /* There are flags but no command.  The user may have taken etcd's service file and only changed
     * the program's name to holdfast, so explain any etcd flags among the arguments. */
    etcd_settings_explain_flags(argc, argv);
    return usage_error(
        "a command is required: holdfast server, holdfast demo, ...; see: holdfast help");
}

/* Handles arguments that begin with a flag.  If one of them is -mode, as in `holdfast -mode=server
 * -id=node1`, the mode selects the command. */
static int run_mode(int argc, char **argv)
{
    static char server[] = "server", shell[] = "shell", demo[] = "demo";
    const char *mode = take_mode(&argc, argv);
    if (mode == NULL)
        return run_command_after_flags(argc, argv);
    if (strcmp(mode, "server") == 0)
        argv[0] = server;
    else if (strcmp(mode, "client") == 0)
        argv[0] = shell;
    else if (strcmp(mode, "demo") == 0)
        argv[0] = demo;
    else
        return usage_error("there is no mode \"%s\": use server, client or demo", mode);
    return run(argc, argv);
}

static int run_any(int argc, char **argv)
{
    const char *first = argv[1], *bare = first + strspn(first, "-");
    if (first[0] != '-')
        return run(argc - 1, argv + 1);
    if (strcmp(bare, "help") == 0 || strcmp(first, "-h") == 0)
        return help_command(argc - 1, argv + 1);
    if (strcmp(bare, "version") == 0)
        return version_command(argc - 1, argv + 1);
    return run_mode(argc, argv);
}

/* Undoes what the parent process may have left behind: closed standard descriptors, blocked
 * signals, and an ignored SIGCHLD.  An ignored SIGHUP stays ignored, because nohup relies on
 * that. */
static void reset_inherited_state(void)
{
    sigset_t none;
    descriptors_occupy_standard();
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    /* The parent may have left SIGCHLD ignored.  `holdfast lock` would then never learn that its
     * child has ended. */
    signal(SIGCHLD, SIG_DFL);
}

int main(int argc, char **argv)
{
    reset_inherited_state();
    interrupt_init();
    terminal_guard();
    /* The usual buffer of 4 KiB would cost a long list thousands of system calls. */
    static char buffer[64 * 1024];
    if (!isatty(STDOUT_FILENO))
        setvbuf(stdout, buffer, _IOFBF, sizeof buffer);
    /* A write to a closed socket or pipe should fail with EPIPE instead of killing the process. */
    signal(SIGPIPE, SIG_IGN);
    /* A write beyond the file size limit (ulimit -f) should not kill the process, but fail with an
     * error that we can explain. */
    signal(SIGXFSZ, SIG_IGN);
    log_detect_journal();
    mapped_files_watch();
    if (argc < 2) {
        help_command(1, argv);
        return COMMAND_USAGE;
    }
    return command_finish(run_any(argc, argv));
}
