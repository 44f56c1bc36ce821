/*
 * Writes, removes and lists tombstone files (tombstone.h).
 *
 * A tombstone is written like an object: to a temporary file that is synced and renamed, after
 * which the directories are synced (parents.c). If two DELETEs of one key race, the larger
 * generation must win. The existing tombstone is therefore read just before the rename, and the
 * disk's lock is held over both steps.
 */
#include "volume/objects/tombstone.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/planted.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"

#define TOMBSTONES PARENTS_TOMBSTONES
enum {
    PIECE_BYTES = 64 * 1024,
    /* The limit on directory nesting. Long names are split into directories
     * (common/format/objects/name.h), which adds five levels for a 1,024-byte key. */
    DEPTH_MAX = 12
};

/* Reads the generation from a tombstone file. Returns ST_NOT_FOUND if there is no file, or
 * ST_CORRUPT unless it consists of a decimal number and a newline. */
static enum status read_generation(int root, const char *path, uint64_t *generation)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(root, path, &text);
    const char *digits = buf_text(&text);
    if (!st && (!decimal_next(&digits, generation) || strcmp(digits, "\n") != 0))
        st = ST_CORRUPT;
    return st;
}

/* --- Changing one tombstone --- */

/* The state of a change to one tombstone. */
struct tombstone {
    const struct store_op *op;
    struct subvolume *sub;
    int root; /* The disk's root directory. */
    const char *path;
    uint64_t generation;            /* The generation of the new tombstone. */
    char temp[SUBVOLUME_TEMP_NAME]; /* The name of the temporary file, or "" if there is none. */
};

/* Records and logs a disk error. Returns the status for the client. */
static enum status failed(const struct tombstone *tomb, const char *action, int err)
{
    return subvolume_error(tomb->sub, tomb->op->request, action, tomb->path, err);
}

/* Writes the new tombstone to a temporary file and syncs it. */
static enum status write_temp(struct tombstone *tomb)
{
    const struct disk *disk = subvolume_disk(tomb->sub);
    char line[32];
    size_t len = (size_t)snprintf(line, sizeof line, "%" PRIu64 "\n", tomb->generation);
    enum status st = ST_OK;

    int fd = subvolume_make_temp(tomb->sub, tomb->root, tomb->temp);
    if (fd < 0) {
        tomb->temp[0] = '\0';
        return failed(tomb, "create a temp file", errno);
    }

    for (size_t done = 0; done < len && !st;) {
        ssize_t n = disk->write(fd, line + done, len - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            st = failed(tomb, "write", n < 0 ? errno : EIO);
    }

    if (!st && disk->sync(fd))
        st = subvolume_sync_error(tomb->sub, tomb->op->request, "fsync", tomb->path, errno);
    bool is_closed = disk->close(fd) == 0;
    if (!is_closed && !st)
        st = failed(tomb, "close", errno);
    return st;
}

/* Renames the temporary file into place, unless the existing tombstone has the same or a larger
 * generation. A corrupt tombstone is replaced. The caller must hold subvolume_lock(). */
static enum status replace(struct tombstone *tomb, int dir)
{
    uint64_t current;
    struct stat info;
    /* Unlike the read, this compares names exactly on a disk that ignores letter case. */
    bool exists = !subvolume_disk(tomb->sub)->stat_at(dir, parents_name(tomb->path), &info);
    if (!exists && errno != ENOENT)
        return failed(tomb, "stat", errno);

    enum status st = exists ? read_generation(tomb->root, tomb->path, &current) : ST_NOT_FOUND;
    if (!st && current >= tomb->generation)
        return ST_OK;
    if (st && st != ST_NOT_FOUND && st != ST_CORRUPT) {
        log_event(LOG_ERROR, "tombstone", "request=%s path=\"%s\" doing=read error=\"%s\"",
                  tomb->op->request, tomb->path, status_text(st));
        return st;
    }

    if (subvolume_disk(tomb->sub)->rename(tomb->root, tomb->temp, dir, parents_name(tomb->path)))
        return failed(tomb, "rename", errno);
    tomb->temp[0] = '\0';
    return ST_OK;
}

/* Removes the tombstone. The caller must hold subvolume_lock(). */
static enum status drop(struct tombstone *tomb, int dir)
{
    if (subvolume_disk(tomb->sub)->unlink(dir, parents_name(tomb->path)) == 0)
        return ST_OK;
    return errno == ENOENT ? ST_NOT_FOUND : failed(tomb, "unlink", errno);
}

/* Runs `action` in the tombstone's directory, and then syncs that directory. It syncs even if
 * nothing changed, because another request may have made the same change and not synced yet. */
static enum status change(struct tombstone *tomb,
                          enum status (*action)(struct tombstone *tomb, int dir), bool create)
{
    struct parents p;
    enum status st = parents_open(&p, tomb->sub, tomb->root, tomb->path, create, tomb->op->request);
    if (st)
        return st;

    st = store_begin_change(tomb->op, tomb->root);
    if (!st) {
        subvolume_lock(tomb->sub);
        st = action(tomb, p.fd);
        subvolume_unlock(tomb->sub);
        owners_end_change(tomb->sub);
    }

    enum status closed = parents_close(&p, st == ST_OK || st == ST_NOT_FOUND);
    return closed ? closed : st;
}

/* Writes or removes a key's tombstone. Below TOMBSTONES, the file has the path that a replica of
 * generation 0 would have (common/format/objects/name.h). The deleted generation is stored inside
 * the file, and not in its name, so each key has at most one tombstone. The name encodes the key,
 * so the key can be recovered if the index is lost. */
static enum status update_tombstone(const struct store_op *op, const struct key *key, bool writes,
                                    uint64_t generation)
{
    SCOPED_BUF path = {};
    struct tombstone tomb = {.op = op, .root = -1, .generation = generation};
    buf_adds(&path, TOMBSTONES);
    enum status st = name_path(&path, key, 0, NAMING_LARDER, REPLICA_LABEL);
    tomb.path = buf_text(&path);

    if (!st)
        tomb.root = store_enter(op, SUBVOLUME_DELETE, &tomb.sub, &st);
    /* If the disk has no directory yet, create it, because the deletion must still be recorded. */
    if (tomb.root < 0 && st == ST_NOT_FOUND && writes)
        tomb.root = store_enter(op, SUBVOLUME_WRITE, &tomb.sub, &st);

    if (tomb.root >= 0) {
        st = ST_OK;
        if (writes)
            st = write_temp(&tomb);
        if (!st)
            st = change(&tomb, writes ? replace : drop, writes);

        if (tomb.temp[0] && subvolume_disk(tomb.sub)->unlink(tomb.root, tomb.temp)) {
            (void)failed(&tomb, "remove the temp file", errno);
            subvolume_remove_temp_later(tomb.sub, tomb.temp);
        }
        (void)subvolume_disk(tomb.sub)->close(tomb.root);
    }
    return st;
}

enum status tombstone_put(const struct store_op *op, const struct key *key, uint64_t generation)
{
    if (planted("forget-tombstone"))
        return ST_OK;
    return update_tombstone(op, key, true, generation);
}

enum status tombstone_drop(const struct store_op *op, const struct key *key)
{
    return update_tombstone(op, key, false, 0);
}

/* --- Listing the tombstones of a disk --- */

/* The state of a walk. Directories stay open while the response is sent, and entries are not
 * sorted. The walk does not use fts(3), because glibc's version mistakes a failed readdir() for the
 * end of the directory. */
struct tombstone_walk {
    const struct store_op *op; /* Owned by the caller. */
    struct subvolume *sub;
    int root;        /* The disk's root directory, or -1 if the disk has never been written to. */
    struct buf path; /* The path of the current entry, relative to `root`. */
    struct {
        DIR *dir;
        size_t len; /* The length of this directory's path. */
    } open[DEPTH_MAX];
    unsigned depth; /* The number of open directories, which is 0 at the end. */
    /* The text before the next entry. The list is sent in pieces, so the JSON writer cannot tell
     * from the buffer whether an entry needs a comma. */
    const char *prefix;
};

/* Handles a failure to read a directory or an entry. ENOENT means that a tombstone was just
 * dropped, and is harmless. Any other error must abort the response, because a rebuild that missed
 * a tombstone would bring back a deleted key. */
static enum status list_error(const struct tombstone_walk *walk, int err)
{
    if (err == ENOENT)
        return ST_OK;
    return subvolume_error(walk->sub, walk->op->request, "list", buf_text(&walk->path), err);
}

/* Opens the directory at walk->path, so that the walk continues inside it. */
static enum status descend(struct tombstone_walk *walk)
{
    if (walk->depth == DEPTH_MAX)
        return ST_OK; /* No key has a path this deep. */
    DIR *dir = disk_list(walk->root, buf_text(&walk->path), 0);
    if (!dir)
        return list_error(walk, errno);

    walk->open[walk->depth].dir = dir;
    walk->open[walk->depth++].len = walk->path.len;
    return ST_OK;
}

enum status tombstone_walk_begin(struct tombstone_walk **walk, const struct store_op *op)
{
    enum status st;
    struct tombstone_walk *w = xcalloc(1, sizeof *w);
    w->op = op;
    w->prefix = "{\"tombstones\":[\n";
    w->root = store_enter(op, SUBVOLUME_READ, &w->sub, &st);
    if (w->root >= 0) {
        buf_adds(&w->path, TOMBSTONES);
        st = descend(w);
    }

    if (st && st != ST_NOT_FOUND) {
        tombstone_walk_free(w);
        return st;
    }

    *walk = w;
    return ST_OK;
}

/* Appends the entry `name` of the current directory if it is a tombstone, or descends into it. */
static enum status visit(struct tombstone_walk *walk, struct buf *out, const char *name)
{
    struct stat info;
    uint64_t generation = 0;

    buf_addf(&walk->path, "/%s", name);
    if (fstatat(walk->root, buf_text(&walk->path), &info, AT_SYMLINK_NOFOLLOW))
        return list_error(walk, errno);
    if (S_ISDIR(info.st_mode))
        return descend(walk);
    if (!S_ISREG(info.st_mode))
        return ST_OK;

    const char *path = buf_text(&walk->path) + sizeof TOMBSTONES; /* "aa/bb/NAME" */
    enum status st = read_generation(walk->root, buf_text(&walk->path), &generation);
    if (st == ST_CORRUPT) {
        /* The file still proves that the key was deleted, so report the lowest generation. */
        log_event(LOG_ERROR, "tombstone",
                  "path=\"%s\" error=\"the tombstone is corrupt; assuming generation 0\"", path);
        generation = 0;
    } else if (st) {
        return st == ST_NOT_FOUND ? ST_OK : st;
    }

    buf_adds(out, walk->prefix);
    json_begin(out);
    json_put_text(out, "path", path);
    json_put_uint(out, "generation", generation);
    json_close_object(out);
    walk->prefix = ",\n";
    return ST_OK;
}

enum status tombstone_walk_next(struct tombstone_walk *walk, struct buf *out, bool *more)
{
    enum status st = ST_OK;
    while (!st && walk->depth > 0 && out->len < PIECE_BYTES) {
        buf_truncate(&walk->path, walk->open[walk->depth - 1].len);
        errno = 0;
        const struct dirent *entry = readdir(walk->open[walk->depth - 1].dir);
        if (!entry) {
            st = errno ? list_error(walk, errno) : ST_OK;
            (void)closedir(walk->open[--walk->depth].dir);
        } else if (entry->d_name[0] != '.') {
            st = visit(walk, out, entry->d_name);
        }
    }

    *more = walk->depth > 0;
    if (st)
        return st;

    /* The prefix is a comma only after the first entry. Without one, the list has not been
     * opened. */
    if (!*more)
        buf_adds(out, walk->prefix[0] == ',' ? "]}\n" : "{\"tombstones\":[]}\n");
    return ST_OK;
}

void tombstone_walk_free(struct tombstone_walk *walk)
{
    if (!walk)
        return;

    while (walk->depth > 0)
        (void)closedir(walk->open[--walk->depth].dir);
    buf_free(&walk->path);
    if (walk->root >= 0)
        (void)subvolume_disk(walk->sub)->close(walk->root);
    free(walk);
}
