/* trace.h - distributed tracing: W3C trace contexts, and spans exported to a collector by OTLP.
 *
 * A tracer sends spans from a thread of its own, in batches, as OTLP/HTTP JSON.  Adding a span
 * never waits: when the collector is slow or gone, spans are dropped and counted. */
#ifndef HOLDFAST_TRACE_H
#define HOLDFAST_TRACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A request's position in its trace.  All zeros: not traced. */
struct trace_context {
    unsigned char trace[16];
    unsigned char span[8]; /* the current span, the parent of what follows */
    bool sampled;
};

enum { TRACE_PARENT_SIZE = 55 }; /* of the header's value, without NUL */

/* Reads a `traceparent` header.  False: it is malformed, and to be ignored. */
bool trace_parse(const char *header, struct trace_context *out);
void trace_format(const struct trace_context *context, char out[TRACE_PARENT_SIZE + 1]);
/* Begins a new span in the same trace; `parent` gets the one before. */
void trace_start_child(struct trace_context *context, unsigned char parent[8]);
static inline bool trace_exists(const struct trace_context *context)
{
    static const unsigned char none[16];
    return __builtin_memcmp(context->trace, none, sizeof none) != 0;
}

struct trace_span {
    struct trace_context context;
    unsigned char parent[8];     /* zeros: it begins the trace */
    const char *name;            /* static */
    bool server;                 /* the span covers a whole request, not a stage */
    int status;                  /* HTTP's; 0: none */
    uint64_t began_us, ended_us; /* how long ago, when it is added; exported as wall-clock times */
};

struct tracer;

/* `url` takes POSTed spans, as in http://localhost:4318/v1/traces; `node` is this node's name.
 * `per_million` of the requests without a context of their own begin a trace.  NULL: the thread
 * could not be created. */
struct tracer *tracer_new(const char *url, const char *node, uint32_t per_million);
void tracer_free(
    struct tracer *tracer); /* sends what is left, for at most a second; NULL is fine */

/* The context of a new server span: in the caller's trace, or in a new one if this request is
 * sampled; else zeros.  `parent` gets the caller's span.  Any thread, as the next. */
void tracer_begin(struct tracer *tracer, const char *header, struct trace_context *out,
                  unsigned char parent[8]);
void tracer_add(struct tracer *tracer, struct trace_span span);
/* Adds a child of the context's span; both times are in microseconds before now. */
void tracer_add_child(struct tracer *tracer, const struct trace_context *of, const char *name,
                      uint64_t began_us, uint64_t ended_us);

struct tracer_stats {
    uint64_t spans, dropped;
};
void tracer_stats(struct tracer *tracer, struct tracer_stats *out);

#endif
