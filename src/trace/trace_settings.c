/* trace_settings.c - reads the variables of OpenTelemetry's "Environment Variable Specification"
 * and "OTLP Exporter".
 *
 * Operators inject these variables into every container, with other programs in mind.  So, as the
 * specification demands, no value stops the node: a bad one is ignored whole, with a warning.  The
 * warning never repeats the value, which may be a secret. */
#include <trace/trace_settings.h>

#include <base/blob.h>
#include <base/encoding/percent.h>
#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Longer than the 10 seconds of the specification, because the name lookup may have to wait for
 * dead name servers before it reaches a working one. */
enum { DEFAULT_TIMEOUT_MS = 30 * 1000 };

struct variable {
    char name[64];
    const char *value; /* NULL if the variable is unset or empty. */
};

static struct variable variable_of(const char *prefix, const char *name)
{
    struct variable variable;
    snprintf(variable.name, sizeof variable.name, "%s%s", prefix, name);
    const char *value = getenv(variable.name);
    variable.value = value != NULL && value[0] != '\0' ? value : NULL;
    return variable;
}

/* The exporter's variable for traces replaces the one for all signals. */
static struct variable exporter_variable(const char *name)
{
    struct variable specific = variable_of("OTEL_EXPORTER_OTLP_TRACES_", name);
    return specific.value != NULL ? specific : variable_of("OTEL_EXPORTER_OTLP_", name);
}

static bool is_word(const char *value, const char *word)
{
    return value != NULL && strcasecmp(value, word) == 0;
}

static void warn_ignored(const struct variable *variable, const char *why)
{
    log_warn("ignoring a variable of opentelemetry", "variable=%s why=\"%s\"", variable->name, why);
}

/* ---- lists */

static char *trim(char *text)
{
    size_t size = strlen(text);
    while (size > 0 && isspace((unsigned char)text[size - 1]))
        text[--size] = '\0';
    return text + strspn(text, " \t\r\n");
}

/* Decodes in place.  A control character could end a header, and begin another. */
static bool decode(char *text)
{
    size_t size;
    if (!percent_decode(slice_text(text), false, (unsigned char *)text, &size))
        return false;
    text[size] = '\0';
    for (size_t i = 0; i < size; i++)
        if (iscntrl((unsigned char)text[i]))
            return false;
    return true;
}

/* A token of RFC 9110, which W3C Baggage demands of a name. */
static bool is_token(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("!#$%&'*+-.^_`|~", *c) == NULL)
            return false;
    return name[0] != '\0';
}

static const char *read_pairs(const char *text, bool needs_tokens, struct trace_pairs *out)
{
    static_assert(TRACE_PAIRS_MAX == 64, "a message names the limit");
    out->text = memory_strdup(text);
    for (char *rest = out->text; rest != NULL;) {
        char *value = trim(strsep(&rest, ","));
        if (value[0] == '\0')
            continue;
        char *name = trim(strsep(&value, "="));
        value = value != NULL ? trim(value) : NULL;
        bool is_valid = value != NULL && name[0] != '\0' && decode(name) && decode(value) &&
                        (!needs_tokens || is_token(name));
        if (!is_valid || out->n == TRACE_PAIRS_MAX) {
            out->n = 0;
            return is_valid ? "it has more than 64 entries"
                            : "write NAME=VALUE,NAME=VALUE, with percent-encoded values and no "
                              "control characters";
        }
        out->at[out->n++] = (struct trace_pair){ name, value };
    }
    return NULL;
}

static bool list_has(const char *list, const char *word)
{
    char *copy = memory_strdup(list);
    bool has = false;
    for (char *rest = copy; rest != NULL && !has;)
        has = is_word(trim(strsep(&rest, ",")), word);
    free(copy);
    return has;
}

/* ---- Each reader stores a value, and returns NULL, or why the value is ignored. */

static const char *read_text(const char *text, void *at)
{
    *(const char **)at = text;
    return NULL;
}

static const char *read_headers(const char *text, void *at)
{
    return read_pairs(text, true, at);
}

static const char *read_attributes(const char *text, void *at)
{
    return read_pairs(text, false, at);
}

static const char *read_timeout(const char *text, void *at)
{
    uint64_t ms;
    if (!slice_number(slice_text(text), &ms) || ms > INT32_MAX)
        return "write a number of milliseconds, at most 2147483647";
    *(uint64_t *)at = ms;
    return NULL;
}

/* OTLP lets a client choose between JSON and protobuf, and whether to compress. */
static const char *read_protocol(const char *text, void *at)
{
    (void)at;
    return is_word(text, "http/json") ? NULL : "the node sends http/json";
}

static const char *read_compression(const char *text, void *at)
{
    (void)at;
    return is_word(text, "none") ? NULL : "the node does not compress spans";
}

static const char *read_sampler(const char *text, void *at)
{
    static const char parent_based[] = "parentbased_";
    struct trace_settings *settings = at;
    bool follows_caller = strncasecmp(text, parent_based, strlen(parent_based)) == 0;
    const char *kind = follows_caller ? text + strlen(parent_based) : text;
    bool is_ratio = is_word(kind, "traceidratio");
    if (!is_ratio && !is_word(kind, "always_on") && !is_word(kind, "always_off"))
        return "write always_on, always_off or traceidratio, with or without parentbased_ in front";
    settings->overrules_caller = !follows_caller;
    settings->per_million = is_word(kind, "always_off") ? 0 : TRACE_RATE_ALL;

    struct variable argument = variable_of("OTEL_", "TRACES_SAMPLER_ARG");
    if (!is_ratio || argument.value == NULL)
        return NULL;
    char *end;
    double ratio = strtod(argument.value, &end);
    if (*end == '\0' && ratio >= 0 && ratio <= 1)
        settings->per_million = (uint32_t)(ratio * (double)TRACE_RATE_ALL + 0.5);
    else
        warn_ignored(&argument, "write a number from 0 to 1");
    return NULL;
}

/* What a variable describes, and so which flag replaces it. */
enum subject { COLLECTOR, SERVICE, SAMPLING };

#define AT(field) offsetof(struct trace_settings, field)

static const struct row {
    enum subject subject;
    const char *name; /* Without OTEL_, or for the collector without OTEL_EXPORTER_OTLP_. */
    const char *(*read)(const char *text, void *at);
    size_t at;
} rows[] = {
    { COLLECTOR, "HEADERS", read_headers, AT(headers) },
    { COLLECTOR, "TIMEOUT", read_timeout, AT(timeout_ms) },
    { COLLECTOR, "CERTIFICATE", read_text, AT(ca_file) },
    { COLLECTOR, "CLIENT_CERTIFICATE", read_text, AT(cert_file) },
    { COLLECTOR, "CLIENT_KEY", read_text, AT(key_file) },
    { COLLECTOR, "PROTOCOL", read_protocol, 0 },
    { COLLECTOR, "COMPRESSION", read_compression, 0 },
    { SERVICE, "SERVICE_NAME", read_text, AT(service_name) },
    { SERVICE, "RESOURCE_ATTRIBUTES", read_attributes, AT(resource) },
    { SAMPLING, "TRACES_SAMPLER", read_sampler, 0 },
};

/* ---- the collector */

/* Returns the URL that the environment names, or NULL.  The caller frees it. */
static char *url_of_environment(void)
{
    const char *whole = variable_of("OTEL_EXPORTER_OTLP_TRACES_", "ENDPOINT").value;
    const char *base = variable_of("OTEL_EXPORTER_OTLP_", "ENDPOINT").value;
    char *url;
    if (whole != NULL)
        return memory_strdup(whole);
    if (base == NULL)
        return NULL;
    int size = (int)strcspn(base, "?#");
    /* NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): strcspn stays within the text. */
    const char *slash = size > 0 && base[size - 1] == '/' ? "" : "/";
    require_memory(asprintf(&url, "%.*s%sv1/traces%s", size, base, slash, base + size) >= 0);
    return url;
}

bool trace_environment_has_collector(void)
{
    return exporter_variable("ENDPOINT").value != NULL;
}

/* OpenTelemetry's specification says to ignore a value that it does not know. */
static bool names_other_exporter(const char *list)
{
    return list_has(list, "none") || list_has(list, "zipkin") || list_has(list, "console") ||
           list_has(list, "logging") || list_has(list, "otlp/stdout");
}

/* Returns true if the environment names a collector that the node can use.  Logs why it cannot. */
static bool may_use_endpoint(void)
{
    struct variable disabled = variable_of("OTEL_", "SDK_DISABLED");
    struct variable exporter = variable_of("OTEL_", "TRACES_EXPORTER");
    struct variable protocol = exporter_variable("PROTOCOL");
    struct variable endpoint = exporter_variable("ENDPOINT");
    if (endpoint.value == NULL)
        return false;
    bool is_disabled = is_word(disabled.value, "true");
    bool lacks_otlp = exporter.value != NULL && !list_has(exporter.value, "otlp");
    if (is_disabled || (lacks_otlp && names_other_exporter(exporter.value))) {
        log_info("not sending traces", "variable=%s why=\"it turns OTLP off\"",
                 is_disabled ? disabled.name : exporter.name);
        return false;
    }
    if (lacks_otlp)
        warn_ignored(&exporter, "write otlp or none");
    if (disabled.value != NULL && !is_word(disabled.value, "false"))
        warn_ignored(&disabled, "write true or false");
    bool is_grpc = is_word(protocol.value, "grpc");
    if (!is_grpc && (strncasecmp(endpoint.value, "http://", strlen("http://")) == 0 ||
                     strncasecmp(endpoint.value, "https://", strlen("https://")) == 0))
        return true;
    log_warn("not sending traces",
             "variable=%s why=\"the node needs the collector's port for HTTP, such as "
             "--trace-collector=http://localhost:4318/v1/traces\"",
             is_grpc ? protocol.name : endpoint.name);
    return false;
}

struct trace_settings *trace_settings_new(const char *url, uint64_t per_million)
{
    bool has_flag = url[0] != '\0';
    if (!has_flag && !may_use_endpoint())
        return NULL;
    struct trace_settings *settings = memory_new(sizeof *settings);
    char *named = url_of_environment();
    /* The credentials of the environment's collector must not go to another one. */
    bool is_other_collector = has_flag && named != NULL && strcmp(named, url) != 0;
    settings->url = memory_strdup(has_flag || named == NULL ? url : named);
    free(named);
    settings->timeout_ms = DEFAULT_TIMEOUT_MS;
    settings->per_million = per_million != TRACE_RATE_UNSET ? (uint32_t)per_million : 0;

    for (const struct row *row = rows; row != rows + sizeof rows / sizeof rows[0]; row++) {
        struct variable variable = row->subject == COLLECTOR ? exporter_variable(row->name)
                                                             : variable_of("OTEL_", row->name);
        const char *why;
        if (variable.value == NULL)
            continue;
        if (row->subject == COLLECTOR && is_other_collector)
            why = "it is for the environment's endpoint, and trace-collector names another";
        else if (row->subject == SAMPLING && per_million != TRACE_RATE_UNSET)
            why = "trace-rate is set";
        else
            why = row->read(variable.value, (char *)settings + row->at);
        if (why != NULL)
            warn_ignored(&variable, why);
    }
    char *shown = trace_public_url(settings->url);
    log_info("sending traces", "url=%s per_million=%u", shown, settings->per_million);
    free(shown);
    return settings;
}

void trace_settings_free(struct trace_settings *settings)
{
    if (settings == NULL)
        return;
    free(settings->url);
    free(settings->headers.text);
    free(settings->resource.text);
    free(settings);
}

char *trace_public_url(const char *url)
{
    const char *scheme_end = strstr(url, "://");
    size_t scheme_size = scheme_end != NULL ? (size_t)(scheme_end - url) + strlen("://") : 0;
    const char *end = url + strcspn(url, "?#"), *at = strrchr(url, '@');
    const char *host = at != NULL ? at + 1 : url + scheme_size;
    /* If an @ follows a ?, either may be part of a secret. */
    size_t size = host < end ? (size_t)(end - host) : 0;
    char *text = memory_new(scheme_size + size + 1);
    memcpy(mempcpy(text, url, scheme_size), host, size);
    return text;
}
