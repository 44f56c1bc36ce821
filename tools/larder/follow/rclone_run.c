/* Adds the usual options to a command of rclone, runs it, and passes on its output. */
#include "tools/larder/follow/rclone_run.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/headers.h"
#include "tools/larder/follow/rclone_call.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { ASK_MS = 1000 };

struct permission {
    const struct rclone_remotes *remotes;
    uint64_t asked_ms;
};

/* Asks the caller, at most once per ASK_MS, whether a run that changes the target may continue. */
static bool may_continue(void *arg)
{
    struct permission *permission = arg;
    if (loop_now_ms() - permission->asked_ms < ASK_MS)
        return true;

    bool may = permission->remotes->may_change(permission->remotes->arg, true);
    permission->asked_ms = loop_now_ms();
    return may;
}

/* Returns an in-memory file with the run's names, which rclone inherits, or -1 after an error. */
static int create_names_file(const struct rclone_run *run)
{
    int file = memfd_create("rclone", 0);
    if (file >= 0 && write(file, run->names, run->names_len) == (ssize_t)run->names_len)
        return file;

    output_error("cannot create a temporary file for rclone: %s", strerror(errno));
    if (file >= 0)
        (void)close(file);
    return -1;
}

static void add_options(struct child *child, const struct rclone_run *run, int names_file)
{
    child_add(child, "--quiet");
    child_add(child, "--low-level-retries=3");
    if (run->names) {
        child_add(child, "--files-from-raw=/proc/self/fd/%d", names_file);
        child_add(child, "--no-traverse");
        child_add(child, "--retries=1");
    }

    if (run->changes && run->changes->epochs.len) {
        child_add(child, "--header-download=" HEADER_IF_EPOCH ":%s", run->changes->epochs.data);
        child_add(child, "--multi-thread-streams=0"); /* Those would not send the header. */
    }
    if (run->changes && run->changes->staging.len && !run->names)
        child_add(child, "--exclude=/" RCLONE_STAGING "{,/**}");
    /* Newer rclones would copy the object "a//b" to the file of the object "a/b". */
    if (run->changes && !run->names)
        child_add(child, "--exclude=**//**");
    if (run->changes && run->changes->drops_metadata)
        child_add(child, "--header-download=" HEADER_DROPS_METADATA ":true");
    /* Unlike --header-download, this also reaches parallel streams and copies within the store. */
    if (run->changes && !run->changes->allows_unencrypted)
        child_add(child, "--header=" HEADER_DECRYPT ":no");
    /* rclone applies the user metadata "mode", with which any client could plant a setuid file. */
    if (run->changes && run->changes->is_local)
        child_add(child, "--metadata-set=mode=");

    if (run->is_immutable)
        child_add(child, "--immutable");
    if (run->checkers)
        child_add(child, "--checkers=%zu", run->checkers);
}

/* Reads rclone's output to its end. */
static void read_output(const struct rclone_run *run, struct rclone_call *call)
{
    char data[16 * 1024];
    for (size_t len; (len = rclone_call_read(call, data, sizeof data));) {
        for (size_t i = 0; i < len && run->output; i++) {
            if (data[i] != '\n' || !run->on_line) {
                buf_addc(run->output, data[i]);
            } else {
                run->on_line(run->arg, buf_text(run->output));
                buf_clear(run->output);
            }
        }
    }
}

bool rclone_run(struct rclone_run *run, const char *const *words)
{
    run->found_no_directory = false;
    if (run->changes && !run->changes->may_change(run->changes->arg, false))
        return false;

    int names_file = run->names ? create_names_file(run) : -1;
    if (run->names && names_file < 0)
        return false;

    struct permission permission = {run->changes, loop_now_ms()};
    struct rclone_call call = {.child.noise = run->noise,
                               .prints_messages = true,
                               .may_continue = run->changes ? may_continue : NULL,
                               .arg = &permission};
    child_set_path(&call.child, "rclone", "rclone");
    add_options(&call.child, run, names_file);
    for (; *words; words++)
        child_add(&call.child, "%s", *words);

    rclone_call_start_reading(&call, NULL);
    read_output(run, &call);
    bool has_succeeded = rclone_call_wait(&call) && !interrupt_seen();
    run->found_no_directory = rclone_call_exited_with(&call, RCLONE_EXIT_NO_DIRECTORY);

    rclone_call_free(&call);
    if (names_file >= 0)
        (void)close(names_file);
    return has_succeeded;
}
