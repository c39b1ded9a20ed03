/* fuzz_h2.c - HTTP/2 frames, into the whole server.  When the client is gone, nothing waits. */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/pipe.h"
#include "tests/fuzz/rest_server.h"

#include <unistd.h>

enum { PIECE = 256, TURNS_PER_PIECE = 4, TURNS_TO_END = 5000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char preface[] =
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0"; /* and SETTINGS */
    struct fuzz_input in = { data, size };
    rest_server_start(NULL);
    int fd = pipe_connect();
    FUZZ_MUST(write(fd, preface, sizeof preface) == sizeof preface);
    while (in.left > 0) {
        struct slice piece = fuzz_bytes(&in, PIECE);
        if (write(fd, piece.data, piece.size) < 0)
            break;
        for (int i = 0; i < TURNS_PER_PIECE; i++)
            rest_server_turn();
    }
    if (size % 2 == 0) { /* else the server stops while the client is connected */
        close(fd);
        for (int i = 0; i < TURNS_PER_PIECE || !api_idle(rest_api); i++) {
            rest_server_limit_turns(i, TURNS_TO_END);
            rest_server_turn();
        }
    }
    FUZZ_MUST(statemachine_verify(node_statemachine(rest_node)) == OK);
    rest_server_stop();
    if (size % 2 != 0)
        close(fd);
    return 0;
}
