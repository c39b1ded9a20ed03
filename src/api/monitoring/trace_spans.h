/* trace_spans.h - records a span for each request, for distributed tracing. */
#ifndef API_MONITORING_TRACE_SPANS_H
#define API_MONITORING_TRACE_SPANS_H

#include <stdint.h>

struct call;

/* Call spans_begin when a request arrives, and spans_end when it is answered.  Both require that
 * the node has a tracer (config.tracer). */
void spans_begin(struct call *call);
void spans_end(const struct call *call, int status, uint64_t took_us);

#endif
