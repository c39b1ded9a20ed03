/* offline.c - helps `holdfast inspect` and `holdfast doctor` to read a node's files directly. */
#include <tools/offline.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <storage/datadir/data_directory.h>

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- Finding a node's directory */

/* Returns true if `path` is a node's directory, even a damaged one: any one of a node's files is
 * enough.  If this user may not search the directory, its path is copied to `denied`. */
static bool is_node(const char *path, char denied[OPTION_PATH_MAX])
{
    static const char *const signs[] = { "LOCK", RESTORING_FILE, "log/data.mdb", "state/data.mdb" };
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        char file[OPTION_PATH_MAX + 64];
        snprintf(file, sizeof file, "%s/%s", path, signs[i]);
        if (access(file, F_OK) == 0)
            return true;
        if (errno == EACCES)
            snprintf(denied, OPTION_PATH_MAX, "%s", path);
    }
    return false;
}

static bool report_denied(const char *path)
{
    return print_failure("cannot read the data directory %s: %s; run as the user who owns it", path,
                         strerror(EACCES));
}

static bool join(char out[OPTION_PATH_MAX], const char *path, const char *name)
{
    return snprintf(out, OPTION_PATH_MAX, "%s/%s", path, name) < OPTION_PATH_MAX;
}

/* Finds the only node directory inside `data_dir`.  Prints an error and returns false if there are
 * several, or none. */
static bool find_only(const char *data_dir, char out[OPTION_PATH_MAX])
{
    char names[512] = "", path[OPTION_PATH_MAX], denied[OPTION_PATH_MAX] = "";
    unsigned n = 0;
    DIR *dir = opendir(data_dir);
    if (dir == NULL && errno == EACCES)
        return report_denied(data_dir);
    if (dir == NULL)
        return print_failure("cannot read the data directory %s: %s; name it with --data-dir",
                             data_dir, strerror(errno));
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (entry->d_name[0] == '.' || !join(path, data_dir, entry->d_name) ||
            strcmp(entry->d_name, "lost+found") == 0 || !is_node(path, denied))
            continue;
        text_append(names, sizeof names, ", ", entry->d_name);
        memcpy(out, path, sizeof path);
        n++;
    }
    closedir(dir);
    if (n > 1)
        usage_error("%s holds the data of more than one node; choose one with --id: %s", data_dir,
                    names);
    else if (n == 0 && denied[0] != '\0')
        report_denied(denied);
    else if (n == 0)
        usage_error("%s contains no node data: no node has ever started there; name the directory "
                    "with --data-dir, and the node with --id",
                    data_dir);
    return n == 1;
}

static bool find_directory(const char *data_dir, const char *id, char out[OPTION_PATH_MAX])
{
    char name[NODE_NAME_MAX + 1], denied[OPTION_PATH_MAX] = "";
    struct error_text why;
    if (id == NULL && is_node(data_dir, denied) && strlen(data_dir) < OPTION_PATH_MAX) {
        snprintf(out, OPTION_PATH_MAX, "%s", data_dir);
        return true;
    }
    if (id == NULL)
        return find_only(data_dir, out);
    if (!value_name(id, name, &why))
        return print_failure("--id: %s", why.text);
    if (join(out, data_dir, name) && is_node(out, denied))
        return true;
    if (denied[0] != '\0')
        return report_denied(out);
    return print_failure("%s/%s contains no node data: name the directory with --data-dir, and the "
                         "node with --id",
                         data_dir, name);
}

bool offline_find_directory(const char *data_dir, const char *id, char out[OPTION_PATH_MAX])
{
    struct error_text why;
    return find_directory(data_dir, id, out) &&
           (data_directory_act_as_owner(out, &why) == OK || print_failure("%s", why.text));
}

/* ---- Catching the crash that a damaged file causes inside LMDB */

static char *fault_line;

static void on_fault(int number)
{
    ssize_t written = write(STDOUT_FILENO, fault_line, strlen(fault_line));
    (void)number;
    _exit(written < 0 ? COMMAND_USAGE : COMMAND_FAILED);
}

void offline_catch_faults(const char *line)
{
    static const int signals[] = { SIGBUS, SIGSEGV, SIGABRT };
    struct sigaction action = { .sa_handler = line == NULL ? SIG_DFL : on_fault };
    fflush(stdout);
    free(fault_line);
    fault_line = line != NULL ? memory_strdup(line) : NULL;
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        sigaction(signals[i], &action, NULL);
}
