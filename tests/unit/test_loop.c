/* test_loop.c - the end of the server's event loop. */
#include "src/server/loop.h"

#include <check.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static void on_read(struct bufferevent *bev, void *arg)
{
    (void)bev, (void)arg;
    ck_abort_msg("a freed connection was served");
}

/* As when a peer's data arrives in the iteration in which the node stops. */
START_TEST(a_connection_with_a_deferred_callback_is_released)
{
    struct loop loop;
    int ends[2];
    char byte;
    ck_assert(loop_init(&loop));
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    struct bufferevent *bev =
        bufferevent_socket_new(loop.base, ends[0], BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS);
    bufferevent_setcb(bev, on_read, NULL, NULL, NULL);
    bufferevent_trigger(bev, EV_READ, BEV_TRIG_IGNORE_WATERMARKS);
    bufferevent_free(bev);
    loop_fini(&loop);
    ck_assert_int_eq(read(ends[1], &byte, 1), 0);
    close(ends[1]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("loop");
    TCase *end = tcase_create("end");
    tcase_add_test(end, a_connection_with_a_deferred_callback_is_released);
    tcase_set_timeout(end, 600); /* sanitizers take their time */
    suite_add_tcase(suite, end);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
