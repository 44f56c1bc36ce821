/* Measures the progress of an rclone process, by the counters in /proc. */
#include "tools/larder/follow/rclone_process.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "tools/larder/terminal/output.h"

enum {
    TIMEOUT_MS = 5 * 60 * 1000, /* The default of rclone's --timeout. */
    IDLE_BYTES_PER_SECOND = 64  /* Go's runtime reads and writes a little even in a deadlock. */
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

struct rclone_activity rclone_activity_begin(void)
{
    return (struct rclone_activity){.period_ms = idle_timeout_ms(), .checked_ms = loop_now_ms()};
}

bool rclone_has_stalled(struct rclone_activity *progress, pid_t pid)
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
