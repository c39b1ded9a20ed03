/* pem.c - checks the framing of a PEM file, and selects its blocks of one kind. */
#include <base/encoding/pem.h>

#include <base/encoding/base64.h>
#include <base/encoding/text.h>
#include <base/os/text_file.h>
#include <base/slice.h>

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define DASHES "-----"
#define BEGIN DASHES "BEGIN "
#define END DASHES "END "
enum { LABEL_MAX = 64 };

static const struct {
    const char *noun, *label;
} kinds[] = {
    [PEM_CERTIFICATES] = { "certificate", "CERTIFICATE" },
    [PEM_KEY] = { "private key", "PRIVATE KEY" },
    [PEM_REVOCATION_LISTS] = { "revocation list", "X509 CRL" },
    [PEM_REVOCATION_LISTS_IF_ANY] = { "revocation list", "X509 CRL" },
};

struct selection {
    const char *path;
    enum pem_kind kind;
    char *out;
    size_t line, lines_written;
    size_t begin_line; /* Where the current block began, or 0 between blocks. */
    char label[LABEL_MAX];
    bool is_selected;
    size_t digits; /* Of the current block's base64, which begins with `head`. */
    char head[8];
};

static bool ends_with(const char *text, const char *end)
{
    size_t size = strlen(text), end_size = strlen(end);
    return size >= end_size && strcmp(text + size - end_size, end) == 0;
}

/* Returns true if `line` is exactly `start`, a label and five dashes. */
static bool read_label(const char *line, const char *start, char label[LABEL_MAX])
{
    if (strncmp(line, start, strlen(start)) != 0)
        return false;
    line += strlen(start);
    const char *end = strstr(line, DASHES);
    if (end == NULL || end - line >= LABEL_MAX || strcmp(end, DASHES) != 0)
        return false;
    snprintf(label, LABEL_MAX, "%.*s", (int)(end - line), line);
    return true;
}

static bool refuse_incomplete(const struct selection *s, struct error_text *why)
{
    return reject(why, "%.300s:%zu: the block that begins here has no line " END "%s" DASHES,
                  s->path, s->begin_line, s->label);
}

static bool begin_block(struct selection *s, struct error_text *why)
{
    if (s->kind == PEM_CERTIFICATES && strcmp(s->label, "PKCS7") == 0)
        return reject(why,
                      "%.200s:%zu: this is PKCS #7; convert it: openssl pkcs7 -print_certs -in %s "
                      "-out converted.crt",
                      s->path, s->line, SHELL_PATH(s->path));
    s->begin_line = s->line;
    s->digits = 0;
    /* The label may have a prefix, as in TRUSTED CERTIFICATE and EC PRIVATE KEY. */
    s->is_selected = ends_with(s->label, kinds[s->kind].label);
    for (; s->is_selected && s->lines_written + 1 < s->line; s->lines_written++)
        *s->out++ = '\n';
    return true;
}

static void count_digits(struct selection *s, const char *line)
{
    for (; *line != '\0'; line++) {
        bool is_digit = isalnum((unsigned char)*line) || *line == '+' || *line == '/';
        if (is_digit && s->digits < sizeof s->head)
            s->head[s->digits] = *line;
        s->digits += is_digit;
    }
}

/* Returns true if the block is shorter than its DER sequence says, as after a lost line.  libcurl
 * would not say which block it cannot read. */
static bool has_lost_bytes(const struct selection *s)
{
    enum { SEQUENCE = 0x30, LONG_FORM = 0x80 };
    unsigned char head[BASE64_DECODED_MAX(sizeof s->head)];
    size_t size;
    if (s->digits < sizeof s->head ||
        !base64_decode(BASE64_STANDARD, slice_of(s->head, sizeof s->head), head, &size) ||
        head[0] != SEQUENCE)
        return false;
    size_t length = head[1] < LONG_FORM ? head[1] : 0, at = 2;
    for (; at < size && at - 2 + LONG_FORM < head[1]; at++)
        length = length << 8 | head[at];
    return s->digits * 3 / 4 < at + length;
}

static bool take_line(struct selection *s, const char *line, struct error_text *why)
{
    char label[LABEL_MAX];
    bool has_boundary = strstr(line, DASHES "BEGIN") != NULL || strstr(line, DASHES "END") != NULL;
    if (line[0] == '\0' || (s->begin_line == 0 && (!has_boundary || line[0] == '#')))
        return true;
    if (s->begin_line == 0 && read_label(line, BEGIN, s->label)) {
        if (!begin_block(s, why))
            return false;
    } else if (read_label(line, END, label)) {
        if (s->begin_line == 0)
            return reject(why,
                          "%.300s:%zu: the block that ends here has no line " BEGIN "%s" DASHES,
                          s->path, s->line, label);
        if (strcmp(label, s->label) != 0)
            return refuse_incomplete(s, why);
        if (s->is_selected && has_lost_bytes(s))
            return reject(why, "%.300s:%zu: this %s is damaged; get the file again", s->path,
                          s->begin_line, kinds[s->kind].noun);
        s->begin_line = 0;
    } else if (read_label(line, BEGIN, label)) {
        return refuse_incomplete(s, why);
    } else if (has_boundary) {
        return reject(why, "%.300s:%zu: BEGIN and END must each be alone on a line, not indented",
                      s->path, s->line);
    } else if (s->kind == PEM_CERTIFICATES || s->kind == PEM_KEY) {
        /* Not for revocation lists: those before a damaged one must still reach their parser. */
        count_digits(s, line);
    }
    if (!s->is_selected)
        return true;
    if (s->kind == PEM_KEY && (strcmp(line, BEGIN "ENCRYPTED PRIVATE KEY" DASHES) == 0 ||
                               strcmp(line, "Proc-Type: 4,ENCRYPTED") == 0))
        return reject(why,
                      "%.200s:%zu: this key needs a passphrase; to remove it: openssl pkey -in %s "
                      "-out plain.key",
                      s->path, s->begin_line, SHELL_PATH(s->path));
    size_t size = strlen(line);
    memmove(s->out, line, size);
    s->out += size;
    *s->out++ = '\n';
    s->lines_written++;
    return true;
}

bool pem_suggest_conversions(const char *path, enum pem_kind kind, struct error_text *why)
{
    const char *word = SHELL_PATH(path);
    if (kind == PEM_KEY)
        error_text_append(why, "; from DER or PKCS #12: openssl pkey -in %s -out plain.key", word);
    if (kind == PEM_CERTIFICATES)
        error_text_append(why,
                          "; from DER: openssl x509 -in %s -out converted.crt; from PKCS #12: "
                          "openssl pkcs12 -nokeys -in %s -out converted.crt; from PKCS #7: openssl "
                          "pkcs7 -inform DER -print_certs -in %s -out converted.crt",
                          word, word, word);
    return false;
}

static bool select_blocks(struct selection *s, char *text, size_t size, struct error_text *why)
{
    if (!text_file_clean(s->path, text, &size, why))
        return pem_suggest_conversions(s->path, s->kind, why);
    for (char *line = text; line < text + size;) {
        char *end = line + strcspn(line, "\n");
        *end = '\0';
        s->line++;
        if (!take_line(s, line, why))
            return false;
        line = end + 1;
    }
    if (s->begin_line != 0)
        return refuse_incomplete(s, why);
    if (s->out == text)
        return s->kind == PEM_REVOCATION_LISTS_IF_ANY ||
               reject(why, "%.300s holds no %s; it should have the line " BEGIN "%s" DASHES,
                      s->path, kinds[s->kind].noun, kinds[s->kind].label);
    s->out--; /* The file may have had no last line end, and the NUL needs its place. */
    return true;
}

bool pem_select(const char *path, enum pem_kind kind, char *text, size_t *size,
                struct error_text *why)
{
    struct selection selection = { .path = path, .kind = kind, .out = text };
    bool ok = select_blocks(&selection, text, *size, why);
    size_t kept = ok ? (size_t)(selection.out - text) : 0;
    for (volatile char *rest = text + kept; rest <= text + *size; rest++)
        *rest = '\0';
    *size = kept;
    return ok;
}

static char *read_stream(FILE *file, const char *path, size_t *size, struct error_text *why)
{
    struct stat status;
    bool is_regular = fstat(fileno(file), &status) == 0 && S_ISREG(status.st_mode);
    size_t max = is_regular ? (size_t)status.st_size : PEM_PIPE_MAX;
    if (max > PEM_FILE_MAX) {
        error_text_set(why, "%.300s has more than %d bytes", path, PEM_FILE_MAX);
        return NULL;
    }
    char *bytes = malloc(max + 1);
    *size = bytes != NULL ? fread(bytes, 1, max + 1, file) : 0;
    if (bytes == NULL || ferror(file))
        error_text_set(why, "cannot read %.300s: %s", path, strerror(errno));
    else if (*size > max && is_regular)
        error_text_set(why, "%.300s is still being written", path);
    else if (*size > max)
        error_text_set(why, "%.300s has more than %zu bytes", path, max);
    else
        return bytes;
    free(bytes);
    return NULL;
}

char *pem_read_bytes(const char *path, size_t *size, struct error_text *why)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        error_text_set(why, "cannot read %.300s: %s", path, strerror(errno));
        return NULL;
    }
    /* A buffer of stdio would keep a copy of a key. */
    (void)setvbuf(file, NULL, _IONBF, 0);
    char *bytes = read_stream(file, path, size, why);
    fclose(file);
    return bytes;
}

char *pem_read(const char *path, enum pem_kind kind, size_t *size, struct error_text *why)
{
    char *text = pem_read_bytes(path, size, why);
    if (text == NULL || pem_select(path, kind, text, size, why))
        return text;
    free(text);
    return NULL;
}
