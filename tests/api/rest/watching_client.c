/* watching_client.c - watching-client URL PREFIX REVISION: watches with libholdfast, and prints the
 * key of each event, then the code of the error that ends the watch. */
#include <holdfast/client.h>

#include <stdio.h>
#include <stdlib.h>

static bool print_keys(void *arg, const struct holdfast_change *change)
{
    (void)arg;
    for (size_t i = 0; i < change->n_events; i++)
        printf("%.*s\n", (int)change->events[i].kv.key.size,
               (const char *)change->events[i].kv.key.data);
    return fflush(stdout) == 0;
}

int main(int argc, char **argv)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct holdfast_watch watch = HOLDFAST_WATCH_INIT;
    struct holdfast *db;
    options.timeout_ms = 600 * 1000;
    if (argc != 4 || holdfast_open(argv[1], &options, &db, NULL) != HOLDFAST_OK)
        return 2;
    watch.prefix = holdfast_text(argv[2]);
    watch.from_revision = strtoull(argv[3], NULL, 10);
    watch.changed = print_keys;
    struct holdfast_result *result = holdfast_watch(db, &watch, NULL);
    puts(result->code);
    holdfast_result_free(result);
    holdfast_close(db);
    return 0;
}
