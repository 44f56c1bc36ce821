/*
 * The path of a value, alone or as one of many:
 *
 *   writing_begin      a temp file in the subvolume
 *   writing_add        bytes, written and hashed
 *   writing_finish     check_digest, set_attributes
 *     sync_files         the temp file is durable
 *     put_in_place       its directory is opened or made; the last question who may change the disk
 *                        (store_begin_change()); the rename: from here on readers see it
 *     close_parents      the directories are durable, and so is the name: now it may be
 *                        acknowledged
 *     save_checksums     a large object gets its block checksums
 *
 * A crash before the rename leaves a temp file, which the next start removes; one behind it the old
 * value or the new one, whole.
 */
#include "volume/objects/writing.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/planted.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"

/* A big value goes to the disk while it arrives, so that the fsync at its end does not take long.
 */
enum {
    WRITEBACK_BYTES = 2 * 1024 * 1024,
    LARGE = 256 * 1024, /* what is larger keeps others from waiting for it: see disk_queue.h */
    RENAME_TRIES = 3
};

struct writing {
    const struct store_at *op; /* the caller's */
    struct subvolume *sub;
    const struct disk *disk;
    int root; /* the subvolume's directory */
    int fd;   /* the temp file; -1 once it is closed */
    char temp[SUBVOLUME_TEMP_NAME];
    bool has_temp; /* it is there, to be removed */
    bool has_md5;  /* the file system has stored the attribute */
    bool direct;   /* past the page cache */
    struct md5 *md5;
    struct checksums *sums;
    struct checksum_draft sums_file;
    uint64_t written;
    uint64_t counted;       /* bytes that were subtracted from the free space of the disk */
    uint64_t spread;        /* bytes that are on their way to the disk */
    struct stat info;       /* of the temp file, when it was complete; st_ino 0: not known */
    bool ready;             /* complete, synced and closed: may be put in its place */
    struct parents parents; /* while it is being put there: */
    bool has_parents;       /* they are open */
};

static enum status failed(struct writing *w, const char *action, int err)
{
    return subvolume_error(w->sub, w->op->request, action, w->op->file, err);
}

/* --- Beginning --- */

enum status writing_begin(struct writing **writing, const struct store_at *op)
{
    enum status st = ST_NO_MEMORY;
    struct writing *w = malloc(sizeof *w);
    if (!w)
        return ST_NO_MEMORY;
    *w = (struct writing){.op = op, .fd = -1, .md5 = md5_new(), .sums = checksums_new()};
    w->root = w->md5 && w->sums ? store_enter(op, SUBVOLUME_WRITE, &w->sub, &st) : -1;
    if (w->root >= 0) {
        w->disk = subvolume_disk(w->sub);
        w->sums_file.root = &w->root;
        w->fd = subvolume_make_temp(w->sub, w->root, w->temp);
        w->has_temp = w->fd >= 0;
        st = w->has_temp ? ST_OK : failed(w, "create a temp file", errno);
    }
    if (w->has_temp)
        *writing = w;
    else
        writing_abort(w);
    return st;
}

/* --- Adding --- */

void writing_bypass_cache(struct writing *w)
{
    w->direct = w->disk->bypass(w->fd, true) == 0;
}

/* Through the page cache from here on. */
static void end_direct(struct writing *w)
{
    (void)w->disk->bypass(w->fd, false); /* where that fails, so does the write that follows */
    w->direct = false;
}

static enum status write_all(struct writing *w, const char *data, size_t len)
{
    while (len > 0) {
        /* O_DIRECT needs an aligned address and length, which the end of an object rarely has. */
        if (w->direct && ((uintptr_t)data | len) % WRITING_BLOCK != 0)
            end_direct(w);
        ssize_t n = w->disk->write(w->fd, data, len);
        if (n < 0 && errno == EINVAL && w->direct) { /* a file system that cannot do it */
            end_direct(w);
            continue;
        }
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return failed(w, "write", n < 0 ? errno : EIO);
        data += n;
        len -= (size_t)n;
        w->written += (uint64_t)n;
    }
    return ST_OK;
}

static void hash(struct writing *w, const void *data, size_t len)
{
    md5_update(w->md5, data, len);
    checksums_add(w->sums, data, len);
    checksum_file_spill(&w->sums_file, w->op, checksums_output(w->sums));
}

static void count_on_same_disk(void *arg, struct subvolume *sub)
{
    const struct writing *w = arg;
    if (subvolume_device(sub) == subvolume_device(w->sub))
        subvolume_note_written(sub, w->written - w->counted);
}

/* Free space is measured only once per second. Counting a large object while it grows, for every
 * subvolume on its file system, keeps fast writers from running through the reserve in between. */
static enum status after_write(struct writing *w)
{
    if (w->written - w->counted >= WRITEBACK_BYTES) {
        subvolumes_each(w->op->all, count_on_same_disk, w);
        w->counted = w->written;
    }
    if (w->direct || w->written - w->spread < WRITEBACK_BYTES)
        return ST_OK;
    if (w->disk->spread(w->fd, w->spread, w->written - w->spread) && errno != ENOSYS &&
        errno != EINVAL && errno != ESPIPE && errno != EOPNOTSUPP && errno != EPERM)
        return failed(w, "sync_file_range", errno);
    w->spread = w->written;
    return ST_OK;
}

enum status writing_add(struct writing *w, const void *data, size_t len)
{
    if (w->written + len > LARGE)
        disk_queue_large(subvolume_queue(w->sub));
    hash(w, data, len);
    enum status st = write_all(w, data, len);
    return st ? st : after_write(w);
}

/* What the kernel does not copy, for whatever reason, is written: that tells of a bad disk. */
enum status writing_copy(struct writing *w, int fd, uint64_t offset, const void *data, size_t len)
{
    off_t from = (off_t)offset;
    disk_queue_large(subvolume_queue(w->sub));
    hash(w, data, len);
    ssize_t n = copy_file_range(fd, &from, w->fd, NULL, len, 0);
    size_t copied = n > 0 ? (size_t)n : 0;
    w->written += copied;
    enum status st = write_all(w, (const char *)data + copied, len - copied);
    return st ? st : after_write(w);
}

/* --- Finishing --- */

/* Sets *supported to false where the file system has no attributes: a value is good without. */
static enum status set_attribute(struct writing *w, const char *name, const char *text,
                                 bool *supported)
{
    if (!*supported || w->disk->set_attribute(w->fd, name, text, strlen(text)) == 0)
        return ST_OK;
    if (errno != EOPNOTSUPP && errno != ENOSYS)
        return failed(w, "set attribute", errno);
    *supported = false;
    return ST_OK;
}

/* Without them the value would be another one to its readers, so they are kept or it is refused.
 * ext4 has 4 KiB at most for all attributes of a file, and says ENOSPC as for a full disk: which is
 * noticed by the next write. */
static enum status set_headers(struct writing *w, const char *headers)
{
    if (w->disk->set_attribute(w->fd, "user.larder.fields", headers, strlen(headers)) == 0)
        return ST_OK;
    switch (errno) {
    /* Without its encoding a value is no use to anybody; the others are good to have. */
    case EOPNOTSUPP:
    case ENOSYS:
        return strstr(headers, "Content-Encoding: ") ? ST_NOT_IMPLEMENTED : ST_OK;
    case ENOSPC:
    case E2BIG:
    case ERANGE:
        return ST_METADATA_TOO_LARGE;
    default:
        return failed(w, "set attribute", errno);
    }
}

/* The order is for ext4: an inode of 256 bytes has room for the first two, and what comes last
 * takes a block. With the digest first the other two went there one after the other, where files of
 * the same size and time shared a block: for each file a block was taken, and given back. */
static enum status set_attributes(struct writing *w, const struct writing_end *end)
{
    char number[32];
    bool supported = true;
    (void)snprintf(number, sizeof number, "%" PRIu64, w->written);
    enum status st = set_attribute(w, "user.larder.size", number, &supported);
    if (!st) { /* with a 0 before it where no store's master sent it (volume/disk/owner.h) */
        (void)snprintf(number, sizeof number, "%s%" PRIu64, w->op->by.id[0] ? "" : "0",
                       loop_wall_ms());
        st = set_attribute(w, "user.larder.created", number, &supported);
    }
    if (!st)
        st = set_attribute(w, "user.larder.md5", end->md5, &supported);
    w->has_md5 = supported;
    /* The usual type is what a value without one has: on ext4 the attribute is 5 of 90 us. */
    if (!st && end->type && strcmp(end->type, META_TYPE_DEFAULT) != 0 &&
        strlen(end->type) <= META_TYPE_MAX)
        st = set_attribute(w, "user.larder.type", end->type, &supported);
    return st || !end->fields ? st : set_headers(w, end->fields);
}

static enum status check_digest(struct writing *w, struct writing_end *end)
{
    unsigned char digest[MD5_SIZE];
    enum status st = md5_finish(w->md5, digest);
    if (st)
        return st;
    md5_hex(digest, end->md5);
    return end->expected && strcmp(end->expected, end->md5) != 0 ? ST_DIGEST : ST_OK;
}

/* What is to be moved is all on the disk by now; which file it is, for identify(). */
static enum status close_file(struct writing *w)
{
    if (fstat(w->fd, &w->info))
        w->info.st_ino = 0;
    int fd = w->fd;
    w->fd = -1;
    return w->disk->close(fd) ? failed(w, "close", errno) : ST_OK;
}

/* All of each file, with its attributes, onto the disk. */
static void sync_files(struct writing_last *list, unsigned count)
{
    struct disk_sync files[WRITING_MANY];
    struct writing_last *items[WRITING_MANY];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (!list[i].result) {
            files[n] = (struct disk_sync){.fd = list[i].value->fd};
            items[n++] = &list[i];
        }
    if (n > 0 && !planted("skip-fsync"))
        disk_queue_sync(subvolume_queue(items[0]->value->sub), items[0]->value->disk, files, n);
    for (unsigned i = 0; i < n; i++) {
        struct writing *w = items[i]->value;
        items[i]->result = files[i].err ? subvolume_sync_error(w->sub, w->op->request, "fsync",
                                                               w->op->file, files[i].err)
                                        : close_file(w);
        w->ready = items[i]->result == ST_OK;
    }
}

/* Moves the temp file into the open directory. */
static enum status rename_into(struct writing *w, const struct parents *p, bool *replaced)
{
    const char *name = parents_name(w->op->file);
    struct stat info;
    *replaced = false;
    if (w->disk->stat_at(p->fd, name, &info) == 0) {
        if (S_ISDIR(info.st_mode))
            return ST_CONFLICT;
        *replaced = true;
    } else if (errno != ENOENT) {
        return failed(w, "stat", errno);
    }
    if (w->disk->rename(w->root, w->temp, p->fd, name) == 0) {
        w->has_temp = false;
        return ST_OK;
    }
    if (errno == ENOENT)
        return ST_NOT_FOUND;
    if (errno == EISDIR || errno == ENOTEMPTY || errno == EEXIST)
        return ST_CONFLICT;
    return failed(w, "rename", errno);
}

/* The file under the value's name: ours, unless another has been renamed there meanwhile. The
 * rename has changed its ctime. Plain calls: nothing durable depends on them. */
static void identify(const struct writing *w, const struct parents *p, struct verified_file *stored)
{
    struct stat info;
    stored->inode = 0;
    if (w->info.st_ino != 0 &&
        fstatat(p->fd, parents_name(w->op->file), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
        info.st_ino == w->info.st_ino && info.st_dev == w->info.st_dev)
        *stored = store_identify_file(&info);
}

/* ST_NOT_FOUND: somebody has removed the directory between the open and the rename. Whatever it
 * is, w->parents is to be closed if w->placing is set. */
static enum status publish(struct writing *w, struct writing_end *end)
{
    enum status st = parents_open(&w->parents, w->sub, w->root, w->op->file, true, w->op->request);
    w->has_parents = st == ST_OK;
    if (!st)
        st = store_begin_change(w->op, w->root);
    if (!st) {
        st = rename_into(w, &w->parents, &end->replaced);
        owners_end_change(w->sub);
    }
    if (!st)
        identify(w, &w->parents, &end->stored);
    return st;
}

/* Makes durable where they are now, or that they are nowhere. */
static void close_parents(struct writing_last *list, unsigned count)
{
    struct parents *placed[WRITING_MANY];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (list[i].value->has_parents) {
            placed[n] = &list[i].value->parents;
            placed[n++]->changed = list[i].result == ST_OK;
        }
    if (n > 0)
        parents_close_many(placed, n);
    for (unsigned i = 0; i < count; i++) {
        struct writing *w = list[i].value;
        if (w->has_parents && w->parents.result)
            list[i].result = w->parents.result;
        w->has_parents = false;
    }
}

/* Those that are synced, to their places. */
static void publish_all(struct writing_last *list, unsigned count)
{
    for (int tries = 0; tries < RENAME_TRIES; tries++) {
        for (unsigned i = 0; i < count; i++)
            if (list[i].value->ready && (tries == 0 || list[i].result == ST_NOT_FOUND))
                list[i].result = publish(list[i].value, list[i].end);
        close_parents(list, count);
    }
    for (unsigned i = 0; i < count; i++)
        if (list[i].value->ready && list[i].result == ST_NOT_FOUND) {
            (void)failed(list[i].value, "rename", ENOENT);
            list[i].result = ST_CONFLICT;
        }
}

static void save_checksums(struct writing *w, const struct writing_end *end)
{
    if (w->written > CHECKSUMS_ABOVE && w->has_md5) {
        checksums_finish(w->sums, end->md5);
        (void)checksum_file_commit(&w->sums_file, w->op, checksums_output(w->sums));
    } else if (end->replaced) {
        checksum_file_remove(w->op, w->root);
    }
}

void writing_abort(struct writing *w)
{
    if (!w)
        return;
    if (w->fd >= 0)
        (void)w->disk->close(w->fd); /* what matters was synced */
    if (w->has_temp && w->disk->unlink(w->root, w->temp))
        (void)failed(w, "remove the temp file", errno);
    if (w->root >= 0)
        (void)w->disk->close(w->root);
    checksum_file_discard(&w->sums_file, w->op);
    checksums_free(w->sums);
    md5_free(w->md5);
    free(w);
}

void writing_finish_many(struct writing_last *list, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct writing_last *item = &list[i];
        item->end->stored.inode = 0;
        item->result = check_digest(item->value, item->end);
        if (!item->result)
            item->result = set_attributes(item->value, item->end);
    }
    sync_files(list, count);
    publish_all(list, count);
    for (unsigned i = 0; i < count; i++) {
        struct writing *w = list[i].value;
        if (!list[i].result) {
            subvolume_note_written(w->sub, w->written - w->counted);
            save_checksums(w, list[i].end);
        }
        writing_abort(w);
        list[i].value = NULL;
    }
}

enum status writing_finish(struct writing *w, struct writing_end *end)
{
    struct writing_last item = {.value = w, .end = end};
    writing_finish_many(&item, 1);
    return item.result;
}
