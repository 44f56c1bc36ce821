/* Detects changed files by comparing the results of stat(). */
#include "common/base/files/file_watch.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/files/file_writers.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/nanoseconds.h"

/* inotify reports a truncate() like a write, but no close follows. The file then seems to be open
 * for writing until 'touch' opens and closes it. */
#define POSTPONED_ADVICE                                                                           \
    "is reloaded when that process closes it; if there is no such process, run 'touch' on the "    \
    "file"

static struct file_version version_of(const char *path)
{
    struct stat file;
    if (!path)
        return (struct file_version){};
    if (stat(path, &file))
        return (struct file_version){.error = (uint64_t)errno};
    return (struct file_version){.device = file.st_dev,
                                 .inode = file.st_ino,
                                 .mode = file.st_mode,
                                 .size = (uint64_t)file.st_size,
                                 .modified_ns = nanoseconds(file.st_mtim),
                                 .changed_ns = nanoseconds(file.st_ctim)};
}

void file_watch_mark(struct file_watch *watch)
{
    for (size_t i = 0; i < FILE_WATCH_FILES; i++)
        watch->seen[i] = version_of(watch->paths[i]);
    watch->pending = watch->postponed = false;
}

/* Returns one of the files that is open for writing, or NULL. */
static const char *find_written(const char *const paths[FILE_WATCH_FILES])
{
    for (size_t i = 0; i < FILE_WATCH_FILES; i++)
        if (paths[i] && file_writers_exist(paths[i]))
            return paths[i];
    return NULL;
}

static void log_postponed(const char *path)
{
    log_event(LOG_WARN, "reload",
              "event=reload-postponed file=\"%s\" error=\"a process has it open for writing\" "
              "advice=\"it " POSTPONED_ADVICE "\"",
              path);
}

bool file_watch_is_due(struct file_watch *watch)
{
    bool has_pipe = false;
    for (size_t i = 0; i < FILE_WATCH_FILES; i++) {
        if (watch->paths[i])
            file_writers_track(watch->paths[i]);
        struct file_version version = version_of(watch->paths[i]);
        has_pipe |= S_ISFIFO(version.mode);
        if (memcmp(&version, &watch->seen[i], sizeof version) != 0) {
            watch->seen[i] = version;
            watch->seen_ms = loop_now_ms();
            watch->pending = true;
            idle_note_work();
        }
    }

    if (!watch->pending || has_pipe || loop_now_ms() - watch->seen_ms < FILE_WATCH_QUIET_MS)
        return false;

    const char *written = find_written(watch->paths);
    if (written && !watch->postponed)
        log_postponed(written);
    watch->postponed = written != NULL;
    return !written;
}

bool file_watch_may_reload(const char *const paths[FILE_WATCH_FILES], struct buf *failures)
{
    const char *written = find_written(paths);
    if (written) {
        log_postponed(written);
        buf_addf(failures, "\n  A process has %s open for writing. It " POSTPONED_ADVICE ".",
                 written);
    }
    return !written;
}
