/* Compares a replaced disk with the store's volumes; see old_disk.h. */
#include "tools/larder/recovery/old_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/larder/recovery/examine.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct comparison {
    struct scan_reader *reader;
    struct scan_group group;
    old_disk_report *report;
    void *arg;
    bool has_volume;
};

/* Returns whether the store's file is the old disk's version or a later one. A key that was removed
 * completely starts again at generation 0, so only the times can order that one. A listing has
 * whole seconds. */
static bool is_current(const struct scan_file *file, uint64_t generation, time_t modified)
{
    time_t seconds = (time_t)(file->modified / 1000);
    if ((generation && file->generation) || seconds == modified)
        return file->generation >= generation;
    return seconds > modified;
}

static bool is_known(const struct scan_list *files, uint64_t generation, time_t modified)
{
    for (size_t i = 0; i < files->count; i++)
        if (!files->items[i].is_draft && is_current(&files->items[i], generation, modified))
            return true;
    return false;
}

/* The disk's directory can be at any depth, so each tail of the path is tried as "/aa/bb/NAME". */
static enum status compare_file(struct comparison *comparison, const FTSENT *entry)
{
    struct finding finding = {.problem = PROBLEM_UNKNOWN,
                              .detail = "the store lacks it, or has deleted it"};
    struct key key, home;
    enum status st = ST_NOT_FOUND;
    const char *path = entry->fts_path, *tail = path;
    while (st == ST_NOT_FOUND && (tail = strchr(tail + 1, '/')))
        st = name_parse(tail, strlen(tail), &key, &finding.generation, &finding.naming,
                        &finding.label);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;
    comparison->has_volume = true;
    st = scan_lookup(comparison->reader,
                     scan_home_key(&home, &key, finding.generation, finding.naming),
                     &comparison->group);
    if (st || is_known(&comparison->group.files, finding.generation, entry->fts_statp->st_mtime))
        return st;
    (void)snprintf(finding.location, sizeof finding.location, "%.*s", (int)(tail - path), path);
    comparison->report(comparison->arg, &comparison->group.key, &finding);
    return ST_OK;
}

/* The new disk usually has the old one's path, and comparing it with itself would prove nothing. */
static bool is_running_volume(const char *dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/.larder/lock", dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_locked = flock(fd, LOCK_SH | LOCK_NB) && errno == EWOULDBLOCK;
    (void)close(fd);
    return is_locked;
}

static enum status cannot_read(const char *path, int error)
{
    output_error("cannot read %s: %s. Keep the disk, because it may have objects that the store "
                 "lacks",
                 path, strerror(error));
    return ST_IO;
}

static enum status visit(struct comparison *comparison, FTS *tree, FTSENT *entry)
{
    switch (entry->fts_info) {
    case FTS_F:
        return compare_file(comparison, entry);
    case FTS_D:
        if (!strcmp(entry->fts_name, ".larder"))
            comparison->has_volume = true;
        else if (!is_running_volume(entry->fts_path))
            return ST_OK;
        (void)fts_set(tree, entry, FTS_SKIP);
        return ST_OK;
    case FTS_SLNONE:
        return cannot_read(entry->fts_path, ENOENT);
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return cannot_read(entry->fts_path, entry->fts_errno);
    default:
        return ST_OK;
    }
}

static enum status walk(struct comparison *comparison, char *dir)
{
    FTS *tree = fts_open((char *[]){dir, NULL}, FTS_LOGICAL, NULL);
    if (!tree)
        return cannot_read(dir, errno);
    enum status st = ST_OK;
    FTSENT *entry;
    while (!st && (entry = fts_read(tree)))
        st = interrupt_seen() ? ST_CLOSED : visit(comparison, tree, entry);
    if (!st && errno) /* At the end of the tree, fts_read() clears errno. */
        st = cannot_read(dir, errno);
    (void)fts_close(tree);
    return st;
}

enum status old_disk_compare(char *dir, const struct scan *scan, old_disk_report *report, void *arg)
{
    struct comparison comparison = {.reader = scan_reader_new(scan), .report = report, .arg = arg};
    enum status st = comparison.reader ? walk(&comparison, dir) : ST_NO_MEMORY;
    scan_group_free(&comparison.group);
    scan_reader_free(comparison.reader);
    if (st || comparison.has_volume)
        return st;
    output_error("%s is not an old disk, because it has no volume, or only one that is running. "
                 "Mount the old disk, and give its directory",
                 dir);
    return ST_BAD_REQUEST;
}
