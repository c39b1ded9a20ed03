/* import_step.h - the handler of POST /import, through which `holdfast etcd-import` writes the
 * data that it copies from etcd. */
#ifndef API_REST_ADMIN_IMPORT_STEP_H
#define API_REST_ADMIN_IMPORT_STEP_H

struct call;

void import_post(struct call *call);

#endif
