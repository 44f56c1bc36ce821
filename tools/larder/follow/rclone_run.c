/* Starts rclone, reads its output, and ends it if it stalls; see rclone_run.h. */
#include "tools/larder/follow/rclone_run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/headers.h"
#include "tools/larder/follow/rclone_process.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 20, ASK_MS = 1000 };

/* Reads some output without blocking, and returns whether there was any. */
static bool read_output(const struct rclone_run *run, int pipe_end)
{
    char data[16 * 1024];
    ssize_t len = 0;
    if (run->output)
        len = read(pipe_end, data, sizeof data);

    for (ssize_t i = 0; i < len; i++) {
        if (data[i] != '\n' || !run->on_line) {
            buf_addc(run->output, data[i]);
        } else if (buf_ok(run->output)) {
            run->on_line(run->arg, buf_text(run->output));
            buf_clear(run->output);
        }
    }
    return len > 0;
}

/* Asks the caller, at most once per ASK_MS, whether a run that changes the target may continue. */
static bool may_continue(const struct rclone_run *run, uint64_t *asked_ms)
{
    if (!run->changes || loop_now_ms() - *asked_ms < ASK_MS)
        return true;

    bool may = run->changes->may_change(run->changes->arg, true);
    *asked_ms = loop_now_ms();
    return may;
}

/* Returns false if rclone had to be ended. The signals go to its whole process group. */
static bool wait_for_exit(struct child *child, const struct rclone_run *run, int pipe_end)
{
    struct rclone_activity progress = rclone_activity_begin();
    uint64_t kill_ms = 0, asked_ms = loop_now_ms();

    while (!child_poll(child)) {
        if (kill_ms && loop_now_ms() >= kill_ms) {
            (void)kill(-child->pid, SIGKILL);
        } else if (!kill_ms && (interrupt_seen() || rclone_has_stalled(&progress, child->pid) ||
                                !may_continue(run, &asked_ms))) {
            (void)kill(-child->pid, SIGTERM);
            kill_ms = loop_now_ms() + RCLONE_GRACE_MS;
        }

        if (!read_output(run, pipe_end))
            (void)poll(&(struct pollfd){.fd = pipe_end, .events = POLLIN}, 1, POLL_MS);
    }

    while (read_output(run, pipe_end))
        continue;
    return !kill_ms;
}

bool rclone_run(struct rclone_run *run, const char *const *words)
{
    if (run->changes && !run->changes->may_change(run->changes->arg, false))
        return false;

    /* Create a pipe for the output, and an in-memory file for the names, which rclone inherits. */
    int file = memfd_create("rclone", 0), ends[2] = {-1, -1};
    bool good = file >= 0 && !pipe2(ends, O_CLOEXEC) && !fcntl(ends[0], F_SETFL, O_NONBLOCK);
    if (good && run->names)
        good = write(file, run->names, run->names_len) == (ssize_t)run->names_len;
    if (!good)
        output_error("cannot create a temporary file for rclone: %s", strerror(errno));

    struct child child = {.results = run->output ? ends[1] : 0};
    child.noise = run->noise;
    child_set_path(&child, "rclone", "rclone");
    child_add(&child, "--quiet");
    child_add(&child, "--low-level-retries=3");
    if (run->names) {
        child_add(&child, "--files-from-raw=/proc/self/fd/%d", file);
        child_add(&child, "--no-traverse");
        child_add(&child, "--retries=1");
    }

    if (run->changes && run->changes->epochs.len) {
        child_add(&child, "--header-download=" HEADER_IF_EPOCH ":%s", run->changes->epochs.data);
        child_add(&child, "--multi-thread-streams=0"); /* Those would not send the header. */
    }
    if (run->changes && run->changes->staging.len && !run->names)
        child_add(&child, "--exclude=/" RCLONE_STAGING "{,/**}");
    /* Newer rclones would copy the object "a//b" to the file of the object "a/b". */
    if (run->changes && !run->names)
        child_add(&child, "--exclude=**//**");
    if (run->changes && run->changes->drops_metadata)
        child_add(&child, "--header-download=" HEADER_DROPS_METADATA ":true");
    /* rclone applies the user metadata "mode", with which any client could plant a setuid file. */
    if (run->changes && run->changes->is_local)
        child_add(&child, "--metadata-set=mode=");

    if (run->is_immutable)
        child_add(&child, "--immutable");
    if (run->checkers)
        child_add(&child, "--checkers=%zu", run->checkers);
    for (; *words; words++)
        child_add(&child, "%s", *words);

    good = good && !interrupt_seen();
    if (good)
        good = child_start(&child);
    if (good)
        good = wait_for_exit(&child, run, ends[0]);
    run->found_no_directory = good && child_exited_with(&child, RCLONE_EXIT_NO_DIRECTORY);
    good = good && child_exited_with(&child, 0) && !interrupt_seen();

    if (file >= 0)
        (void)close(file);
    if (ends[0] >= 0) {
        (void)close(ends[0]);
        (void)close(ends[1]);
    }
    child_free(&child);
    return good;
}
