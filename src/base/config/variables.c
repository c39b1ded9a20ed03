/* variables.c - names the variable of a flag, and finds misspelt variables. */
#include <base/config/variables.h>

#include <base/encoding/text.h>
#include <base/slice.h>

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum {
    LONG_NAME_MIN = 5
}; /* Shorter names are too close to other words, except for a swap of two letters. */

void variables_name_of(const struct flag *flag, char out[VARIABLE_MAX])
{
    snprintf(out, VARIABLE_MAX, VARIABLE_PREFIX "%s", flag->name);
    for (char *c = out; *c != '\0'; c++)
        *c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
}

/* Gives all spellings of a name one form: token-file and Token_Path both become TOKENFILE.  `name`
 * ends at a '='. */
static void letters_of(const char *name, char out[VARIABLE_MAX])
{
    size_t size = 0, ending = strlen("PATH");
    for (; *name != '\0' && *name != '=' && size + 1 < VARIABLE_MAX; name++)
        if (*name != '-' && *name != '_')
            out[size++] = (char)toupper((unsigned char)*name);
    out[size] = '\0';
    if (size >= ending && strcmp(out + size - ending, "PATH") == 0)
        memcpy(out + size - ending, "FILE", sizeof "FILE");
}

static bool is_near(const char *given, const char *known)
{
    size_t size = strlen(known);
    if (strncmp(given, known, size) == 0 && flags_list_has("FILE ENABLED", given + size))
        return true;
    bool has_same_letters =
        strlen(given) == size && strspn(given, known) == size && strspn(known, given) == size;
    return (size >= LONG_NAME_MIN || has_same_letters) &&
           text_distance(slice_text(given), slice_text(known)) == 1;
}

static const struct flag *find_meant(const struct flag *flags, const char *name)
{
    char given[VARIABLE_MAX], known[VARIABLE_MAX];
    const struct flag *near = NULL;
    letters_of(name, given);
    for (const struct flag *flag = flags; flag->name != NULL; flag++) {
        letters_of(flag->name, known);
        if (strcmp(given, known) == 0)
            return flag;
        if (near == NULL && is_near(given, known))
            near = flag;
    }
    return near;
}

bool variables_check_names(const struct flag *flags, struct error_text *why)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        char meant[VARIABLE_MAX];
        bool is_ours = strncasecmp(*entry, VARIABLE_PREFIX, strlen(VARIABLE_PREFIX)) == 0;
        const struct flag *flag =
            is_ours ? find_meant(flags, *entry + strlen(VARIABLE_PREFIX)) : NULL;
        if (flag == NULL)
            continue;
        variables_name_of(flag, meant);
        const char *value = getenv(meant);
        if (strncmp(*entry, meant, strlen(meant)) == 0 && (*entry)[strlen(meant)] == '=')
            continue;
        if (value == NULL || value[0] == '\0')
            return reject(why, "the variable %.*s has no effect: name it %s",
                          (int)strcspn(*entry, "="), *entry, meant);
    }
    return true;
}
