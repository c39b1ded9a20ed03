/* shell.c - holdfast shell: runs client commands line by line, over one connection to the cluster.
 * On a terminal, libedit provides line editing, a history and completion.  Otherwise the lines are
 * read from standard input as a script.
 *
 * The lines after a refused one may depend on it: if it was meant to open a txn, they would run
 * without their condition.  So a script stops there, and a terminal discards the rest of the
 * block. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/descriptors.h>
#include <base/os/secret_file.h>
#include <base/os/terminal.h>
#include <base/os/text_file.h>
#include <base/panic.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/session/keyboard.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <holdfast/client.h>

#include <editline/readline.h>
#include <errno.h>
#include <fcntl.h>
#include <histedit.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { HISTORY_LINES_MAX = 1000, COMPLETION_KEYS_MAX = 100, COMPLETION_TIMEOUT_MS = 300 };
enum { SCRIPT_LINE_MAX = REQUEST_BODY_MAX(REQUEST_SIZE_MAX) };

/* The state for tab completion is global, because libedit passes no user argument to its
 * callbacks. */
static struct session *completing;
static struct holdfast_result *completion_keys;

static struct text_file script;
static struct error_text script_error;

/* The lines that end_follows has read, of which next_line has returned the first `taken`. */
enum { AHEAD_LINES_MAX = 4 * BATCH_OPS_MAX };
static struct {
    char *lines[AHEAD_LINES_MAX]; /* NULL is the end of the input. */
    size_t n, taken;
} ahead;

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

static bool read_script_block(void *arg, struct slice *block, struct error_text *why)
{
    static char bytes[BUFSIZ];
    (void)arg;
    ssize_t size = descriptors_read(STDIN_FILENO, bytes, sizeof bytes);
    if (size < 0)
        return reject(why, "cannot be read: %s", strerror(errno));
    *block = slice_of(bytes, (size_t)size);
    return true;
}

static char *read_line(const struct session *session, const char *prompt)
{
    if (session->interactive)
        return keyboard_line(prompt);
    return text_file_next(&script, &script_error) ? memory_strdup(script.line) : NULL;
}

static char *next_line(struct session *session, const char *prompt)
{
    char *line = ahead.taken < ahead.n ? ahead.lines[ahead.taken++] : read_line(session, prompt);
    if (line != NULL || script.has_failed)
        session->line++;
    if (line == NULL && script.has_failed)
        print_failure("%s", script_error.text);
    return line;
}

/* Never waits for a line, because whoever types it may be waiting for our answer.  It stops at the
 * next txn or batch, so no line is left over when it is called again. */
static bool end_follows(struct session *session)
{
    bool ends = false, stops = false;
    ASSERT(ahead.taken == ahead.n);
    ahead.n = ahead.taken = 0;
    for (size_t bytes = 0; !ends && !stops && ahead.n < AHEAD_LINES_MAX &&
                           bytes < SCRIPT_LINE_MAX &&
                           (text_file_has_unread(&script) || keyboard_is_pasting());) {
        const char *line = ahead.lines[ahead.n++] = read_line(session, "> ");
        if (line == NULL)
            break;
        bytes += strlen(line);
        char *copy = memory_strdup(line);
        struct words words;
        struct error_text why;
        (void)words_split(copy, &words, &why);
        ends = words_are(&words, "end") || words_are(&words, "cancel");
        stops = words.n > 0 && (word_is(words.at[0], "txn") || word_is(words.at[0], "batch"));
        words_fini(&words);
        free(copy);
    }
    return ends;
}

enum { NAME_MAX_SIZE = 32 };

static const char *lower_case(struct word word, char out[NAME_MAX_SIZE])
{
    return word_copy_lower(out, NAME_MAX_SIZE, slice_of(word.text, word.size));
}

/* Returns the command with this name, in any case, or NULL if there is none.  `shell` itself is not
 * available inside the shell. */
static const struct client_command *find(const struct session *session, struct word name)
{
    char lower[NAME_MAX_SIZE];
    return word_is(name, "shell") ? NULL
                                  : client_command_find(session->commands, lower_case(name, lower));
}

static void print_help(struct session *session, const struct words *words)
{
    static char flag[] = "--help";
    const struct client_command *command = words->n > 1 ? find(session, words->at[1]) : NULL;
    if (command != NULL) {
        struct word asked[] = { words->at[1], { flag, sizeof flag - 1, WORD_BARE } };
        client_command_run(session, command, &(struct words){ .at = asked, .n = 2 });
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

/* Returns true if the refused line looks like the start of a block, or like a line inside one. */
static bool belongs_to_block(const struct session *session, const struct words *words)
{
    char lower[NAME_MAX_SIZE];
    if (words->n == 0)
        return false;
    struct word first = words->at[0], last = words->at[words->n - 1];
    if (word_is(first, "if") || word_is(first, "then") || word_is(first, "else"))
        return true;
    struct slice name = slice_text(lower_case(first, lower));
    bool is_mistyped =
        find(session, first) == NULL && (text_distance(name, slice_text("txn")) <= 1 ||
                                         text_distance(name, slice_text("batch")) <= 2);
    if (!is_mistyped && !word_is(first, "txn") && !word_is(first, "batch"))
        return false;
    bool has_only_flags = true;
    for (int i = 1; i < words->n; i++)
        has_only_flags &=
            words->at[i].text[0] == '-' && strncmp(words->at[i].text, "--file", 6) != 0;
    return has_only_flags || word_is(last, "if") || word_is(last, "then") || word_is(last, "else");
}

/* Returns the exit status.  Sets *may_store if the line is known to contain no value; a line with a
 * mistake may contain anything. */
static int run_words(struct session *session, struct words *words, bool *may_store)
{
    const char *name = words->at[0].text;
    if (word_is(words->at[0], "help") || word_is(words->at[0], "?")) {
        print_help(session, words);
        return COMMAND_OK;
    }
    if (words_are(words, "end") || words_are(words, "cancel"))
        return usage_error("no block is open, so each line before this one has run by itself; a "
                           "block begins with a line that has only txn or batch");
    const struct client_command *command = find(session, words->at[0]);
    if (command == NULL) {
        const char *meant = client_command_suggest(name, words->n > 1 ? words->at[1].text : NULL);
        if (meant != NULL)
            return usage_error("there is no command \"%.100s\" here; use: %s", name, meant);
        return usage_error("there is no command \"%.100s\" here; see: help",
                           text_unless_secret(name));
    }
    int status = client_command_run(session, command, words);
    *may_store = !command->takes_values && status != COMMAND_USAGE;
    return status;
}

/* Runs one line of input, keeps the history, and stores the exit status in *status.  Returns false
 * if the line ends the session. */
static bool run_line(struct session *session, const char *line, int *status)
{
    /* As in bash, a line that begins with a space is left out of the history. */
    bool remembers = session->interactive && strchr(" \t", line[0]) == NULL, may_store = false;
    char *copy = memory_strdup(line);
    struct words words;
    struct error_text why;
    size_t number = session->line;
    if (remembers)
        history_recall(line);
    *status = words_split(copy, &words, &why) ? COMMAND_OK : usage_error("%s", why.text);
    bool has_command = *status == COMMAND_OK && words.n > 0;
    bool quits = has_command && (word_is(words.at[0], "quit") || word_is(words.at[0], "exit"));
    if (has_command && !quits)
        *status = run_words(session, &words, &may_store);
    if (remembers && may_store)
        history_store(line);
    /* A command that has read further lines has also read its block to the end. */
    if (session->interactive && *status == COMMAND_USAGE && session->line == number &&
        (belongs_to_block(session, &words) || ahead.taken < ahead.n || keyboard_is_pasting()))
        client_discard_block(session);
    words_fini(&words);
    free(copy);
    return !quits;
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
    int result = COMMAND_OK, status = COMMAND_OK;
    bool open = true;
    (void)argc, (void)argv;
    session->in_shell = true;
    session->base = session->flags;
    session->interactive = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    session->next_line = next_line;
    session->end_follows = end_follows;
    script = text_file_of_blocks(read_script_block, NULL, "standard input", SCRIPT_LINE_MAX);
    completing = session;
    if (session->interactive) {
        keyboard_begin();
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
        if (line == NULL && script.has_failed)
            result = usage_error("the script stops at line %zu", session->line);
        if (line == NULL)
            break;
        open = run_line(session, line, &status);
        free(line);
        /* Flush after each line, because a program that drives the shell through a pipe waits for
         * the output. */
        fflush(stdout);
        /* An interactive user has already seen the errors. */
        if (session->interactive || status == COMMAND_OK)
            continue;
        open = status != COMMAND_USAGE;
        print_failure(open ? "line %zu of the script has failed" : "the script stops at line %zu",
                      session->line);
        if (result == COMMAND_OK || !open)
            result = status;
    }
    if (session->interactive && open)
        putchar('\n');
    if (session->interactive)
        keyboard_end();
    holdfast_result_free(completion_keys);
    completion_keys = NULL;
    while (ahead.taken < ahead.n)
        free(ahead.lines[ahead.taken++]);
    text_file_fini(&script);
    return result;
}
