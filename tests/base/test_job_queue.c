/* test_job_queue.c - the queue between threads. */
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/support/test.h"

#include <base/job_queue.h>

enum { RECORDS = 2000 };

static struct job_queue queue;
static struct job_list taken = STAILQ_HEAD_INITIALIZER(taken);

static void *send_numbers(void *arg)
{
    for (unsigned i = 0; i < RECORDS; i++)
        while (job_queue_add_record(&queue, slice_of(&i, sizeof i), 100 * sizeof i) == 0)
            job_queue_wait(&queue, QUEUE_DRAINED, QUEUE_FOREVER, NULL);
    job_queue_raise(&queue, QUEUE_CLOSED);
    return arg;
}

TEST(all_jobs_arrive_in_order_before_the_end)
{
    pthread_t sender;
    unsigned n = 0;
    job_queue_init(&queue);
    ck_assert_int_eq(pthread_create(&sender, NULL, send_numbers, NULL), 0);
    for (struct job_record *record; (record = job_queue_next(&queue, &taken)) != NULL; n++) {
        ck_assert_mem_eq(record->data, &n, sizeof n);
        job_queue_release(&queue, record);
    }
    ck_assert_uint_eq(n, RECORDS);
    pthread_join(sender, NULL);
    job_queue_fini(&queue);
}

TEST(records_count_until_they_are_released)
{
    job_queue_init(&queue);
    ck_assert_uint_eq(job_queue_add_record(&queue, slice_text("ab"), 5), 2);
    ck_assert_uint_eq(job_queue_add_record(&queue, slice_text("cde"), 5), 5);
    ck_assert_uint_eq(job_queue_wait(&queue, QUEUE_DRAINED, 1, &taken), 0);
    ck_assert_uint_eq(job_queue_add_record(&queue, slice_text("f"), 5), 0);
    struct blob *all = blob_new(queue.record_bytes);
    job_queue_join(&queue, &taken, all);
    ck_assert(slice_equal(blob_slice(all), slice_text("abcde")));
    ck_assert_uint_eq(job_queue_wait(&queue, QUEUE_DRAINED | QUEUE_JOBS, 0, NULL), QUEUE_DRAINED);
    blob_unref(all);
    job_queue_fini(&queue);
}

TEST(a_wake_up_is_returned_once_and_only_on_request)
{
    job_queue_init(&queue);
    job_queue_raise(&queue, QUEUE_WOKEN);
    ck_assert_uint_eq(job_queue_wait(&queue, QUEUE_CLOSED, 1, NULL), 0);
    ck_assert_uint_eq(job_queue_wait(&queue, QUEUE_WOKEN, QUEUE_FOREVER, NULL), QUEUE_WOKEN);
    ck_assert_uint_eq(job_queue_wait(&queue, QUEUE_WOKEN, 1, NULL), 0);
    job_queue_fini(&queue);
}
