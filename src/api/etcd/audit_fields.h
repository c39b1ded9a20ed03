/* audit_fields.h - the fields of etcd's requests that the audit log shows. */
#ifndef API_ETCD_AUDIT_FIELDS_H
#define API_ETCD_AUDIT_FIELDS_H

#include "../security/audit_line.h"
#include "message.h"

/* Adds the keys, leases, users, roles and members that the request names. */
void audit_fields(struct audit_line *line, const char *method, const ProtobufCMessage *request);

#endif
