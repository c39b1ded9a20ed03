/* trace_spans.h - the part of a trace that this node contributes: one span for each request, and
 * for a write one for each stage that took time. */
#ifndef API_MONITORING_TRACE_SPANS_H
#define API_MONITORING_TRACE_SPANS_H

#include "../call.h"

/* Only with a tracer in the configuration. */
void spans_begin(struct call *call);
void spans_end(const struct call *call, int status, uint64_t took_us);

#endif
