/* watch_runs.c - runs a command after changes, one run at a time.  A failed run is repeated: it may
 * have met an outage, and no further change need ever come. */
#include <cli/watch/watch_runs.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <cli/session/closed_pipe.h>
#include <cli/session/interrupt.h>
#include <cli/subprocess/subprocess.h>
#include <cli/watch/lasting_watch.h>
#include <cli/watch/trigger.h>
#include <tools/connect.h>

#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    CHECK_MS = 1000,
    /* The time between SIGTERM and SIGKILL for the processes that an interrupted run leaves. */
    KILL_GRACE_MS = 1000,
};

/* The command may change its directory.  Links stay unresolved, because Kubernetes replaces a
 * secret by changing a link. */
static void export_path(const char *name, const char *path)
{
    char folder[PATH_MAX], absolute[2 * PATH_MAX];
    if (path == NULL)
        return;
    if (path[0] != '/' && getcwd(folder, sizeof folder) != NULL) {
        snprintf(absolute, sizeof absolute, "%s/%s", folder, path);
        path = absolute;
    }
    setenv(name, path, true);
}

/* A `holdfast pull` in the command must reach the cluster that we watch, whether a flag or the
 * environment has named it. */
static void export_flags(const struct session *session)
{
    const struct connect *flags = &session->flags.connect;
    if (flags->endpoints != NULL)
        setenv("HOLDFAST_ENDPOINTS", flags->endpoints, true);
    export_path("HOLDFAST_CACERT", flags->cacert);
    export_path("HOLDFAST_CERT", flags->cert);
    export_path("HOLDFAST_KEY", flags->key);
    export_path("HOLDFAST_TOKEN_FILE", flags->token_file);
    /* HOLDFAST_TOKEN takes precedence over the file.  A pipe has nothing left for the command. */
    if (flags->token_file != NULL && connect_can_reread(flags->token_file))
        unsetenv("HOLDFAST_TOKEN");
    else if (flags->token_file != NULL)
        setenv("HOLDFAST_TOKEN", session->connect.token, true);
}

/* Returns the command's exit status.  Exits instead if a signal has asked us to. */
static int run_once(char **argv)
{
    struct subprocess command;
    if (!subprocess_start(&command, argv, &(struct subprocess_variable){ 0 }, UINT64_MAX))
        return COMMAND_FAILED;
    while (!command.ended)
        if (subprocess_wait(&command, CHECK_MS))
            subprocess_continue(&command);
    if (command.interrupted)
        subprocess_stop(&command, clock_boot_ms() + KILL_GRACE_MS);
    subprocess_fini(&command);
    if (command.interruption != 0)
        interrupt_exit(command.interruption);
    return command.status;
}

void watch_runs(struct session *session, const struct holdfast_watch *watch, char **argv)
{
    struct trigger trigger;
    export_flags(session);
    trigger_start(&trigger, session, watch, UNTIL_LASTING_ERROR);
    for (bool is_first = true;; is_first = false) {
        trigger_await(&trigger);
        int status = run_once(argv);
        bool cannot_start = subprocess_could_not_start(status);
        if ((is_first && cannot_start) || (status == 128 + SIGPIPE && closed_pipe_is_closed()))
            trigger_exit(status);
        if (status == 0)
            trigger_succeeded(&trigger);
        else
            print_failure("the command failed with the status %d; it runs again in %s, or after a "
                          "change",
                          status, DURATION_TEXT(trigger_failed(&trigger) * 1000));
    }
}
