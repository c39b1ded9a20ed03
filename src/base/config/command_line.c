/* command_line.c - the steps that all subcommands share: printing --help, reporting usage errors,
 * checking the number of arguments, and choosing the exit status. */
#include <base/config/command_line.h>

#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/log.h>

#include <errno.h>
#include <stdarg.h>
#include <string.h>

/* The size of the buffer for a failure message.  A larger buffer would be useless, because a log
 * line is cut off at this size. */
enum { FAILURE_MAX = 4096 };

int command_fail(int status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    /* If the log's format is JSON, report the failure as a log line, so that standard error stays
     * valid JSON.  Only `holdfast server` uses that format, so the failure means that a node cannot
     * start. */
    if (log_get_format() == LOG_FORMAT_JSON) {
        char why[FAILURE_MAX];
        vsnprintf(why, sizeof why, format, args);
        log_error("this node cannot start", "why=\"%s\"", why);
    } else {
        fprintf(stderr, "%sholdfast: ", log_priority_prefix(LOG_LEVEL_ERROR));
        vfprintf(stderr, format, args);
        fputc('\n', stderr);
    }
    va_end(args);
    return status;
}

static void print_usage(const char *name, const struct usage *usage, bool all)
{
    const char *arguments = usage->arguments;
    printf("usage: holdfast %s [FLAGS]%s%s\n\n%s\n\n", name, arguments[0] != '\0' ? " " : "",
           arguments, usage->summary);
    int name_width = flags_print(stdout, usage->flags, usage->groups, all);
    printf("  %-*s  this text\n", name_width, "--help");
    if (usage->exit_status != NULL)
        printf("\nexit status: %s\n", usage->exit_status);
}

int command_check(const struct usage *usage, const char *name, enum flags_end end, const char *why,
                  int argc, char **argv)
{
    switch (end) {
    case FLAGS_INVALID:
        return usage_error("%s", why);
    case FLAGS_HELP:
    case FLAGS_HELP_ALL:
        print_usage(name, usage, end == FLAGS_HELP_ALL);
        return COMMAND_OK;
    case FLAGS_READ:
        break;
    }
    if (argc > usage->arguments_max && usage->arguments_max == 0)
        return usage_error("unexpected argument \"%s\": %s takes %s; see: holdfast help %s",
                           text_unless_secret(argv[0]), name,
                           usage->arguments[0] == '-' ? usage->arguments : "only flags", name);
    if (argc > usage->arguments_max)
        return usage_error("%s takes %s; an argument with spaces needs quotes", name,
                           usage->arguments);
    if (argc < usage->arguments_min)
        return usage_error("%s takes %s; see: holdfast help %s", name, usage->arguments, name);
    return COMMAND_CONTINUE;
}

int command_read(const struct usage *usage, int *argc, char **argv, void *out)
{
    const char *name = argv[0];
    struct error_text why;
    flags_set_defaults(usage->flags, usage->groups, out);
    enum flags_end end = flags_read(usage->flags, usage->groups, argc, argv, out, &why);
    return command_check(usage, name, end, why.text, *argc, argv);
}

int command_finish(int status)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return status;
    if (errno != EPIPE)
        fprintf(stderr, "holdfast: standard output cannot be written: %s\n", strerror(errno));
    return status == COMMAND_OK ? COMMAND_FAILED : status;
}
