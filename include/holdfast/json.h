/* json.h - writes JSON into a buffer that grows.
 *
 * Commas are inserted automatically; the caller closes what it opens.  Each value is given its
 * member's name, which is ours and needs no escapes, or NULL inside an array. */
#ifndef HOLDFAST_JSON_H
#define HOLDFAST_JSON_H

#include <holdfast/blob.h>

#include <stdio.h>

struct json {
    char *data;
    size_t size, capacity;
    bool comma;       /* write a comma before the next value */
    char small[1024]; /* most documents fit here */
};

/* If a buffer cannot grow, the process calls `report` and exits.  To be called before any thread is
 * started.  The default prints a line of text. */
void json_on_out_of_memory(void (*report)(void));

void json_init(struct json *json);
void json_init_object(struct json *json); /* and opens an object */
void json_fini(struct json *json);
struct slice json_slice(const struct json *json);
/* Writes the buffer and a line feed to `out`, then empties the buffer. */
void json_print_line(struct json *json, FILE *out);
/* Closes the outermost object, prints it as a line, and calls json_fini. */
void json_print_object(struct json *json, FILE *out);

void json_open(struct json *json, const char *name, char bracket); /* '{' or '[' */
void json_close(struct json *json, char bracket);                  /* '}' or ']' */
/* Ends the document with a line feed, for terminals. */
void json_end(struct json *json);

void json_u64(struct json *json, const char *name, uint64_t number);
void json_u64_or_null(struct json *json, const char *name, bool known, uint64_t number);
void json_bool(struct json *json, const char *name, bool value);
void json_null(struct json *json, const char *name);
/* A number as C writes it. */
void json_digits(struct json *json, const char *name, struct slice digits);
/* 64-bit ids as 16 hexadecimal digits: as numbers they would not survive most JSON readers. */
void json_id(struct json *json, const char *name, uint64_t id);
/* Bytes that are not UTF-8 become U+FFFD. */
void json_string(struct json *json, const char *name, struct slice text);
void json_text(struct json *json, const char *name, const char *text);
/* Anything: as `name` if it is UTF-8 without NUL, else in base64 as `name`_b64. */
void json_bytes(struct json *json, const char *name, struct slice bytes);
/* Whether json_bytes writes them without base64. */
bool json_is_text(struct slice bytes);

/* The number of leading ASCII bytes that need no escaping in a JSON string. */
size_t json_plain_prefix(const unsigned char *bytes, size_t size);

#endif
