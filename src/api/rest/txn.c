/* txn.c - POST /txn: comparisons, and operations that depend on them, as one program. */
#include "../handlers.h"
#include "json_reader.h"
#include "txn_parser.h"

#include <holdfast/limits.h>

#include <stdio.h>

void txn_post(struct call *call)
{
    static const char example[] =
        "curl http://localhost:8001/txn -d "
        "'{\"if\":[{\"key\":\"lock\",\"exists\":false}],\"then\":[{\"type\":\"set\",\"key\":"
        "\"lock\",\"value\":\"me\"}],\"else\":[{\"type\":\"get\",\"key\":\"lock\"}]}'";
    struct txn txn = { .ops = call->worker->ops };
    struct problem problem;
    struct cJSON *tree = kv_body_is_plain(call, &problem)
                             ? json_parse(http_request_body(call->http), &problem)
                             : NULL;
    bool good = tree != NULL && txn_read(tree, &txn, &problem) &&
                kv_operations_fit(call, txn.ops, txn.n_if + txn.n_then + txn.n_else, &problem);
    struct blob *command =
        good ? command_encode_txn(txn.ops, txn.n_if, txn.n_then, txn.n_else) : NULL;

    if (!good && problem.hint[0] == '\0' && problem.err == ERR_BAD_REQUEST)
        snprintf(problem.hint, sizeof problem.hint, "%s", example);
    if (good) {
        call->is_txn = true;
        call->n_if = txn.n_if;
        call->n_then = txn.n_then;
        call_write(call, command, batch_reply);
    } else {
        call_fail(call, &problem);
    }
    json_free(tree);
}
