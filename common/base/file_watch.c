/* Detects changed files by comparing the results of stat(). */
#include "common/base/file_watch.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/loop.h"

static uint64_t nanoseconds(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

static struct file_version version_of(const char *path)
{
    struct stat file;
    if (!path)
        return (struct file_version){0};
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
    watch->pending = false;
}

bool file_watch_is_due(struct file_watch *watch)
{
    bool has_pipe = false;
    for (size_t i = 0; i < FILE_WATCH_FILES; i++) {
        struct file_version version = version_of(watch->paths[i]);
        has_pipe |= S_ISFIFO(version.mode);
        if (memcmp(&version, &watch->seen[i], sizeof version) != 0) {
            watch->seen[i] = version;
            watch->seen_ms = loop_now_ms();
            watch->pending = true;
        }
    }
    return watch->pending && !has_pipe && loop_now_ms() - watch->seen_ms >= FILE_WATCH_QUIET_MS;
}
