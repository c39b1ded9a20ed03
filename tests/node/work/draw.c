/* draw.c - random choices, hostile patterns, and programs of many equal operations. */
#include "draw.h"

#include "tests/statemachine/statemachine_fixture.h"

static struct kv_op operations[PROGRAM_OPS_MAX];

/* ---- choices */

uint32_t draw_one_of(struct draw *draw, const char *name, const uint32_t *numbers, size_t n)
{
    uint32_t number = numbers[next_random(&draw->random) % n];
    size_t used = strlen(draw->choices);
    snprintf(draw->choices + used, sizeof draw->choices - used, " %s=%u", name, number);
    return number;
}

bool draw_flag(struct draw *draw, const char *name)
{
    return DRAW(draw, name, false, true);
}

struct credential draw_credential(struct draw *draw)
{
    if (draw_flag(draw, "restricted"))
        return (struct credential){ CREDENTIAL_CERTIFICATE, .name = RESTRICTED_USER };
    return (struct credential){ .kind = CREDENTIAL_UNCHECKED };
}

uint64_t draw_revision(struct draw *draw)
{
    return draw_flag(draw, "past") ? draw->data->past : 0;
}

/* "**a**a**a" keeps all of its states alive up to the last byte of a key. */
struct slice draw_pattern(struct draw *draw)
{
    static char text[PATTERN_SIZE_MAX];
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = "**a"[i % 3];
    return slice_of(text, DRAW(draw, "pattern_size", 2, 3, 63, PATTERN_SIZE_MAX));
}

/* "aaaa/aa" almost matches at each byte of a key. */
struct slice draw_delimiter(struct draw *draw)
{
    static char text[PATTERN_SIZE_MAX];
    uint32_t size = DRAW(draw, "delimiter_size", 1, 4, 200, PATTERN_SIZE_MAX);
    memset(text, 'a', size);
    text[size > 3 ? size - 3 : 0] = '/';
    return slice_of(text, size);
}

/* ---- requests */

static void set_program(struct request *request, uint32_t n)
{
    request->op.type = OP_WRITE;
    request->op.write.command = batch_of(operations, n);
}

void request_repeat(struct request *request, struct kv_op operation, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        operations[i] = operation;
    set_program(request, n);
}

void request_for_each_key(struct draw *draw, struct request *request, struct kv_op operation,
                          uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        operations[i] = operation;
        operations[i].key = dataset_key(draw->data, draw->copy * n + i);
        if (operation.ttl_ms > 0)
            operations[i].lease = dataset_new_id(draw->data);
    }
    set_program(request, n);
}

void request_add_put(struct request *request)
{
    struct blob *program = request->op.write.command;
    struct command command;
    ck_assert_int_eq(command_decode(blob_slice(program), operations, &command), OK);
    operations[command.n] = op_set("written", "");
    set_program(request, command.n + 1);
    blob_unref(program);
}

struct request *draw_waiting_request(struct draw *draw)
{
    if (draw->waiting == NULL)
        draw->waiting = memory_new_array(WAITING_MAX, sizeof *draw->waiting);
    ck_assert_uint_lt(draw->n_waiting, WAITING_MAX);
    return &draw->waiting[draw->n_waiting++];
}
