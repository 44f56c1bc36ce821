/*
 * Compares replaced disks with the store; see old_disk.h. The files that the store lacks go into a
 * second scan, which groups them by version, so that overwritten ones can be left out.
 */
#include "tools/larder/recovery/old_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/format/placement/placement.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/examine.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { LOCATIONS_MAX = 4096 };

struct comparison {
    struct scan_reader *store;
    struct scan_group group;
    struct scan *unknown;
    struct location locations[LOCATIONS_MAX]; /* The directories that contain "aa/bb/NAME". */
    uint32_t location_count;
    size_t dir_len;   /* The length of the current argument, without trailing slashes. */
    bool has_objects; /* Whether that directory has any. */
    bool has_volume;  /* Whether that directory has a volume that is not running. */
    bool is_incomplete;
};

/* Reports a path that cannot be compared, and marks the comparison as incomplete. Returns ST_OK,
 * because the rest of a failing disk is still worth comparing. */
static enum status skip(struct comparison *comparison, const char *path, const char *why)
{
    output_error("cannot compare '%s': %s. Keep the disk, because it may have objects that the "
                 "store lacks",
                 path, why);
    comparison->is_incomplete = true;
    return ST_OK;
}

/* --- One file --- */

/* Returns true if `a` was written before `b`. If either has generation 0, their times decide,
 * because a key that was removed completely starts again at that generation. The times are compared
 * in whole seconds, because a listing is no more precise. */
static bool is_older(const struct scan_file *a, const struct scan_file *b)
{
    if ((a->generation && b->generation) || a->modified / 1000 == b->modified / 1000)
        return a->generation < b->generation;
    return a->modified < b->modified;
}

/* Returns true if the store has a visible object with a file that is at least as new as `old`.
 * Garbage does not count, because the master is about to remove it. */
static bool is_known(const struct scan_group *store, const struct scan_file *old)
{
    for (size_t i = 0; i < store->files.count && info_is_visible(&store->record); i++) {
        const struct scan_file *file = &store->files.items[i];
        if (file->generation <= store->record.generation && !is_older(file, old))
            return true;
    }
    return false;
}

/* Makes the first `len` bytes of `path` the last location. */
static enum status enter_location(struct comparison *comparison, const char *path, size_t len)
{
    struct location location = {0};
    uint32_t count = comparison->location_count;
    (void)snprintf(location.name, sizeof location.name, "%.*s", (int)len, path);
    if (len > VOLUME_NAME_MAX || count == LOCATIONS_MAX) {
        output_error("cannot compare %s, because the limit is %d disks, with paths of %d bytes. "
                     "Give fewer or shorter directories",
                     location.name, LOCATIONS_MAX - 1, VOLUME_NAME_MAX);
        return ST_BAD_REQUEST;
    }
    if (!count || strcmp(comparison->locations[count - 1].name, location.name) != 0)
        comparison->locations[comparison->location_count++] = location;
    return ST_OK;
}

/* Records a file of the old disk, unless the store has that object or a newer one. Each tail of the
 * path is tried as "/aa/bb/NAME". */
static enum status compare_file(struct comparison *comparison, const FTSENT *entry)
{
    struct scan_file file = {.modified = (uint64_t)entry->fts_statp->st_mtime * 1000};
    struct key key, home;
    enum status st = ST_NOT_FOUND;
    const char *path = entry->fts_path, *tail = strchr(path + comparison->dir_len, '/');
    while (tail && (st = name_parse(tail, strlen(tail), &key, &file.generation, &file.naming,
                                    &file.label)) == ST_NOT_FOUND)
        tail = strchr(tail + 1, '/');
    if (!tail)
        return strstr(path, "/lost+found/")
                   ? skip(comparison, path, "fsck could not recover its name")
                   : ST_OK;
    comparison->has_objects = true;
    if (!st)
        st =
            scan_lookup(comparison->store, scan_home_key(&home, &key, file.generation, file.naming),
                        &comparison->group);
    if (st || is_known(&comparison->group, &file) ||
        (st = enter_location(comparison, path, (size_t)(tail - path))))
        return st;
    return scan_add(comparison->unknown, SCAN_FILE, &key, comparison->location_count - 1, &file);
}

/* --- One directory --- */

bool old_disk_is_locked(const char *dir, const char *relative)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s/.larder/lock", dir, relative);
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_refused = flock(fd, LOCK_SH | LOCK_NB) && errno == EWOULDBLOCK;
    (void)close(fd);
    return is_refused;
}

/* Returns true if a volume server has locked the directory. The new disk usually has the old one's
 * path, and comparing it with itself would prove nothing. */
static bool is_in_use(const FTSENT *dir)
{
    return old_disk_is_locked(dir->fts_path, ".") ||
           (dir->fts_level == FTS_ROOTLEVEL && old_disk_is_locked(dir->fts_path, ".."));
}

static enum status visit(struct comparison *comparison, FTS *tree, FTSENT *entry)
{
    switch (entry->fts_info) {
    case FTS_F:
        return compare_file(comparison, entry);
    case FTS_D:
        comparison->has_volume |= !strcmp(entry->fts_name, ".larder");
        if (!strcmp(entry->fts_name, ".larder") || is_in_use(entry))
            (void)fts_set(tree, entry, FTS_SKIP);
        else if (inventory_is_disk_name(entry->fts_name) && !fts_children(tree, FTS_NAMEONLY) &&
                 !errno)
            return skip(comparison, entry->fts_path, "it is empty, so its disk is not mounted");
        return ST_OK;
    case FTS_SLNONE:
        return skip(comparison, entry->fts_path, "the link's target does not exist");
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return skip(comparison, entry->fts_path, strerror(entry->fts_errno));
    default:
        return ST_OK;
    }
}

static enum status walk(struct comparison *comparison, char *dir, bool accepts_empty)
{
    FTS *tree = fts_open((char *[]){dir, NULL}, FTS_LOGICAL, NULL);
    if (!tree)
        return skip(comparison, dir, strerror(errno));
    comparison->has_objects = comparison->has_volume = false;
    comparison->dir_len = strlen(dir);
    while (comparison->dir_len && dir[comparison->dir_len - 1] == '/')
        comparison->dir_len--;
    enum status st = ST_OK;
    FTSENT *entry;
    while (!st && (entry = fts_read(tree)))
        st = interrupt_seen() ? ST_CLOSED : visit(comparison, tree, entry);
    if (!st && errno) /* At the end of the tree, fts_read() clears errno. */
        st = skip(comparison, dir, strerror(errno));
    (void)fts_close(tree);
    if (st || comparison->has_objects || comparison->is_incomplete)
        return st;
    if (accepts_empty && comparison->has_volume) {
        say("The volume in %s has no objects.\n", dir);
        return ST_OK;
    }
    output_error("cannot compare %s, because it has no volume with objects, or only one that is "
                 "running. Mount the old disk, and give its directory",
                 dir);
    return ST_BAD_REQUEST;
}

/* --- The report --- */

/* Returns false for a delete marker, a duplicate, or a file that has been overwritten. Uploading an
 * overwritten file would hide the loss of its successor. */
static bool is_worth_naming(const struct scan_list *files, size_t i)
{
    const struct scan_file *file = &files->items[i];
    for (size_t j = 0; j < files->count; j++) {
        const struct scan_file *other = &files->items[j];
        if (other->generation > file->generation && is_older(file, other))
            return false;
        if (j < i && other->generation == file->generation && !is_older(other, file) &&
            label_equal(other->label, file->label))
            return false;
    }
    return !naming_is_marker(file->naming);
}

static void report_group(const struct old_disks *disks, const struct scan_group *group)
{
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *file = &group->files.items[i];
        struct finding finding = {.problem = PROBLEM_UNKNOWN,
                                  .generation = file->generation,
                                  .naming = file->naming,
                                  .label = file->label,
                                  .detail = "the store has lost or deleted this object"};
        (void)snprintf(finding.location, sizeof finding.location, "%s", file->location);
        if (is_worth_naming(&group->files, i))
            disks->report(disks->arg, &group->key, &finding);
    }
}

static enum status report(const struct old_disks *disks, struct comparison *comparison)
{
    struct scan_reader *reader = scan_reader_new(comparison->unknown);
    enum status st = reader ? ST_OK : ST_NO_MEMORY;
    while (!st && !(st = scan_next(reader, &comparison->group)))
        report_group(disks, &comparison->group);
    scan_reader_free(reader);
    if (st != ST_NOT_FOUND)
        return st;
    return comparison->is_incomplete ? ST_IO : ST_OK;
}

enum status old_disks_compare(const struct old_disks *disks, const struct scan *store)
{
    struct comparison *comparison = calloc(1, sizeof *comparison);
    if (!comparison)
        return ST_NO_MEMORY;
    comparison->store = scan_reader_new(store);
    enum status st = ST_NO_MEMORY;
    if (comparison->store)
        st = scan_open_temporary(&comparison->unknown, disks->scratch, comparison->locations,
                                 LOCATIONS_MAX);
    for (size_t i = 0; i < disks->count && !st; i++)
        st = walk(comparison, disks->dirs[i], disks->accepts_empty);
    if (!st && !(st = scan_flush(comparison->unknown)))
        st = report(disks, comparison);
    scan_group_free(&comparison->group);
    scan_reader_free(comparison->store);
    scan_discard(comparison->unknown);
    free(comparison);
    return st;
}
