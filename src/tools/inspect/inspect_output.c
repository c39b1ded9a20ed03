/* inspect_output.c - what the subcommands of `holdfast inspect` share. */
#include <tools/inspect/inspect_output.h>

#include <base/config/command_line.h>
#include <base/error_text.h>
#include <base/panic.h>
#include <tools/offline.h>

#include <stdio.h>
#include <stdlib.h>

const char *const inspect_table_names[] = { "kv",   "history",     "leases", "members",
                                            "auth", "idempotency", "meta",   NULL };

struct readonly *inspect_open(struct inspect *inspect, enum readonly_env which, int *status)
{
    char line[512];
    struct error_text why;
    struct readonly *readonly;
    inspect->environment = which == READONLY_LOG ? "log" : "state";
    snprintf(line, sizeof line,
             inspect->json ? "{\"damaged\":true,\"environment\":\"%s\"}\n"
                           : "damaged: a page of the %s cannot be read\n",
             inspect->environment);
    offline_catch_faults(line);
    enum err err = readonly_open(inspect->path, which, &readonly, &why);
    if (err != OK) {
        usage_error("%s", why.text);
        *status = err == ERR_CORRUPT ? COMMAND_FAILED : COMMAND_USAGE;
        return NULL;
    }
    inspect->out = open_memstream(&inspect->text, &inspect->text_size);
    require_memory(inspect->out != NULL);
    return readonly;
}

void inspect_print(void *arg)
{
    struct inspect *inspect = arg;
    fflush(inspect->out);
    fwrite(inspect->text, 1, inspect->text_size, stdout);
    rewind(inspect->out);
}

int inspect_close(struct inspect *inspect, struct readonly *readonly, enum err err, int status)
{
    bool is_in_slots = readonly_has_unusable_slots(readonly);
    readonly_close(readonly);
    inspect_print(inspect);
    fclose(inspect->out);
    free(inspect->text);
    if (err == OK)
        return status;
    fflush(stdout);
    if (is_in_slots)
        return command_fail(COMMAND_FAILED, "the log in %s " UNUSABLE_SLOTS, inspect->path);
    return command_fail(COMMAND_FAILED, "the %s in %s cannot be read further: %s",
                        inspect->environment, inspect->path,
                        err == ERR_CORRUPT ? "a page is damaged" : err_text(err));
}
