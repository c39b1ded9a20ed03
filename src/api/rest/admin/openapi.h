/* openapi.h - the handler of GET /openapi.json, which describes the REST API. */
#ifndef API_REST_ADMIN_OPENAPI_H
#define API_REST_ADMIN_OPENAPI_H

struct call;

void openapi_get(struct call *call);

#endif
