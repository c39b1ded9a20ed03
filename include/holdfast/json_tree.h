/* json_tree.h - reads the members of what cJSON has parsed.  `object` may be NULL, or no object.
 * libholdfast uses this too, so all is inline. */
#ifndef HOLDFAST_JSON_TREE_H
#define HOLDFAST_JSON_TREE_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

static inline cJSON *tree_get(const cJSON *object, const char *name)
{
    return cJSON_GetObjectItemCaseSensitive(object, name);
}

/* NULL unless it is a string. */
static inline char *tree_text(const cJSON *object, const char *name)
{
    return cJSON_GetStringValue(tree_get(object, name));
}

/* Adds the member, or replaces it. */
static inline void tree_set_text(cJSON *object, const char *name, const char *text)
{
    cJSON_DeleteItemFromObjectCaseSensitive(object, name);
    cJSON_AddStringToObject(object, name, text);
}

static inline bool tree_is_true(const cJSON *object, const char *name)
{
    return cJSON_IsTrue(tree_get(object, name));
}

/* `fallback` unless it is a number from 0 to 10^18. */
static inline uint64_t tree_number(const cJSON *object, const char *name, uint64_t fallback)
{
    double number = cJSON_GetNumberValue(tree_get(object, name));
    return number >= 0 && number < 1e18 ? (uint64_t)number : fallback;
}

#endif
