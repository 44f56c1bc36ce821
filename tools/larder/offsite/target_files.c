/* Runs rclone on larder's own files in TARGET, and makes changes on a disk durable. */
#include "tools/larder/offsite/target_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define NO_DIRECTORY "directory not found"

enum { FAT_TICK_NS = 10 * 1000 * 1000 };

/* --- Reading --- */

bool offsite_ends_with_write(const char *directory, const char *name)
{
    SCOPED_BUF path = BUF_INIT;
    struct stat file;
    buf_addf(&path, "%s/%s", directory, name);
    if (stat(buf_text(&path), &file))
        return false;

    /* FAT has coarse times, and no separate time of change. */
    bool is_precise = file.st_mtim.tv_nsec % FAT_TICK_NS != 0;
    return is_precise && file.st_mtim.tv_sec == file.st_ctim.tv_sec &&
           file.st_mtim.tv_nsec == file.st_ctim.tv_nsec;
}

bool offsite_has_original_times(const char *path)
{
    return offsite_path_is_local(path) && !offsite_ends_with_write(path, OFFSITE_MARKER);
}

bool offsite_target_read(const char *path, const char *name, struct buf *text)
{
    SCOPED_BUF file = BUF_INIT;
    struct rclone_run run = {.output = text, .noise = NO_DIRECTORY};
    bool is_read = rclone_run(
        &run, RCLONE_WORDS("cat", "--head=65536", "--", offsite_target_join(path, name, &file)));
    if ((is_read || run.found_no_directory) && buf_ok(text))
        return true;

    if (!interrupt_seen())
        output_error("cannot read %s in TARGET. Check that TARGET is reachable, and that any "
                     "passphrase is right",
                     name);
    return false;
}

/* Returns whether a directory lacks the pattern's file or folder, which saves starting rclone. */
static bool is_known_absent(const char *path, const char *pattern)
{
    SCOPED_BUF file = BUF_INIT;
    buf_addf(&file, "%s/%.*s", path, (int)strcspn(pattern, "*"), pattern);
    return buf_ok(&file) && offsite_path_is_local(path) && access(file.data, F_OK) &&
           errno == ENOENT;
}

/* A filter selects the files, because rclone 1.60 finds an earlier version only in a listing. */
bool offsite_target_read_matching(const char *path, const char *pattern, uint64_t max_bytes,
                                  struct rclone_run run)
{
    if (is_known_absent(path, pattern))
        return true;

    SCOPED_BUF folder = BUF_INIT;
    char limit[32];
    (void)snprintf(limit, sizeof limit, "--head=%" PRIu64, max_bytes);
    offsite_target_join(path, OFFSITE_RESERVED, &folder);
    run.noise = NO_DIRECTORY;

    bool is_read = rclone_run(&run, RCLONE_WORDS("cat", "--max-depth=2", limit, "--include",
                                                 strchr(pattern, '/'), "--", buf_text(&folder)));
    if ((is_read || run.found_no_directory) && buf_ok(run.output))
        return true;

    if (!interrupt_seen())
        output_error("could not read %s in TARGET", pattern);
    return false;
}

/* --- Writing --- */

bool offsite_target_sync(const struct offsite_target *target)
{
    if (!offsite_target_is_on_disk(target))
        return true;

    int directory = open(target->base.data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int result = directory < 0 ? -1 : syncfs(directory);
    if (result)
        output_file_error("cannot write the copy to the disk of", target->base.data,
                          strerror(errno));
    if (directory >= 0)
        (void)close(directory);
    return !result;
}

bool offsite_target_upload(const char *path, const char *name, int file)
{
    SCOPED_BUF to = BUF_INIT;
    char from[64];
    (void)snprintf(from, sizeof from, "/proc/self/fd/%d", file);

    bool good = rclone_run(&(struct rclone_run){0},
                           RCLONE_WORDS("copyto", "--copy-links", "--ignore-times", "--", from,
                                        offsite_target_join(path, name, &to)));
    if (!good && !interrupt_seen())
        output_error("cannot write %s in TARGET. Check its permissions and free space%s", name,
                     offsite_path_is_local(path)
                         ? ""
                         : ". An S3 remote needs a bucket, as in remote:BUCKET");
    return good;
}

bool offsite_target_write(const char *path, const char *name, const struct buf *text)
{
    int file = memfd_create("larder", 0);
    bool good = file >= 0 && buf_ok(text) && !durable_write_all(file, buf_text(text), text->len);
    if (good)
        good = offsite_target_upload(path, name, file);
    else
        output_error("cannot create a temporary file for rclone: %s", strerror(errno));

    if (file >= 0)
        (void)close(file);
    return good;
}

bool offsite_target_commit(const struct offsite_target *target, const char *next, const char *name)
{
    SCOPED_BUF from = BUF_INIT, to = BUF_INIT;
    const char *path = target->path.data;
    if (!offsite_target_sync(target))
        return false;

    offsite_target_join(path, next, &from);
    offsite_target_join(path, name, &to);
    bool is_renamed =
        offsite_path_is_local(path)
            ? rename(buf_text(&from), buf_text(&to)) == 0
            : rclone_run(&(struct rclone_run){0}, RCLONE_WORDS("moveto", "--ignore-times", "--",
                                                               buf_text(&from), buf_text(&to)));
    if (is_renamed)
        return offsite_target_sync(target);

    if (!interrupt_seen())
        output_error("could not replace %s in TARGET", name);
    return false;
}

bool offsite_target_overwrite(const struct offsite_target *target, const char *name,
                              const struct buf *text)
{
    const char *path = target->path.data;
    if (offsite_path_is_local(path) || !offsite_target_is_on_disk(target))
        return offsite_target_write(path, name, text);

    char next[64];
    (void)snprintf(next, sizeof next, "%s.next", name);
    if (!offsite_target_write(path, next, text))
        return false;
    return offsite_target_commit(target, next, name);
}
