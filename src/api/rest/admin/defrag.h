/* defrag.h - the handler of POST /defrag, which shrinks this node's files. */
#ifndef API_REST_ADMIN_DEFRAG_H
#define API_REST_ADMIN_DEFRAG_H

struct call;

void defrag_post(struct call *call);

#endif
