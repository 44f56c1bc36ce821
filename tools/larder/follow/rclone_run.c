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

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/headers.h"
#include "common/protocol/restoring.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    POLL_MS = 20,
    MISFITS_BYTES = 4096,
    ASK_MS = 1000,
    GRACE_MS = 3000, /* After SIGTERM, rclone has this long to abort its multipart uploads. */
    TIMEOUT_MS = 5 * 60 * 1000, /* The default of rclone's --timeout. */
    IDLE_BYTES_PER_SECOND = 64, /* Go's runtime reads and writes a little even in a deadlock. */
    EXIT_NO_DIRECTORY = 3       /* rclone's exit status for a missing directory or bucket. */
};

/* --- Progress --- */

/* rclone's own deadlines do not cover a deadlock, and its statistics stand still during a long
 * listing. So its progress is measured by the bytes that it reads and writes, on sockets too. */
struct activity {
    uint64_t period_ms; /* 0 if there is no limit. */
    uint64_t checked_ms, bytes;
};

static uint64_t idle_timeout_ms(void)
{
    const char *text = getenv("RCLONE_TIMEOUT");
    unsigned long long ms;
    return text && !quantity_parse(QUANTITY_DURATION, text, strlen(text), &ms) ? ms : TIMEOUT_MS;
}

/* Returns the number that follows `label` near the start of a file, or 0. */
static uint64_t read_number(const char *path, const char *label)
{
    char text[256] = "";
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return 0;

    ssize_t len = read(file, text, sizeof text - 1);
    (void)close(file);

    const char *at = len > 0 ? strstr(text, label) : NULL;
    return at ? strtoull(at + strlen(label), NULL, 10) : 0;
}

/* Returns the bytes that a process has read and written, or 0 if the kernel does not count them. It
 * includes descendants, because "rclone" may be a script. */
static uint64_t bytes_moved(pid_t pid)
{
    uint64_t bytes = 0;
    while (pid) {
        char path[64];
        (void)snprintf(path, sizeof path, "/proc/%d/io", pid);
        bytes += read_number(path, "rchar:") + read_number(path, "wchar:");
        (void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", pid, pid);
        pid = (pid_t)read_number(path, "");
    }
    return bytes;
}

/* Prints an error and returns true if a whole period has passed without progress. Otherwise, it
 * starts the next period once the current one is over. */
static bool has_stalled(struct activity *progress, pid_t pid)
{
    if (!progress->period_ms || loop_now_ms() - progress->checked_ms < progress->period_ms)
        return false;

    uint64_t before = progress->bytes, seconds = progress->period_ms / 1000;
    progress->bytes = bytes_moved(pid);
    progress->checked_ms = loop_now_ms();
    if (!progress->bytes || progress->bytes - before > seconds * IDLE_BYTES_PER_SECOND)
        return false;

    output_error("ending rclone, because it has made no progress for %u seconds. If this repeats, "
                 "check SOURCE and TARGET, or raise RCLONE_TIMEOUT",
                 (unsigned)seconds);
    return true;
}

/* --- Running rclone --- */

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
    struct activity progress = {.period_ms = idle_timeout_ms(), .checked_ms = loop_now_ms()};
    uint64_t kill_ms = 0, asked_ms = loop_now_ms();

    while (!child_poll(child)) {
        if (kill_ms && loop_now_ms() >= kill_ms) {
            (void)kill(-child->pid, SIGKILL);
        } else if (!kill_ms && (interrupt_seen() || has_stalled(&progress, child->pid) ||
                                !may_continue(run, &asked_ms))) {
            (void)kill(-child->pid, SIGTERM);
            kill_ms = loop_now_ms() + GRACE_MS;
        }

        if (!read_output(run, pipe_end))
            (void)poll(&(struct pollfd){.fd = pipe_end, .events = POLLIN}, 1, POLL_MS);
    }

    while (read_output(run, pipe_end))
        continue;
    return !kill_ms;
}

/* Records an object if the error says that no file can have its name. Returns true if the object
 * was recorded before. */
static bool note_misfit(struct rclone_counts *counts, const char *object, const char *message)
{
    SCOPED_BUF line = BUF_INIT;
    bool is_misfit = strstr(message, ": not a directory") || strstr(message, ": is a directory") ||
                     strstr(message, ": file name too long");
    if (!*object || !is_misfit)
        return false;

    buf_addf(&line, "\n%s\n", object);
    if (strstr(buf_text(&counts->misfits), buf_text(&line)))
        return true;
    if (counts->misfits.len < MISFITS_BYTES)
        buf_adds(&counts->misfits, buf_text(&line));
    return false;
}

/* Counts the change that a line of rclone's log reports, or passes on its error. */
static void count_change(void *arg, const char *line)
{
    struct rclone_counts *counts = arg;
    SCOPED_JSON *json = json_parse(line, strlen(line), NULL);
    const char *message = json ? string_member(json, "msg") : line;
    const char *object = string_member(json, "object");

    if (!text_is_one_of("info|notice|warning", string_member(json, "level"))) {
        counts->lacks_space |=
            strstr(message, "no space left") || strstr(message, "remaining disk space");
        bool is_repeated = note_misfit(counts, object, message);
        if (!is_repeated && !text_after_prefix(message, RCLONE_ODD_KEY))
            output_error("rclone: %s%s%s", object, *object ? ": " : "", message);
    } else if (!strcmp(message, "Deleted")) {
        counts->deleted++;
    } else if (*object && strstr(message, "Copied (")) {
        counts->copied++;
        if (counts->progress)
            progress_add(counts->progress, 1);
    }
}

/* Runs rclone, and waits for it to exit. */
static bool execute(struct rclone_run *run, const char *const *words)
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
    if (run->on_line == count_change) {
        child_add(&child, "--log-level=INFO");
        child_add(&child, "--use-json-log");
        child_add(&child, "--log-file=/dev/stdout");
        child_add(&child, "--stats=0"); /* Statistics would hide a stall. */
    } else {
        child_add(&child, "--quiet");
    }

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
    if (run->changes && run->changes->list && run->changes->list->is_on_disk)
        child_add(&child, "--header=" HEADER_FILE_OWNER ":any");
    if (run->file_owner && *run->file_owner)
        child_add(&child, "--header=" HEADER_FILE_OWNER ":%s", run->file_owner);

    if (run->skips_reserved)
        child_add(&child, "--exclude=/" RCLONE_RESERVED "/**");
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
    run->found_no_directory = good && child_exited_with(&child, EXIT_NO_DIRECTORY);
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

bool rclone_run(struct rclone_run *run, const char *const *words)
{
    bool is_counted = run->changes && run->changes->counts && !run->output;
    if (!is_counted)
        return execute(run, words);

    SCOPED_BUF line = BUF_INIT;
    struct rclone_run counted = *run;
    counted.output = &line;
    counted.on_line = count_change;
    counted.arg = run->changes->counts;
    counted.noise = "seek log file"; /* The log goes to a pipe, in which rclone cannot seek. */
    bool good = execute(&counted, words);
    run->found_no_directory = counted.found_no_directory;
    return good;
}
