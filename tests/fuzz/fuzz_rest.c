/* fuzz_rest.c - bytes of a connection, into the whole REST server.
 *
 * Every response is well-formed; when the client is gone nothing waits any more, and the node holds
 * what its log says. */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/rest_server.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct node_status status;
    rest_server_start(NULL);
    rest_server_serve(data, size);
    node_status(rest_node, &status);
    FUZZ_MUST(status.role == RAFT_LEADER && status.applied == status.last);
    FUZZ_MUST(statemachine_verify(node_statemachine(rest_node)) == OK);
    rest_server_check_responses();
    rest_server_stop();
    return 0;
}
