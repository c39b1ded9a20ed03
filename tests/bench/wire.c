/* A network link with latency and limited bandwidth between two namespaces.
 *
 *   wire DELAY_US MBIT
 *
 * Makes the device "near" in the network namespace that it is started in and "far" in one of its
 * own, /proc/PID/ns/net, and hands IP packets through: each arrives DELAY_US later, and the wire
 * carries MBIT million bits a second each way (0: any number).  Both devices want an address.
 * Prints "ready" and works until it is killed, when all of it disappears.  Needs root.  (netem
 * would do, where the kernel has it.) */
#include <base/clock.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { PACKET_MAX = 65536, QUEUE_PACKETS = 8192, QUEUE_BYTES = 64 * 1024 * 1024 };

struct packet {
    uint64_t due_us;
    size_t size;
    char *bytes;
};

/* One direction.  Full: what comes is dropped, as a router does. */
struct direction {
    int from, to;
    struct packet packets[QUEUE_PACKETS];
    size_t first, count, bytes;
    uint64_t free_us; /* when the last packet's last bit has left */
};

static uint64_t delay_us, mbit;
static struct direction out, back;

static void fail(const char *what)
{
    perror(what);
    exit(1);
}

static int open_tun(const char *name)
{
    struct ifreq request = { .ifr_flags = IFF_TUN | IFF_NO_PI };
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        fail("/dev/net/tun");
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    if (ioctl(fd, TUNSETIFF, &request) != 0)
        fail("TUNSETIFF");
    return fd;
}

static void enqueue(struct direction *direction)
{
    char bytes[PACKET_MAX];
    ssize_t size;
    while ((size = read(direction->from, bytes, sizeof bytes)) > 0) {
        if (direction->count == QUEUE_PACKETS || direction->bytes + (size_t)size > QUEUE_BYTES)
            continue;
        struct packet *packet =
            &direction->packets[(direction->first + direction->count) % QUEUE_PACKETS];
        uint64_t now = clock_monotonic_us(),
                 begins = direction->free_us > now ? direction->free_us : now;
        direction->free_us = begins + (mbit > 0 ? (uint64_t)size * 8 / mbit : 0);
        *packet =
            (struct packet){ direction->free_us + delay_us, (size_t)size, malloc((size_t)size) };
        if (packet->bytes == NULL)
            fail("malloc");
        memcpy(packet->bytes, bytes, (size_t)size);
        direction->count++;
        direction->bytes += (size_t)size;
    }
    if (size < 0 && errno != EAGAIN && errno != EIO) /* EIO: the device is not up yet */
        fail("read");
}

/* Hands over what is due; when the next is, or UINT64_MAX. */
static uint64_t deliver(struct direction *direction)
{
    while (direction->count > 0) {
        struct packet *packet = &direction->packets[direction->first];
        if (packet->due_us > clock_monotonic_us())
            return packet->due_us;
        if (write(direction->to, packet->bytes, packet->size) < 0 && errno != EIO &&
            errno != ENOBUFS)
            fail("write");
        free(packet->bytes);
        direction->first = (direction->first + 1) % QUEUE_PACKETS;
        direction->count--;
        direction->bytes -= packet->size;
    }
    return UINT64_MAX;
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: wire DELAY_US MBIT\n");
        return 2;
    }
    delay_us = strtoull(argv[1], NULL, 10);
    mbit = strtoull(argv[2], NULL, 10);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_TIMERSLACK, 1UL);
    int near_end = open_tun("near");
    if (unshare(CLONE_NEWNET) != 0)
        fail("unshare");
    int far_end = open_tun("far");
    out = (struct direction){ .from = near_end, .to = far_end };
    back = (struct direction){ .from = far_end, .to = near_end };
    puts("ready");
    fflush(stdout);
    for (;;) {
        enqueue(&out);
        enqueue(&back);
        uint64_t next_out = deliver(&out), next_back = deliver(&back);
        uint64_t next = next_out < next_back ? next_out : next_back, now = clock_monotonic_us();
        struct pollfd ends[] = { { near_end, POLLIN, 0 }, { far_end, POLLIN, 0 } };
        uint64_t left = next > now ? next - now : 0;
        struct timespec wait = { .tv_sec = (time_t)(left / 1000000),
                                 .tv_nsec = (long)(left % 1000000) * 1000 };
        if (ppoll(ends, 2, next == UINT64_MAX ? NULL : &wait, NULL) < 0 && errno != EINTR)
            fail("ppoll");
    }
}
