/* new_cluster.c - the flags and the clock check that `holdfast restore`, `recover` and
 * `resume` share.
 *
 * They accept all flags of the server, plus the extra flags in the table `extra_flags`.
 * This file removes the extra flags from argv first, and the server's parser then reads the
 * rest. */
#include <tools/recovery/new_cluster.h>

#include <base/config/flags.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <statemachine/statemachine_restore.h>

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define AT(member) .at = offsetof(struct new_cluster_flags, member)

static const struct flag extra_flags[] = {
    { "at", "WHEN", "restore this revision or time of a directory (default: the latest)", flag_when,
      AT(at), .groups = FOR_RESTORE },
    { "run", "N", "restore from this run of a continuous backup", flag_count, AT(run), .min = 1,
      .max = UINT32_MAX, .groups = FOR_RESTORE },
    { "min-revision", "N", "continue at this revision or above; needed if the clock is wrong",
      flag_count, AT(min_revision), .min = 1, .max = JUMP_REVISION_MAX,
      .groups = FOR_RESTORE | FOR_RECOVER | FOR_RESUME },
    { "from-cluster", "ID", "do nothing unless the node still belongs to the cluster with this id",
      flag_text, AT(from_cluster), .groups = FOR_RECOVER },
    { "running", NULL, "recover a running node; all other members must wait without data",
      flag_true, AT(running), .groups = FOR_RECOVER },
    { "running", NULL, "restore into a running node that waits without data; FILE may be -",
      flag_true, AT(running), .groups = FOR_RESTORE },
    { "take-over", NULL,
      "replace the old cluster: fence its members, even from a learner's address", flag_true,
      AT(takes_over), .groups = FOR_RESTORE | FOR_RECOVER },
    { "copy", NULL, "make a copy for a test, which fences nobody", flag_true, AT(is_copy),
      .groups = FOR_RECOVER },
    { "yes", NULL, "do not ask for confirmation", flag_true, AT(yes), .groups = FOR_RECOVER },
    { .name = NULL },
};

static const struct flag *find_extra_flag(uint64_t groups, const char *word, const char **value)
{
    const struct flag *flag = word[0] == '-' ? flags_find(extra_flags, groups, word, value) : NULL;
    const char *name = word + strspn(word, "-");
    /* The same command line also holds the server's options, which are parsed afterwards.  An
     * abbreviation could stand for one of those, so accept only a full name. */
    bool is_full_name = flag != NULL && strcspn(name, "=") == strlen(flag->name);
    return is_full_name ? flag : NULL;
}

/* Reads the flags of `extra_flags` into *out, and removes them from argv.  Prints an error and
 * returns false if a value is missing or invalid. */
static bool take_extra_flags(uint64_t groups, int *argc, char **argv, struct new_cluster_flags *out)
{
    struct error_text why = { "a value is missing" };
    for (int i = 1; i < *argc && strcmp(argv[i], "--") != 0;) {
        const char *value;
        const struct flag *flag = find_extra_flag(groups, argv[i], &value);
        int taken = 1;
        if (flag == NULL) {
            i++;
            continue;
        }
        if (value == NULL && flag->argument == NULL) {
            value = "true";
        } else if (value == NULL && i + 1 < *argc) {
            value = argv[i + 1];
            taken = 2;
        }
        if (value == NULL || !flag->read(flag, value, (char *)out + flag->at, &why))
            return print_failure("--%s: %s", flag->name, why.text);
        memmove(argv + i, argv + i + taken, (size_t)(*argc - i - taken + 1) * sizeof *argv);
        *argc -= taken;
    }
    return true;
}

int new_cluster_read_flags(enum recovery_command command, const struct usage *usage, int *argc,
                           char **argv, struct options *options, struct new_cluster_flags *flags)
{
    if (!take_extra_flags(command, argc, argv, flags))
        return COMMAND_USAGE;
    struct usage first_part = *usage;
    first_part.exit_status = NULL;
    int status = options_read(&first_part, argc, argv, options);
    /* COMMAND_OK means that options_read has printed the --help text.  That text lacks the flags in
     * `extra_flags`, so print them too, before the exit statuses. */
    if (status == COMMAND_OK) {
        putchar('\n');
        flags_print(stdout, extra_flags, command, true);
        printf("\nexit status: %s\n", usage->exit_status);
    }
    return status;
}

bool new_cluster_check_jump(struct moment latest, uint64_t min_revision)
{
    const struct jump jump = { latest, clock_wall_ms(), min_revision };
    enum jump_fault fault;
    jump_target(&jump, &fault);
    if (fault == JUMP_SAFE || min_revision != 0)
        return true;
    return print_failure(
        "this machine's clock says %s, and the last revision is %s: %s; nothing was "
        "changed; correct the clock, or give --min-revision=N with N above every revision "
        "that clients have seen",
        TIME_TEXT(jump.now_ms), MOMENT_TEXT(latest),
        fault == JUMP_CLOCK_BEHIND
            ? "with a clock that is behind, the cluster could repeat revisions"
            : "the cluster would continue above revision 10^14, which some clients "
              "cannot print exactly");
}
