/* test_golden.c - whatever decides a replicated result stays as it is within a cluster version.
 *
 * Each version plays the scenes of scenes.c, and must arrive at the summaries in its file,
 * cluster_version_N.txt.  If it does not, a node of the previous release would compute something
 * else from the same log.  Make the change depend on a new version (cluster_version.h).
 *
 * With HOLDFAST_REWRITE=1 a missing file is written.  An existing one is never replaced, and that
 * of a released version must never be removed. */
#include "golden_run.h"
#include "tests/support/test.h"

#include <wire/cluster_version.h>

#include <unistd.h>

enum { FILE_MAX = 64 * 1024 };

static void play(const struct scene *scene, uint16_t version, bool is_restless, char *summary)
{
    run_begin(version, is_restless);
    scene->play();
    run_end(summary);
}

static void play_all(uint16_t version, FILE *out)
{
    for (const struct scene *scene = scenes; scene < scenes + n_scenes; scene++) {
        char summary[SUMMARY_MAX], restless[SUMMARY_MAX], *rest;
        if (scene->since > version)
            continue;
        play(scene, version, false, summary);
        if (!scene->is_large) {
            play(scene, version, true, restless);
            ck_assert_msg(strncmp(summary, restless, strlen(restless)) == 0,
                          "%s depends on slices, flushes, sweeps or restarts:\n%s\n%s", scene->name,
                          summary, restless);
        }
        for (char *line = strtok_r(summary, "\n", &rest); line != NULL;
             line = strtok_r(NULL, "\n", &rest))
            fprintf(out, "%s: %s\n", scene->name, line);
    }
}

static void expect_each_type_applied(void)
{
    for (int type = 1; type < COMMAND_TYPES; type++)
        ck_assert_msg(applied_types[type] || type == COMMAND_HEADER || type == COMMAND_UNUSED ||
                          type == COMMAND_KEEP_LEASE,
                      "no scene has a command of type %d: add one to scenes.c", type);
}

static void compare(const char *path, char *found)
{
    char line[SUMMARY_MAX], *rest;
    unsigned differences = 0;
    FILE *file = fopen(path, "r");
    ck_assert_msg(
        file != NULL,
        "%s is missing; write it with: HOLDFAST_REWRITE=1 tests/statemachine/golden/test_golden",
        path);
    for (char *is = strtok_r(found, "\n", &rest);; is = strtok_r(NULL, "\n", &rest)) {
        if (fgets(line, sizeof line, file) == NULL)
            line[0] = '\0';
        line[strcspn(line, "\n")] = '\0';
        if (strcmp(line, is != NULL ? is : "") != 0 && ++differences)
            fprintf(stderr, "- %s\n+ %s\n", line, is != NULL ? is : "");
        if (is == NULL)
            break;
    }
    fclose(file);
    ck_assert_msg(differences == 0,
                  "the lines above differ from %s: this change needs a new cluster version", path);
}

TEST(each_cluster_version_computes_what_it_always_has)
{
    static char found[FILE_MAX];
    char path[4096];
    const char *top = getenv("top_srcdir");
    for (uint16_t version = CLUSTER_VERSION_FIRST; version <= cluster_version_supported();
         version++) {
        snprintf(path, sizeof path, "%s/tests/statemachine/golden/cluster_version_%u.txt",
                 top != NULL ? top : "..", version);
        FILE *out = fmemopen(found, sizeof found, "w");
        play_all(version, out);
        fclose(out);
        if (getenv("HOLDFAST_REWRITE") != NULL && (out = fopen(path, "wx")) != NULL)
            ck_assert(fputs(found, out) >= 0 && fclose(out) == 0);
        compare(path, found);
    }
    expect_each_type_applied();
}
