/* audit_line.h - what the audit log says of a request. */
#ifndef API_AUDIT_LINE_H
#define API_AUDIT_LINE_H

struct call;

/* Logs a mutating or refused request, if there is an audit log.  Call it before responding. */
void audit_answer(struct call *call, int status);

#endif
