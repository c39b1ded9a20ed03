/* call_accounting.h - enters calls into the counters and into their clients' accounts
 * (client_accounts.h), and logs those that were slow or were refused by a limit.  Call the
 * functions for a call on its own thread. */
#ifndef API_MONITORING_CALL_ACCOUNTING_H
#define API_MONITORING_CALL_ACCOUNTING_H

#include <api/call.h>
#include <api/http_worker.h>
#include <base/overload.h>

void accounting_start(struct api *api);
/* Opens an account for the address of a new connection, which may never send a request. */
void accounting_connection(struct api *api, uint64_t key, const char *address);
/* Counts a refusal for the client whose connection `limit` has closed. */
void accounting_eviction(struct api *api, uint64_t key, const struct limit_name *limit);
/* Notes what the node has done for call->op, which has just returned. */
void accounting_op(struct call *call);
/* Counts the request, whose response of `size` bytes begins at `now_us`. */
void accounting_response(struct call *call, int status, uint64_t size, uint64_t now_us);
/* Counts a further message from the client of a stream. */
void accounting_message(struct call *call);
/* Counts the failure, if any, that has ended a stream or one of its watches. */
void accounting_end(struct call *call);
/* Counts bytes of a stream whose response has begun. */
void accounting_sent(struct call *call, uint64_t bytes);

/* Returns the metrics label for the response counters worker->counts[row].  Each REST route has its
 * own row and label.  Two extra rows count requests to etcd's API ("etcd") and requests that match
 * no route ("none"). */
const char *accounting_row_name(const struct api *api, size_t row);
/* The HTTP statuses that the metrics count separately.  The last slot counts all other statuses. */
extern const int accounting_statuses[STATUS_SLOTS];

struct client_holdings {
    uint64_t watches, connections; /* `watches` includes waits for a lock or a condition. */
};
struct client_holdings accounting_held_by(struct api *api, uint64_t key);
struct client_holdings accounting_held_by_all(struct api *api);

#endif
