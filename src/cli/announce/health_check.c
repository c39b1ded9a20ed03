/* health_check.c - starts the check with a pipe as its output, and reads that while it waits. */
#include <cli/announce/health_check.h>

#include <base/config/command_line.h>
#include <base/os/clock.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum { POLL_MS = 20, PIPE_SIZE = 64 * 1024 };

/* Returns what read(2) has returned. */
static ssize_t read_output(struct health_check *check)
{
    struct health_result *result = &check->result;
    char bytes[PIPE_SIZE];
    ssize_t size = read(check->output, bytes, sizeof bytes);
    for (ssize_t i = 0; i < size; i++) {
        bool is_text = bytes[i] != '\n' && bytes[i] != '\r';
        if (is_text && !check->is_in_line)
            result->line_size = 0;
        if (is_text && result->line_size < HEALTH_LINE_MAX)
            result->line[result->line_size++] = bytes[i];
        check->is_in_line = is_text;
    }
    return size;
}

static bool start(struct health_check *check, uint64_t deadline_ms)
{
    int ends[2];
    check->result = (struct health_result){ .status = SUBPROCESS_CANNOT_RUN };
    check->is_in_line = false;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return print_failure("cannot create a pipe: %s", strerror(errno));
    check->output = ends[0];
    fcntl(check->output, F_SETFL, O_NONBLOCK);
    check->is_running = subprocess_start_into(&check->command, check->argv, ends[1], deadline_ms);
    close(ends[1]);
    if (!check->is_running)
        close(ends[0]);
    return check->is_running;
}

static void await_end(struct health_check *check, uint64_t deadline_ms)
{
    struct subprocess *command = &check->command;
    check->result.status = HEALTH_OVERDUE;
    while (!command->ended && command->interruption == 0 && clock_boot_ms() < deadline_ms)
        if (subprocess_wait(command, read_output(check) > 0 ? 0 : POLL_MS))
            subprocess_continue(command);
    if (!command->ended)
        return;
    if (!command->overdue || command->status == 0)
        check->result.status = command->status;
    read_output(check);
    subprocess_stop(command, clock_boot_ms());
    subprocess_fini(command);
    close(check->output);
    check->is_running = false;
}

void health_check_run(struct health_check *check, uint64_t deadline_ms)
{
    if (check->is_running) /* The previous run was overdue. */
        await_end(check, deadline_ms);
    if (!check->is_running && check->command.interruption == 0 && start(check, deadline_ms))
        await_end(check, deadline_ms);
}
