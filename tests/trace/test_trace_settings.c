/* test_trace_settings.c - OpenTelemetry's standard variables, and the flags that win over them. */
#include "tests/support/test.h"

#include <base/encoding/text.h>
#include <trace/trace_settings.h>

#include <stdlib.h>
#include <string.h>

#define OTLP "OTEL_EXPORTER_OTLP_"
#define ENDPOINT OTLP "ENDPOINT=http://a"
#define URL "http://a/v1/traces"

/* Reads the settings in an environment that has only the given variables. */
#define LOAD(url, rate, ...) load(url, rate, (const char *[]){ __VA_ARGS__, NULL })
#define LOAD_WITH(...) LOAD("", TRACE_RATE_UNSET, ENDPOINT, __VA_ARGS__)

static struct trace_settings *load(const char *url, uint64_t rate, const char *const *variables)
{
    static struct trace_settings *previous;
    trace_settings_free(previous);
    ck_assert_int_eq(clearenv(), 0);
    for (; *variables != NULL; variables++) {
        char name[64];
        size_t size = strcspn(*variables, "=");
        text_copy(name, sizeof name, slice_of(*variables, size));
        ck_assert_int_eq(setenv(name, *variables + size + 1, 1), 0);
    }
    previous = trace_settings_new(url, rate);
    return previous;
}

static const struct {
    const char *variable, *url;
} endpoints[] = {
    { OTLP "ENDPOINT=https://b:1/base/", "https://b:1/base/v1/traces" },
    { OTLP "ENDPOINT=http://b?key=1", "http://b/v1/traces?key=1" },
    { OTLP "TRACES_ENDPOINT=http://b", "http://b" },
    { OTLP "TRACES_ENDPOINT=", URL },
    { OTLP "PROTOCOL=http/protobuf", URL },
    { OTLP "COMPRESSION=gzip", URL },
    { "OTEL_SDK_DISABLED=1", URL },
    { "OTEL_TRACES_EXPORTER=console, OTLP", URL },
    { "OTEL_TRACES_EXPORTER=otpl", URL },
    { OTLP "ENDPOINT=", NULL },
    { OTLP "ENDPOINT=b:4317", NULL },
    { OTLP "PROTOCOL=grpc", NULL },
    { OTLP "TRACES_PROTOCOL=GRPC", NULL },
    { "OTEL_SDK_DISABLED=True", NULL },
    { "OTEL_TRACES_EXPORTER=none", NULL },
    { "OTEL_TRACES_EXPORTER=zipkin", NULL },
};

LOOP_TEST(the_variables_name_the_collector_unless_the_flag_does, 0,
          sizeof endpoints / sizeof endpoints[0])
{
    const struct trace_settings *settings = LOAD_WITH(endpoints[_i].variable);
    ck_assert_pstr_eq(settings != NULL ? settings->url : NULL, endpoints[_i].url);
    settings = LOAD("http://flag", TRACE_RATE_UNSET, ENDPOINT, endpoints[_i].variable);
    ck_assert_str_eq(settings->url, "http://flag");
}

TEST(credentials_go_only_to_the_collector_that_they_are_for)
{
    const struct trace_settings *settings =
        LOAD("http://flag", 0, ENDPOINT, OTLP "HEADERS=a=1", OTLP "CLIENT_KEY=key");
    ck_assert(settings->headers.n == 0 && settings->key_file == NULL);
    ck_assert_uint_eq(LOAD(URL, 0, ENDPOINT, OTLP "HEADERS=a=1")->headers.n, 1);
    ck_assert_uint_eq(LOAD("http://flag", 0, OTLP "HEADERS=a=1")->headers.n, 1);
}

static const char *const bad_headers[] = {
    OTLP "HEADERS=a=1,b",     OTLP "HEADERS=a=1,=2",    OTLP "HEADERS=a=1,b=%z",
    OTLP "HEADERS=a=1,b=%00", OTLP "HEADERS=a=1,b:c=2", OTLP "HEADERS=a=1%0D%0Ab: 2",
};

LOOP_TEST(a_list_with_a_bad_entry_is_ignored_whole, 0, sizeof bad_headers / sizeof bad_headers[0])
{
    ck_assert_uint_eq(LOAD_WITH(bad_headers[_i])->headers.n, 0);
}

TEST(lists_and_timeouts_have_limits)
{
    char list[512] = OTLP "HEADERS=";
    for (int i = 0; i < TRACE_PAIRS_MAX; i++)
        text_append(list, sizeof list, ",", "a=1");
    ck_assert_uint_eq(LOAD_WITH(list)->headers.n, TRACE_PAIRS_MAX);
    text_append(list, sizeof list, ",", "a=1");
    ck_assert_uint_eq(LOAD_WITH(list)->headers.n, 0);
    ck_assert_uint_eq(LOAD_WITH(OTLP "TIMEOUT=5", OTLP "TRACES_TIMEOUT=0")->timeout_ms, 0);
    ck_assert_uint_eq(LOAD_WITH(OTLP "TIMEOUT=2147483647")->timeout_ms, INT32_MAX);
    ck_assert_uint_eq(LOAD_WITH(OTLP "TIMEOUT=2147483648")->timeout_ms, 30000);
    ck_assert_uint_eq(LOAD_WITH(OTLP "TIMEOUT=10s")->timeout_ms, 30000);
}

#define SAMPLER(name, argument) "OTEL_TRACES_SAMPLER=" name, "OTEL_TRACES_SAMPLER_ARG=" argument

static const struct {
    const char *sampler, *argument;
    uint32_t per_million;
    bool overrules_caller;
} samplers[] = {
    { SAMPLER("", "0.5"), 0, false },
    { SAMPLER("jaeger_remote", "endpoint=x"), 0, false },
    { SAMPLER("always_off", ""), 0, true },
    { SAMPLER("ALWAYS_ON", "0.5"), TRACE_RATE_ALL, true },
    { SAMPLER("parentbased_always_on", ""), TRACE_RATE_ALL, false },
    { SAMPLER("parentbased_traceidratio", "0.25"), 250000, false },
    { SAMPLER("traceidratio", "1e-3"), 1000, true },
    { SAMPLER("traceidratio", "nan"), TRACE_RATE_ALL, true },
    { SAMPLER("traceidratio", "1.1"), TRACE_RATE_ALL, true },
};

LOOP_TEST(the_variables_choose_the_sample_unless_the_flag_does, 0,
          sizeof samplers / sizeof samplers[0])
{
    const struct trace_settings *settings = LOAD_WITH(samplers[_i].sampler, samplers[_i].argument);
    ck_assert_uint_eq(settings->per_million, samplers[_i].per_million);
    ck_assert(settings->overrules_caller == samplers[_i].overrules_caller);
    settings = LOAD("", 0, ENDPOINT, samplers[_i].sampler, samplers[_i].argument);
    ck_assert(settings->per_million == 0 && !settings->overrules_caller);
}
