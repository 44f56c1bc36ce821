/*
 * A tombstone is replaced like a value: temp file, fsync, rename, fsync of the directories
 * (parents.c). Only a larger generation may replace it: two DELETEs of one key, each with its own
 * generation, must leave the larger. So what is there is read just before the rename, and no other
 * one comes in between.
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

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/planted.h"
#include "common/base/text.h"
#include "common/format/key.h"
#include "common/format/name.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"

#define TOMBSTONES ".larder/tombstones"
enum {
    PIECE_BYTES = 64 * 1024,
    DEPTH_MAX = 12 /* of directories: names of 1,024 bytes are cut five times */
};

/* ST_NOT_FOUND; ST_CORRUPT where it is anything but a decimal number and a newline. */
static enum status read_generation(int root, const char *path, uint64_t *generation)
{
    struct buf text = BUF_INIT;
    enum status st = durable_read(root, path, &text);
    const char *digits = buf_text(&text);
    if (!st && (!decimal_next(&digits, generation) || strcmp(digits, "\n") != 0))
        st = ST_CORRUPT;
    buf_free(&text);
    return st;
}

/* --- One key's --- */

/* What is done to the tombstone of one key; on the stack. */
struct work {
    const struct store_at *at;
    struct subvolume *sub;
    int root; /* the subvolume's directory */
    const char *path;
    uint64_t generation;            /* of the new one */
    char temp[SUBVOLUME_TEMP_NAME]; /* "" where there is none (any more) */
};

/* Notes and logs an error; the status for the client. */
static enum status failed(const struct work *work, const char *doing, int err)
{
    return subvolume_error(work->sub, work->at->request, doing, work->path, err);
}

/* The new one as a temp file, with its content on the disk. */
static enum status write_temp(struct work *work)
{
    const struct disk *disk = subvolume_disk(work->sub);
    char line[32];
    size_t len = (size_t)snprintf(line, sizeof line, "%" PRIu64 "\n", work->generation);
    enum status st = ST_OK;
    int fd = subvolume_make_temp(work->sub, work->root, work->temp);
    if (fd < 0) {
        work->temp[0] = '\0';
        return failed(work, "make a temp file", errno);
    }
    for (size_t done = 0; done < len && !st;) {
        ssize_t n = disk->write(fd, line + done, len - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            st = failed(work, "write", n < 0 ? errno : EIO);
    }
    if (!st && disk->sync(fd))
        st = subvolume_sync_error(work->sub, work->at->request, "fsync", work->path, errno);
    if (disk->close(fd) && !st)
        st = failed(work, "close", errno);
    return st;
}

/* With subvolume_lock(). One that says nothing (damaged) is replaced: what is asked for now is
 * known for certain. */
static enum status replace(struct work *work, int dir)
{
    uint64_t before;
    enum status st = read_generation(work->root, work->path, &before);
    if (!st && before >= work->generation)
        return ST_OK;
    if (st && st != ST_NOT_FOUND && st != ST_CORRUPT) {
        log_event(LOG_ERROR, "tombstone", "request=%s path=\"%s\" doing=read error=\"%s\"",
                  work->at->request, work->path, status_text(st));
        return st;
    }
    if (subvolume_disk(work->sub)->rename(work->root, work->temp, dir, parents_name(work->path)))
        return failed(work, "rename", errno);
    work->temp[0] = '\0';
    return ST_OK;
}

/* With subvolume_lock(). */
static enum status drop(struct work *work, int dir)
{
    if (subvolume_disk(work->sub)->unlink(dir, parents_name(work->path)) == 0)
        return ST_OK;
    return errno == ENOENT ? ST_NOT_FOUND : failed(work, "unlink", errno);
}

/* The directory is synced also where nothing was changed: another may have done so without an fsync
 * yet. Directories stay, as those of values. */
static enum status change(struct work *work, enum status (*how)(struct work *work, int dir),
                          bool make)
{
    struct parents p;
    enum status st = parents_open(&p, work->sub, work->root, work->path, make, work->at->request);
    if (st)
        return st;
    st = store_begin_change(work->at, work->root);
    if (!st) {
        subvolume_lock(work->sub);
        st = how(work, p.fd);
        subvolume_unlock(work->sub);
        owners_end_change(work->sub);
    }
    enum status closed = parents_close(&p, st == ST_OK || st == ST_NOT_FOUND);
    return closed ? closed : st;
}

/* Where a key's tombstone stands: under the name of its generation 0, whatever was deleted. So
 * there is one a key, and its name tells the key after the loss of an index. */
static enum status work_on(const struct store_at *at, const struct key *key, bool puts,
                           uint64_t generation)
{
    struct buf path = BUF_INIT;
    struct work work = {.at = at, .root = -1, .generation = generation};
    buf_adds(&path, TOMBSTONES);
    enum status st = name_path(&path, key, 0, NAMING_LARDER);
    if (!st && !buf_ok(&path))
        st = ST_NO_MEMORY;
    work.path = buf_text(&path);
    if (!st)
        work.root = store_enter(at, SUBVOLUME_DELETE, &work.sub, &st);
    /* A disk that has no directory yet gets one: the deletion must be kept all the same. */
    if (work.root < 0 && st == ST_NOT_FOUND && puts)
        work.root = store_enter(at, SUBVOLUME_WRITE, &work.sub, &st);
    if (work.root >= 0) {
        st = puts ? write_temp(&work) : ST_OK;
        if (!st)
            st = change(&work, puts ? replace : drop, puts);
        if (work.temp[0] && subvolume_disk(work.sub)->unlink(work.root, work.temp))
            (void)failed(&work, "remove the temp file", errno);
        (void)subvolume_disk(work.sub)->close(work.root);
    }
    buf_free(&path);
    return st;
}

enum status tombstone_put(const struct store_at *at, const struct key *key, uint64_t generation)
{
    return planted("forget-tombstone") ? ST_OK : work_on(at, key, true, generation);
}

enum status tombstone_drop(const struct store_at *at, const struct key *key)
{
    return work_on(at, key, false, 0);
}

/* --- All of a subvolume --- */

/* Directories are kept open while the answer leaves, as that of a listing is. Nothing is sorted.
 * Not by fts(3): glibc's takes a readdir that fails for the end of the directory. */
struct tombstone_walk {
    const struct store_at *at; /* the caller's */
    struct subvolume *sub;
    int root;        /* the subvolume's directory; -1: nothing was ever written there */
    struct buf path; /* of the entry at hand, below `root` */
    struct {
        DIR *dir;
        size_t len; /* of its path */
    } open[DEPTH_MAX];
    unsigned depth;     /* so many are open; 0 at the end */
    const char *before; /* what comes before the next one */
};

/* What cannot be read ends the walk with an error, so the connection is cut: a rebuild that missed
 * a tombstone would bring a deleted key back. What is not there was dropped meanwhile. */
static enum status unlisted(const struct tombstone_walk *walk, int err)
{
    return err == ENOENT
               ? ST_OK
               : subvolume_error(walk->sub, walk->at->request, "list", buf_text(&walk->path), err);
}

static enum status descend(struct tombstone_walk *walk)
{
    if (walk->depth == DEPTH_MAX)
        return ST_OK; /* no key has such a name */
    DIR *dir = disk_list(walk->root, buf_text(&walk->path), 0);
    if (!dir)
        return unlisted(walk, errno);
    walk->open[walk->depth].dir = dir;
    walk->open[walk->depth++].len = walk->path.len;
    return ST_OK;
}

enum status tombstone_walk_begin(struct tombstone_walk **walk, const struct store_at *at)
{
    enum status st;
    struct tombstone_walk *w = calloc(1, sizeof *w);
    if (!w)
        return ST_NO_MEMORY;
    w->at = at;
    w->before = "{\"tombstones\": [\n";
    w->root = store_enter(at, SUBVOLUME_READ, &w->sub, &st);
    if (w->root >= 0) {
        buf_adds(&w->path, TOMBSTONES);
        st = buf_ok(&w->path) ? descend(w) : ST_NO_MEMORY;
    }
    if (st && st != ST_NOT_FOUND) {
        tombstone_walk_free(w);
        return st;
    }
    *walk = w;
    return ST_OK;
}

static enum status visit(struct tombstone_walk *walk, struct buf *out, const char *name)
{
    struct stat is;
    uint64_t generation = 0;
    buf_addf(&walk->path, "/%s", name);
    if (!buf_ok(&walk->path))
        return ST_NO_MEMORY;
    if (fstatat(walk->root, buf_text(&walk->path), &is, AT_SYMLINK_NOFOLLOW))
        return unlisted(walk, errno);
    if (!S_ISREG(is.st_mode))
        return S_ISDIR(is.st_mode) ? descend(walk) : ST_OK;
    const char *path = buf_text(&walk->path) + sizeof TOMBSTONES; /* "aa/bb/NAME" */
    enum status st = read_generation(walk->root, buf_text(&walk->path), &generation);
    if (st == ST_CORRUPT) {
        /* That something was deleted is all that it says: the first version, at least. */
        log_event(LOG_ERROR, "tombstone", "path=\"%s\" error=\"no number in it, taken as 0\"",
                  path);
        generation = 0;
    } else if (st) {
        return st == ST_NOT_FOUND ? ST_OK : st;
    }
    buf_addf(out, "%s{\"path\": ", walk->before);
    json_add_string(out, path, strlen(path));
    buf_addf(out, ", \"generation\": %" PRIu64 "}", generation);
    walk->before = ",\n";
    return ST_OK;
}

/* A piece ends with the entry that makes it so long. */
enum status tombstone_walk_next(struct tombstone_walk *walk, struct buf *out, bool *more)
{
    enum status st = ST_OK;
    while (!st && walk->depth > 0 && out->len < PIECE_BYTES) {
        buf_truncate(&walk->path, walk->open[walk->depth - 1].len);
        errno = 0;
        const struct dirent *entry = readdir(walk->open[walk->depth - 1].dir);
        if (!entry) {
            st = errno ? unlisted(walk, errno) : ST_OK;
            (void)closedir(walk->open[--walk->depth].dir);
        } else if (entry->d_name[0] != '.') {
            st = visit(walk, out, entry->d_name);
        }
    }
    *more = walk->depth > 0;
    if (!st && !*more)
        buf_adds(out, walk->before[0] == ',' ? "]}\n" : "{\"tombstones\": []}\n");
    return st ? st : buf_ok(out) ? ST_OK : ST_NO_MEMORY;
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
