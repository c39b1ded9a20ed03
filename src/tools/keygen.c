/* keygen.c - `holdfast keygen` generates the shared key with which nodes authenticate each other.
 *
 * A key file has one or two lines, each with a key.  A node connects with the first key and accepts
 * both, so that the key of a running cluster can be changed. */
#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/config/paths.h>
#include <base/encoding/base64.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/random.h>
#include <base/os/secret_file.h>
#include <base/slice.h>
#include <tools/tools.h>

#include <stdio.h>
#include <string.h>

enum { KEY_BYTES = 32, KEY_LINE_MAX = 64, KEY_FILE_MAX = 4096 };

static const struct flag flags[] = {
    { "add", NULL, "add a new key to FILE; nodes accept the old key too, until you remove it",
      flag_true, .at = 0 },
    { .name = NULL },
};

static const struct usage usage = {
    .arguments = "[FILE]",
    .summary = "generates the key that nodes use to authenticate each other\n\n"
               "All nodes get a copy of the file.  Anyone who has it can read and "
               "change all data.\nWithout FILE the key is printed.",
    .flags = flags,
    .arguments_max = 1,
};

static void make_key(char out[KEY_LINE_MAX])
{
    unsigned char key[KEY_BYTES];
    random_bytes(key, sizeof key);
    size_t size = (size_t)snprintf(out, KEY_LINE_MAX, CLUSTER_KEY_PREFIX);
    size += base64_encode(BASE64_URL, slice_of(key, sizeof key), out + size);
    memcpy(out + size, "\n", 2);
}

static int write_new(const char *path, const char *key)
{
    struct error_text why;
    if (!file_write_whole(path, key, strlen(key), 0600, false, &why))
        return usage_error("%s; to change the key of a running cluster: holdfast keygen --add %s",
                           why.text, SHELL_PATH(path));
    printf("%s: a new key.  Copy it to each machine of the cluster, and start the nodes with\n"
           "  holdfast server --cluster-key-file=%s ...\n",
           path, SHELL_WORD(path));
    return COMMAND_OK;
}

static int add_to(const char *path, const char *key)
{
    char old[KEY_FILE_MAX + 1], both[2 * KEY_FILE_MAX];
    struct error_text why;
    size_t size;
    if (!secret_file_read(path, KEY_FILE_MAX, old, &size, &why))
        return usage_error("%s", why.text);
    size_t number = 0;
    const char *first = secret_file_next(&(char *){ old }, &number);
    if (first == NULL || !slice_has_prefix(slice_text(first), slice_text(CLUSTER_KEY_PREFIX)))
        return usage_error("%s:%zu holds no cluster key; create one with: holdfast keygen NEWFILE",
                           path, first != NULL ? number : 1);
    int length = snprintf(both, sizeof both, "%s%s\n", key, first);
    if (!file_write_whole(path, both, (size_t)length, 0600, true, &why))
        return usage_error("%s", why.text);
    printf("%s: a new key, followed by the old one, which is still accepted.  Copy the file to "
           "each machine;\n20 seconds after all nodes have read it, remove the second line "
           "everywhere:\n"
           "  sed -i 2d %s\n",
           path, SHELL_PATH(path));
    return COMMAND_OK;
}

int keygen_command(int argc, char **argv)
{
    bool add = false;
    char key[KEY_LINE_MAX];
    int status = command_read(&usage, &argc, argv, &add);
    if (status != COMMAND_CONTINUE)
        return status;
    if (add && argc == 0)
        return usage_error("--add needs the file that holds the old key, as in: "
                           "holdfast keygen --add cluster.key");
    struct error_text why;
    if (argc > 0 && !path_check_argument(argv[0], &why))
        return usage_error("%s", why.text);
    make_key(key);
    secret_output(stdout);
    if (argc == 0)
        return fputs(key, stdout) < 0 ? COMMAND_FAILED : COMMAND_OK;
    return add ? add_to(argv[0], key) : write_new(argv[0], key);
}
