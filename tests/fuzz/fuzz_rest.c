/* fuzz_rest.c - bytes of a connection, into the whole REST server.
 *
 * Every response is well-formed; when the client is gone nothing waits any more, and the node holds
 * what its log says. */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/pipe.h"
#include "tests/fuzz/rest_server.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { WAITING_TURNS = 200 };

/* etcd's locks and elections have no timeout: they wait for as long as the client does. */
static bool may_wait(const uint8_t *data, size_t size)
{
    static const char lock[] = "/v3/lock/lock", campaign[] = "/v3/election/campaign";
    return size > 0 && (memmem(data, size, lock, strlen(lock)) != NULL ||
                        memmem(data, size, campaign, strlen(campaign)) != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct node_status status;
    rest_server_start(NULL);
    int fd = pipe_connect();
    rest_answers_size = 0;
    if (size > 0)
        FUZZ_MUST(write(fd, data, size) == (ssize_t)size);
    if (may_wait(data, size)) {
        for (int i = 0; i < WAITING_TURNS; i++)
            rest_server_turn();
    } else {
        rest_server_settle(fd);
    }
    (void)shutdown(fd, SHUT_WR);
    FUZZ_MUST(!rest_server_settle(fd));
    close(fd);
    rest_server_turn();
    FUZZ_MUST(api_idle(rest_api));
    node_status(rest_node, &status);
    FUZZ_MUST(status.role == RAFT_LEADER && status.applied == status.last);
    FUZZ_MUST(statemachine_verify(node_statemachine(rest_node)) == OK);
    rest_server_check_responses();
    rest_server_stop();
    return 0;
}
