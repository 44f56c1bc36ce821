/* Moves single small files through a medium, and lists the top of TARGET. */
#include "tools/larder/offsite/target_files.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/offsite/medium/medium.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define NO_DIRECTORY "directory not found"

enum { SMALL_MAX = 64 * 1024 };

/* --- Reading --- */

bool offsite_target_get(const struct offsite_target *target, const char *name, struct buf *text)
{
    if (offsite_target_is_on_disk(target) && access(target->base.data, F_OK) && errno == ENOENT)
        return true;

    struct medium *medium = medium_open(target);
    if (!medium)
        return false;

    struct medium_reader *reader = medium_read_begin(medium, name, false);
    char chunk[4096];
    for (size_t len; text->len < SMALL_MAX && (len = medium_read(reader, chunk, sizeof chunk));)
        buf_add(text, chunk, len);

    enum status st = medium_read_end(reader);
    medium_close(medium);
    if (st)
        buf_clear(text);
    return !st || st == ST_NOT_FOUND || st == ST_CORRUPT;
}

static bool list_directory(const char *path, void (*each)(void *arg, const char *name), void *arg)
{
    DIR *dir = opendir(path);
    if (!dir && errno == ENOENT)
        return true;

    SCOPED_BUF name = {};
    for (const struct dirent *entry; dir && (errno = 0, entry = readdir(dir));) {
        struct stat info;
        bool is_folder = !fstatat(dirfd(dir), entry->d_name, &info, 0) && S_ISDIR(info.st_mode);
        buf_clear(&name);
        buf_addf(&name, "%s%s", entry->d_name, is_folder ? "/" : "");
        if (!text_is_one_of(".|..", entry->d_name))
            each(arg, buf_text(&name));
    }

    int error = errno;
    if (dir)
        (void)closedir(dir);
    if (error)
        output_file_error("cannot list", path, strerror(error));
    return !error;
}

bool offsite_target_list_top(const char *path, void (*each)(void *arg, const char *name), void *arg)
{
    if (offsite_path_is_local(path))
        return list_directory(path, each, arg);

    SCOPED_BUF line = {};
    struct rclone_run run = {.output = &line, .noise = NO_DIRECTORY, .on_line = each, .arg = arg};
    if (rclone_run(&run, RCLONE_WORDS("lsf", "--", path)) || run.found_no_directory)
        return true;

    if (!interrupt_seen())
        output_error("rclone cannot list TARGET; " RCLONE_CHECK_ADVICE);
    return false;
}

/* --- Writing --- */

bool offsite_target_create(const struct offsite_target *target)
{
    /* This fails for an access key that may not create its bucket, which then probably exists. */
    if (!offsite_target_is_on_disk(target)) {
        (void)rclone_run(&(struct rclone_run){.noise = ""},
                         RCLONE_WORDS("mkdir", "--retries=1", "--", target->base.data));
        return true;
    }

    int directory = tree_make(target->base.data);
    if (directory < 0)
        output_file_error("cannot create the directory", target->base.data, strerror(errno));
    else
        (void)close(directory);
    return directory >= 0;
}

bool offsite_target_put(const struct offsite_target *target, const char *name,
                        const struct buf *text)
{
    /* This struct borrows only the paths, because a medium would miss the marker of a named store.
     */
    const struct offsite_target unmarked = {.path = target->path, .base = target->base};
    struct medium *medium = medium_open(&unmarked);
    struct medium_writer *writer =
        medium ? medium_create(medium, name, text->len, MEDIUM_ATOMIC) : NULL;
    bool is_written = false;
    if (writer && !medium_write(writer, text->data, text->len))
        medium_discard(writer);
    else if (writer && medium_finish(writer))
        is_written = medium_flush(medium);

    medium_close(medium);
    return is_written;
}

bool offsite_target_delete(const struct offsite_target *target, const char *name)
{
    SCOPED_BUF names = {};
    buf_add(&names, name, strlen(name) + 1);

    struct medium *medium = medium_open(target);
    bool is_deleted = medium ? medium_delete(medium, &names) : false;
    medium_close(medium);
    return is_deleted;
}
