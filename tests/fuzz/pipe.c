/* pipe.c - replaces src/http/listen.c at link time: servers listen on an unnamed local socket,
 * whatever address they are given. */
#include "tests/fuzz/pipe.h"
#include "tests/fuzz/fuzz.h"

#include <base/error_text.h>
#include <http/listen.h>

#include <errno.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static struct sockaddr_un address = { .sun_family = AF_UNIX };
static socklen_t address_size;

static int new_socket(void)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    FUZZ_MUST(fd >= 0);
    return fd;
}

enum err address_listen(const char *text, struct listeners *out, struct error_text *message)
{
    int fd = new_socket();
    (void)text;
    (void)message->text;
    FUZZ_MUST(bind(fd, (struct sockaddr *)&address, sizeof(sa_family_t)) == 0);
    address_size = sizeof address;
    FUZZ_MUST(getsockname(fd, (struct sockaddr *)&address, &address_size) == 0);
    FUZZ_MUST(listen(fd, 16) == 0);
    *out = (struct listeners){ .fds = { fd }, .n = 1, .port = 1 };
    return OK;
}

enum err address_listen_shared(const struct listeners *others, struct listeners *out,
                               struct error_text *message)
{
    (void)others, (void)out, (void)message->text;
    FUZZ_MUST(false); /* one thread is enough here */
    return ERR_IO;
}

int pipe_connect(void)
{
    int fd = new_socket();
    FUZZ_MUST(connect(fd, (struct sockaddr *)&address, address_size) == 0);
    return fd;
}

bool pipe_read(int fd, unsigned char *out, size_t *size, size_t capacity)
{
    for (;;) {
        ssize_t n = read(fd, out + *size, capacity - *size);
        if (n <= 0)
            return n < 0 && errno == EAGAIN;
        *size += (size_t)n;
        FUZZ_MUST(*size < capacity);
    }
}
