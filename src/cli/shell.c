/* shell.c - holdfast shell: runs client commands line by line, over one connection to the cluster.
 * On a terminal, libedit provides line editing, a history and completion.  Otherwise the lines are
 * read from standard input as a script. */
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/secret_file.h>
#include <base/os/terminal.h>
#include <base/panic.h>
#include <cli/commands.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <holdfast/client.h>

#include <editline/readline.h>
#include <fcntl.h>
#include <histedit.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

enum { HISTORY_LINES_MAX = 1000, COMPLETION_KEYS_MAX = 100, COMPLETION_TIMEOUT_MS = 300 };

/* The state for tab completion is global, because libedit passes no user argument to its
 * callbacks. */
static struct session *completing;
static struct holdfast_result *completion_keys;

/* ---- history */

/* Writes the name of the history file to `path`, and creates the file if necessary.  Returns false
 * if it cannot be used.  Commands contain the names of keys, so only the file's owner may read
 * it. */
static bool history_path(char *path, size_t size)
{
    struct error_text why;
    const char *home = getenv("HOME");
    if (home == NULL || home[0] != '/' ||
        (size_t)snprintf(path, size, "%s/.holdfast_history", home) >= size)
        return false;
    if (!file_is_replaceable(path, &why))
        return false;
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return false;
    bool mine = fchmod(fd, 0600) == 0;
    close(fd);
    return mine;
}

static void history_begin(void)
{
    char path[1024];
    using_history();
    stifle_history(HISTORY_LINES_MAX);
    if (history_path(path, sizeof path))
        read_history(path);
}

/* Lets the cursor keys recall the line in this session. */
static void history_recall(const char *line)
{
    HIST_ENTRY *last = history_length > 0 ? history_get(history_base + history_length - 1) : NULL;
    if (last == NULL || strcmp(last->line, line) != 0)
        add_history(line);
}

/* Adds the line to the file.  write_history would also write the lines that are only recalled. */
static void history_store(const char *line)
{
    char path[1024];
    HistEvent event;
    History *stored = history_path(path, sizeof path) ? history_init() : NULL;
    if (stored == NULL)
        return;
    history(stored, &event, H_SETSIZE, HISTORY_LINES_MAX);
    history(stored, &event, H_SETUNIQUE, 1);
    history(stored, &event, H_LOAD, path);
    history(stored, &event, H_ENTER, line);
    history(stored, &event, H_SAVE, path);
    history_end(stored);
}

/* ---- completion */

static char *next_command(const char *text, int state)
{
    static const char *const builtins[] = { "help", "quit", "exit", NULL };
    static const struct client_command *command;
    static const char *const *word;
    if (state == 0) {
        command = completing->commands;
        word = builtins;
    }
    for (;;) {
        const char *name;
        if (command->name != NULL) {
            name = command->name;
            command++;
        } else if (*word != NULL) {
            name = *word;
            word++;
        } else {
            return NULL;
        }
        if (strncmp(name, text, strlen(text)) == 0 && strcmp(name, "shell") != 0)
            return strdup(name);
    }
}

/* For tab completion, returns the next stored key that begins with `text`, or NULL if there are no
 * more.  libedit passes a `state` of 0 for the first match, and nonzero for the others.  A key is
 * completed only up to its next slash.  Keys that would need quotes are left out. */
static char *next_key(const char *text, int state)
{
    static size_t next;
    if (state == 0) {
        struct holdfast_call call = HOLDFAST_CALL_INIT;
        struct holdfast_range range = HOLDFAST_RANGE_INIT;
        next = 0;
        call.timeout_ms = COMPLETION_TIMEOUT_MS;
        call.consistency = HOLDFAST_STALE;
        range.prefix = holdfast_text(text);
        range.delimiter = holdfast_text("/");
        range.limit = COMPLETION_KEYS_MAX;
        range.keys_only = true;
        holdfast_result_free(completion_keys);
        completion_keys = holdfast_list(completing->db, &range, &call);
    }
    for (size_t n_kvs = completion_keys->n_kvs; next < n_kvs + completion_keys->n_prefixes;) {
        size_t at = next++;
        struct holdfast_bytes key =
            at < n_kvs ? completion_keys->kvs[at].key : completion_keys->prefixes[at - n_kvs];
        const char *p = key.data;
        bool plain = true;
        for (size_t i = 0; i < key.size && plain; i++)
            plain = (unsigned char)p[i] > ' ' && (unsigned char)p[i] <= '~' &&
                    strchr("\"'\\#", p[i]) == NULL;
        if (!plain)
            continue;
        rl_completion_append_character = at < n_kvs ? ' ' : '\0';
        return strndup(p, key.size);
    }
    return NULL;
}

static char **complete(const char *text, int start, int end)
{
    (void)end;
    rl_attempted_completion_over = 1; /* Keep libedit from falling back to file names. */
    rl_completion_append_character = ' ';
    size_t indent = strspn(rl_line_buffer, " \t");
    bool is_command = indent >= (size_t)start || strncmp(rl_line_buffer + indent, "help", 4) == 0;
    return rl_completion_matches(text, is_command ? next_command : next_key);
}

/* ---- lines */

/* Reads a line from the terminal.  The terminal's interrupt character is disabled meanwhile, so
 * Ctrl-C at the prompt only clears the line instead of ending the shell. */
static char *terminal_line(struct session *session, const char *prompt)
{
    struct termios usual, typing;
    (void)session;
    fflush(stdout);
    bool known = tcgetattr(STDIN_FILENO, &usual) == 0;
    if (known) {
        typing = usual;
        typing.c_cc[VINTR] = _POSIX_VDISABLE;
        tcsetattr(STDIN_FILENO, TCSADRAIN, &typing);
    }
    char *line = readline(prompt);
    if (known)
        tcsetattr(STDIN_FILENO, TCSADRAIN, &usual);
    return line;
}

static char *script_line(struct session *session, const char *prompt)
{
    char *line = NULL;
    size_t capacity = 0;
    (void)session, (void)prompt;
    ssize_t n = getline(&line, &capacity, stdin);
    if (n < 0) {
        free(line);
        return NULL;
    }
    if (n > 0 && line[n - 1] == '\n')
        line[n - 1] = '\0';
    return line;
}

/* Returns the command with this name, or NULL if there is none.  `shell` itself is not available
 * inside the shell. */
static const struct client_command *find(const struct session *session, const char *name)
{
    return strcmp(name, "shell") == 0 ? NULL : client_command_find(session->commands, name);
}

static void print_help(struct session *session, char *name)
{
    static char flag[] = "--help";
    const struct client_command *command = name == NULL ? NULL : find(session, name);
    if (command != NULL) {
        client_command_run(session, command, 2, (char *[]){ name, flag, NULL });
        return;
    }
    for (command = session->commands; command->name != NULL; command++) {
        if (strcmp(command->name, "shell") != 0)
            printf("  %-8s %s\n", command->name, command->summary);
    }
    puts("  help     this list; help COMMAND shows its flags\n"
         "  quit     end the session\n\n"
         "Quote arguments that contain spaces: put greeting \"hello world\".");
}

/* Runs one line of input, and stores its exit status in *status.  Sets *may_store if the line is
 * known to contain no value; a line with a mistake may contain anything.  Returns false if the line
 * ends the session. */
static bool run_line(struct session *session, char *line, int *status, bool *may_store)
{
    static char *words[WORDS_MAX + 1];
    struct error_text why;
    int n = words_split(line, words, WORDS_MAX, &why);
    *status = n < 0 ? usage_error("%s", why.text) : COMMAND_OK;
    if (n <= 0)
        return true;
    words[n] = NULL;
    if (strcmp(words[0], "quit") == 0 || strcmp(words[0], "exit") == 0)
        return false;
    if (strcmp(words[0], "help") == 0 || strcmp(words[0], "?") == 0) {
        print_help(session, n > 1 ? words[1] : NULL);
        return true;
    }
    const struct client_command *command = find(session, words[0]);
    const char *meant = command == NULL ? client_command_suggest(words[0], words[1]) : NULL;
    if (meant != NULL)
        *status = usage_error("there is no command \"%.100s\" here; use: %s", words[0], meant);
    else if (command == NULL)
        *status = usage_error("there is no command \"%.100s\" here; see: help",
                              text_unless_secret(words[0]));
    else
        *status = client_command_run(session, command, n, words);
    *may_store = command != NULL && !command->takes_values && *status != COMMAND_USAGE;
    return true;
}

/* Like run_line, but also keeps the history.  As in bash, a line that begins with a space is left
 * out. */
static bool run_and_remember(struct session *session, const char *line, int *status)
{
    bool remembers = session->interactive && strchr(" \t", line[0]) == NULL, may_store = false;
    char *words = strdup(line);
    require_memory(words != NULL);
    if (remembers)
        history_recall(line);
    bool open = run_line(session, words, status, &may_store);
    if (remembers && may_store)
        history_store(line);
    free(words);
    return open;
}

static void greet(struct session *session)
{
    const struct holdfast_call call = { .size = sizeof call, .timeout_ms = 1000 };
    struct holdfast_result *result = holdfast_status(session->db, &call);
    client_update_prompt(session, result);
    if (result->error == HOLDFAST_OK)
        printf("Holdfast %s at %s. \"help\" lists the commands.\n", result->status->version,
               result->node);
    else
        printf("No node answers yet: %s. \"help\" lists the commands.\n", result->message);
    holdfast_result_free(result);
}

int client_shell(struct session *session, int argc, char **argv)
{
    int first_failure = COMMAND_OK, status = COMMAND_OK;
    bool open = true;
    (void)argc, (void)argv;
    session->in_shell = true;
    session->base = session->flags;
    session->interactive = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    session->next_line = session->interactive ? terminal_line : script_line;
    completing = session;
    if (session->interactive) {
        rl_outstream = terminal_raw(stdout);
        rl_readline_name = "holdfast";
        rl_attempted_completion_function = complete;
        rl_completer_word_break_characters = " \t";
        history_begin();
        rl_parse_and_bind("bind ^C em-kill-line");
        greet(session);
    }
    while (open) {
        char prompt[HOLDFAST_URL_MAX + 32] = "holdfast> ";
        if (session->at[0] != '\0')
            snprintf(prompt, sizeof prompt, "%s%s> ", session->at,
                     session->at_leader ? " (leader)" : "");
        char *line = session->next_line(session, prompt);
        if (line == NULL)
            break;
        open = run_and_remember(session, line, &status);
        free(line);
        /* Flush after each line, because a program that drives the shell through a pipe waits for
         * the output. */
        fflush(stdout);
        if (first_failure == COMMAND_OK)
            first_failure = status;
    }
    if (session->interactive && open)
        putchar('\n');
    holdfast_result_free(completion_keys);
    completion_keys = NULL;
    /* A script fails if any line failed; an interactive user has already seen the errors. */
    return session->interactive ? COMMAND_OK : first_failure;
}
