/*
 * Writes new object files so that they survive a crash (writing.h). An object goes through these
 * steps, alone or as part of a group:
 *
 *   writing_begin      creates a temporary file on the disk
 *   writing_add        hashes and writes the data
 *   writing_finish     checks the MD5, sets the attributes and the time, and then calls:
 *     sync_files         makes the temporary file durable
 *     publish            opens or creates the directory, calls store_begin_change(), and
 *                        renames the file, which makes it visible to readers
 *     close_parents      syncs the directories, after which the write may be acknowledged
 *     save_checksums     saves the block checksums of a large object
 *
 * A crash before the rename leaves a temporary file, which the next start removes. A crash after
 * the rename leaves either the old or the new object, and never a partial one.
 *
 * Those steps commit the file system's journal twice. A group of files with new names needs only
 * one commit, if the journal flushes the disk's cache before it commits (volume/disk/journal.h):
 *
 *     write_out_all      waits until the disk has all files' data, if only in its cache
 *     publish            renames each file
 *     sync_files         commits the files and their names
 *     close_parents      finds nothing left to commit
 *
 * When write_out() returns, the file's size, extents and attributes are in the journal, ahead of
 * the rename. Any commit that includes the rename therefore makes the complete file durable,
 * whoever causes it. Both syncs still precede the response, so an acknowledged object does not
 * depend on that order.
 *
 * For a part that is written in place (in_place.h), the data goes to the upload's shared file, and
 * the temporary file becomes the stub. write_out and sync_files then apply to both files.
 */
#include "volume/objects/writing.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/planted.h"
#include "common/format/objects/compact_attribute.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/name.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"
#include "volume/objects/fragment_file.h"
#include "volume/objects/in_place.h"

/* Writeback is started after every WRITEBACK_BYTES, so that the final fsync of a large object is
 * quick. */
enum {
    WRITEBACK_BYTES = 2 * 1024 * 1024,
    LARGE = 256 * 1024, /* Larger objects are reported to disk_queue_note_large_write(). */
    RENAME_TRIES = 3
};

struct writing {
    const struct store_op *op; /* Owned by the caller. */
    struct subvolume *sub;
    const struct disk *disk;
    int root; /* The disk's root directory. */
    int fd;   /* The temporary file, or -1 once it is closed. */
    char temp[SUBVOLUME_TEMP_NAME];
    struct place place;    /* If this has a file, the data goes there, and `fd` becomes a stub. */
    bool has_placed_parts; /* True if `fd` is the shared file of an upload. */
    bool has_just_shared;  /* See writing_has_just_shared(). */
    bool has_temp;         /* True while the temporary file exists. */
    bool has_md5;          /* True if the file system stored the MD5 attribute. */
    bool direct;           /* True while writes bypass the page cache. */
    bool pending;          /* True if the object is stored without an MD5. */
    bool cannot_share;     /* True once the file system has refused to share blocks. */
    struct md5 *md5;       /* NULL after writing_skip_md5(). */
    struct checksums *sums;
    struct checksum_draft sums_file;
    uint64_t written;
    uint64_t counted;       /* Bytes already subtracted from the disk's free space. */
    uint64_t spread;        /* Bytes for which writeback has been started. */
    struct stat info;       /* The status of the finished file; st_ino is 0 if unknown. */
    bool ready;             /* True once the file is synced or written out, and may be renamed. */
    bool written_out;       /* True if the file is synced only after its rename. */
    struct parents parents; /* The directory that the file is renamed into. */
    bool has_parents;       /* True while `parents` is open. */
};

static enum status failed(struct writing *w, const char *action, int err)
{
    return subvolume_error(w->sub, w->op->request, action, w->op->file, err);
}

/* --- Beginning --- */

enum status writing_begin(struct writing **writing, const struct store_op *op)
{
    enum status st = ST_INTERNAL; /* This is the result if OpenSSL lacks MD5. */
    struct writing *w = xmalloc(sizeof *w);
    *w = (struct writing){
        .op = op, .fd = -1, .place.fd = -1, .md5 = md5_new(), .sums = checksums_new()};

    w->root = -1;
    if (w->md5)
        w->root = store_enter(op, SUBVOLUME_WRITE, &w->sub, &st);
    if (w->root >= 0) {
        w->disk = subvolume_disk(w->sub);
        w->sums_file.root = &w->root;
        w->fd = subvolume_make_temp(w->sub, w->root, w->temp);
        w->has_temp = w->fd >= 0;
        st = w->has_temp ? ST_OK : failed(w, "create a temp file", errno);
    }
    if (w->has_temp && label_is_fragment(path_label(op->file)))
        st = fragment_file_prepare(w->sub, op);

    if (w->has_temp && !st)
        *writing = w;
    else
        writing_abort(w);
    return st;
}

void writing_try_in_place(struct writing *w, uint64_t size)
{
    w->place = in_place_begin(w->op, w->root, w->temp, size);
}

bool writing_move_to_place(struct writing *w, uint64_t size, uint64_t offset)
{
    w->place = in_place_begin_move(w->op, w->root, w->temp, size);
    w->cannot_share = true;
    return w->place.fd >= 0 && w->place.offset == offset;
}

int writing_lock_upload(const struct writing *w, const char *upload)
{
    return in_place_lock(w->disk, w->root, upload);
}

enum status writing_take_placed(struct writing *w, int lock, size_t count, uint64_t size)
{
    char temp[SUBVOLUME_TEMP_NAME];
    subvolume_name_temp(w->sub, temp);
    int shared = in_place_take(w->disk, w->root, lock, count, temp);
    if (shared < 0)
        return ST_NOT_FOUND;

    (void)w->disk->close(w->fd);
    if (w->disk->unlink(w->root, w->temp))
        subvolume_remove_temp_later(w->sub, w->temp);

    memcpy(w->temp, temp, sizeof temp);
    w->fd = shared;
    w->has_placed_parts = true;
    writing_bypass_cache(w);
    if (w->disk->truncate(shared, (off_t)size))
        return failed(w, "truncate", errno);
    return ST_OK;
}

/* --- Adding --- */

/* Returns true if the object is a part that is written to its place in a shared file
 * (in_place.h). */
static bool is_placed(const struct writing *w)
{
    return w->place.fd >= 0;
}

static int data_file(const struct writing *w)
{
    return is_placed(w) ? w->place.fd : w->fd;
}

void writing_bypass_cache(struct writing *w)
{
    w->direct = w->disk->set_direct(data_file(w), true) == 0;
}

void writing_skip_md5(struct writing *w)
{
    md5_free(w->md5);
    w->md5 = NULL;
}

void writing_defer_md5(struct writing *w, uint64_t size)
{
    struct subvolume_report disk;
    subvolume_report(w->sub, &disk);
    w->pending = size > CHECKSUMS_ABOVE && !disk.no_attributes;
    if (w->pending)
        writing_skip_md5(w);
}

/* Switches back to writing through the page cache. */
static void end_direct(struct writing *w)
{
    (void)w->disk->set_direct(data_file(w), false); /* If this fails, the next write fails too. */
    w->direct = false;
}

static enum status write_all(struct writing *w, const char *data, size_t len)
{
    while (len > 0) {
        /* O_DIRECT needs an aligned address and length, which the end of an object rarely has. */
        if (w->direct && ((uintptr_t)data | len) % WRITING_BLOCK != 0)
            end_direct(w);
        ssize_t n = w->disk->write(data_file(w), data, len);

        /* The file system does not support O_DIRECT. */
        if (n < 0 && errno == EINVAL && w->direct) {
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
    if (w->md5)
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

/* Updates the free space and starts writeback. Free space is measured only once per second, and
 * fast writers could use up the reserve between two measurements. So while a large object is being
 * written, its bytes are subtracted from the free space of every disk on the same file system. */
static enum status after_write(struct writing *w)
{
    if (w->written - w->counted >= WRITEBACK_BYTES) {
        subvolumes_each(w->op->disks, count_on_same_disk, w);
        w->counted = w->written;
    }
    if (w->direct || w->written - w->spread < WRITEBACK_BYTES)
        return ST_OK;

    uint64_t start = w->spread + (is_placed(w) ? w->place.offset : 0);
    if (w->disk->start_writeback(data_file(w), start, w->written - w->spread)) {
        bool is_unsupported = errno == ENOSYS || errno == EINVAL || errno == ESPIPE ||
                              errno == EOPNOTSUPP || errno == EPERM;
        if (!is_unsupported)
            return failed(w, "sync_file_range", errno);
    }
    w->spread = w->written;
    return ST_OK;
}

static enum status pin_place(struct writing *w)
{
    int err = in_place_pin(&w->place, w->fd);
    if (err == ECANCELED)
        return ST_CONFLICT;
    return err ? failed(w, "lock the claim", err) : ST_OK;
}

static enum status write_to_place(struct writing *w, const char *data, size_t len)
{
    enum status st = pin_place(w);
    if (st)
        return st;

    in_place_allocate(&w->place, w->written + len);
    st = write_all(w, data, len);
    in_place_unpin(w->fd);
    return st;
}

enum status writing_add(struct writing *w, const void *data, size_t len)
{
    if (w->written + len > LARGE)
        disk_queue_note_large_write(subvolume_queue(w->sub));

    w->has_just_shared = false;
    hash(w, data, len);
    enum status st = is_placed(w) ? write_to_place(w, data, len) : write_all(w, data, len);
    if (st)
        return st;
    return after_write(w);
}

/* Returns true if the bytes at `offset` in `fd` are the very ones that come next in this file. */
static bool is_in_place(const struct writing *w, int fd, uint64_t offset)
{
    struct stat ours, theirs;
    if (!w->has_placed_parts || offset != w->written || fstat(w->fd, &ours) || fstat(fd, &theirs))
        return false;
    return ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
}

/* Appends a range of another file by sharing its blocks. After a failure, the caller writes the
 * bytes normally, which overwrites anything that was shared and reports any real disk error. */
static bool share_range(struct writing *w, int fd, uint64_t offset, size_t len)
{
    const struct file_clone_range range = {
        .src_fd = fd, .src_offset = offset, .src_length = len, .dest_offset = w->written};
    if (!is_in_place(w, fd, offset)) {
        if (w->cannot_share || len == 0 || (offset | len | w->written) % WRITING_BLOCK != 0)
            return false;
        w->cannot_share = ioctl(w->fd, FICLONERANGE, &range) != 0;
        if (w->cannot_share)
            return false;
    }
    if (lseek(w->fd, (off_t)(w->written + len), SEEK_SET) < 0)
        return false;

    w->has_just_shared = true;
    w->written += len;
    w->counted += len; /* Shared blocks take no space. */
    return true;
}

enum status writing_copy(struct writing *w, int fd, uint64_t offset, const void *data, size_t len)
{
    if (!share_range(w, fd, offset, len))
        return writing_add(w, data, len);
    hash(w, data, len);
    return ST_OK;
}

bool writing_share(struct writing *w, int fd, uint64_t offset, const char *pages, size_t blocks)
{
    if (w->md5 || w->written % CHECKSUM_BLOCK != 0)
        return false;
    if (!share_range(w, fd, offset, blocks * CHECKSUM_BLOCK))
        return false;

    checksums_add_known(w->sums, pages, blocks);
    checksum_file_spill(&w->sums_file, w->op, checksums_output(w->sums));
    return true;
}

bool writing_may_share(const struct writing *w)
{
    return !w->cannot_share;
}

bool writing_has_just_shared(const struct writing *w)
{
    return w->has_just_shared;
}

void writing_reassign(struct writing *w, const struct store_op *op)
{
    w->op = op;
}

/* --- Finishing --- */

/* Sets one attribute. If the file system has no extended attributes, it sets *supported to false
 * and succeeds, because an object is usable without them. */
static enum status set_binary_attribute(struct writing *w, const char *name, const char *value,
                                        size_t len, bool *supported)
{
    if (!*supported || w->disk->set_attribute(w->fd, name, value, len) == 0)
        return ST_OK;
    if (errno != EOPNOTSUPP && errno != ENOSYS)
        return failed(w, "set attribute", errno);
    *supported = false;
    return ST_OK;
}

static enum status set_attribute(struct writing *w, const char *name, const char *text,
                                 bool *supported)
{
    return set_binary_attribute(w, name, text, strlen(text), supported);
}

/*
 * Returns true if the file is a *sidecar*, which is an internal object that holds the lock, tags
 * and ACL of another object.
 */
static bool is_sidecar(const char *file)
{
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    return !name_parse(file, strlen(file), &key, &generation, &naming, &label) &&
           key_is_sidecar(&key);
}

/* Returns true if the object must not be stored without its headers. It cannot be decoded without
 * its Content-Encoding, and a rebuild would lose its *properties*, which are its lock, tags and
 * ACL. There are two exceptions: a sidecar has the properties in its content too, and the mark for
 * lost tags is one that a rebuild sets again. */
static bool needs_headers(const struct writing *w, const char *headers)
{
    SCOPED_BUF properties = {};
    properties_select(&properties, headers);
    bool has_properties =
        properties.len && strcmp(buf_text(&properties), PROPERTY_TAGS ": " TAGS_LOST "\n") != 0;

    return strstr(headers, "Content-Encoding: ") || (has_properties && !is_sidecar(w->op->file));
}

/* Saves the stored headers. If they do not fit, the write fails, because clients would otherwise
 * get back different metadata from what they stored. A file system without attributes may drop
 * them, unless needs_headers() objects or the object is encrypted. An encrypted object also marks
 * the volume. Without its headers, or to an earlier release, ciphertext would look like a plain
 * object. */
static enum status set_headers(struct writing *w, const char *headers)
{
    enum status st = store_add_attribute(w->sub, w->fd, w->op, "user.larder.fields", headers);
    size_t len;
    if (stored_headers_find(headers, STORED_ENCRYPTED, &len))
        return st ? st : store_mark_volume(w->op, FORMAT_CLIENT_KEYS);
    return st == ST_NOT_IMPLEMENTED && !needs_headers(w, headers) ? ST_OK : st;
}

/*
 * Sets the MD5, size and creation time as separate attributes, in an order that saves work on ext4.
 * The size and the creation time come first, because both fit in a 256-byte inode. Only the MD5
 * then goes to a separate block.
 *
 * With the MD5 first, ext4 could allocate a block only to free it again. The MD5 would fill the
 * inode, so the size and the creation time would go to a new block. Another file can have the same
 * size and creation time. ext4 shares identical attribute blocks, so it would then use that file's
 * block and free the new one.
 */
static enum status set_separate_attributes(struct writing *w, const struct writing_end *end,
                                           bool *supported)
{
    char number[32];
    (void)snprintf(number, sizeof number, "%" PRIu64, w->written);
    enum status st = set_attribute(w, "user.larder.size", number, supported);

    if (!st) { /* A leading 0 marks an object written without an epoch (volume/disk/owner.h). */
        (void)snprintf(number, sizeof number, "%s%" PRIu64, w->op->epoch.id[0] ? "" : "0",
                       loop_wall_ms());
        st = set_attribute(w, "user.larder.created", number, supported);
    }

    if (!st && w->pending) { /* Without its digest, the object could not be verified. */
        st = set_attribute(w, STORE_DIGEST_ATTRIBUTE, end->digest, supported);
        return !st && !*supported ? ST_NOT_IMPLEMENTED : st;
    }
    if (st)
        return st;
    return set_attribute(w, "user.larder.md5", end->md5, supported);
}

/* Returns the Content-Type to store, or "". The default is not stored. On ext4, that saves 5 of the
 * 90 microseconds that a write takes. */
static const char *type_to_store(const char *type)
{
    if (!type || strcmp(type, META_TYPE_DEFAULT) == 0 || strlen(type) > META_TYPE_MAX)
        return "";
    return type;
}

/* Sets the MD5, size, Content-Type and stored headers. Depending on what fits, they are all packed
 * into the compact attribute, or it has only the first two, or each is a separate attribute. The
 * compact attribute comes first, so that it gets the space in the inode. */
static enum status set_attributes(struct writing *w, const struct writing_end *end)
{
    char text[COMPACT_ATTRIBUTE_SIZE], packed[COMPACT_INODE_MAX];
    const char *type = type_to_store(end->type);
    bool is_compact = compact_attribute_format(text, end->md5, w->written, w->op->epoch.id[0]);
    size_t packed_len = 0;
    if (is_compact && end->headers)
        packed_len = compact_attribute_pack(packed, text, type, end->headers);

    bool supported = true;
    enum status st;
    if (packed_len)
        st = set_binary_attribute(w, COMPACT_ATTRIBUTE, packed, packed_len, &supported);
    else if (is_compact)
        st = set_attribute(w, COMPACT_ATTRIBUTE, text, &supported);
    else
        st = set_separate_attributes(w, end, &supported);
    w->has_md5 = supported;
    if (st || packed_len) /* The packed form includes the type and the headers. */
        return st;

    if (type[0])
        st = set_attribute(w, "user.larder.type", type, &supported);
    if (!st && end->headers)
        st = set_headers(w, end->headers);
    return st;
}

/* Marks the file as sealed or as a draft (fragment_file.h), and as unlinked. */
static enum status set_marks(struct writing *w, const struct writing_end *end)
{
    enum status st = ST_OK;
    if (end->manifest) {
        if (!fragment_file_matches(end->manifest, path_label(w->op->file), end->md5, w->written))
            return ST_DIGEST;
        st = store_add_attribute(w->sub, w->fd, w->op, MANIFEST_ATTRIBUTE, end->manifest);
    } else if (w->op->converts && label_is_fragment(path_label(w->op->file))) {
        st = store_add_attribute(w->sub, w->fd, w->op, MANIFEST_ATTRIBUTE, MANIFEST_OF_DRAFT);
    }

    if (!st && end->unlinked)
        st = store_add_attribute(w->sub, w->fd, w->op, STORE_UNLINKED_ATTRIBUTE, "1");
    return st;
}

/* A file system that lets nobody set times, such as FAT mounted for another user, keeps its own. */
static enum status set_time(struct writing *w, uint64_t time_ms)
{
    if (!time_ms)
        return ST_OK;
    if (store_set_time(w->fd, time_ms))
        return ST_OK;
    if (errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS)
        return ST_OK;
    return failed(w, "set the time", errno);
}

static enum status make_stub(struct writing *w)
{
    enum status st = pin_place(w);
    if (st)
        return st;

    int err = in_place_make_stub(&w->place, w->op->file, w->fd);
    in_place_unpin(w->fd);
    return err ? failed(w, "write the stub", err) : ST_OK;
}

/*
 * Sets the block digest and the MD5 in `end`, and returns ST_DIGEST unless they are the expected
 * ones. The MD5 has been computed, or is pending, or was given by the caller.
 */
static enum status check_digest(struct writing *w, struct writing_end *end)
{
    checksums_digest(w->sums, end->digest);
    if (end->expected_digest && strcmp(end->expected_digest, end->digest) != 0)
        return ST_DIGEST;

    if (w->md5) {
        enum status st = md5_finish_hex(w->md5, end->md5);
        if (st)
            return st;
    } else if (w->pending) {
        end->md5[0] = '\0';
        return w->written > CHECKSUMS_ABOVE ? ST_OK : ST_DIGEST; /* A part may have shrunk. */
    } else if (!end->given_md5 || md5_parse(end->given_md5, end->md5)) {
        return ST_BAD_REQUEST;
    }

    if (end->expected && strcmp(end->expected, end->md5) != 0)
        return ST_DIGEST;
    return ST_OK;
}

/* Records the finished file's inode for identify(). */
static void note_inode(struct writing *w)
{
    if (fstat(w->fd, &w->info))
        w->info.st_ino = 0;
}

static enum status close_file(struct writing *w)
{
    note_inode(w);
    int fd = w->fd;
    w->fd = -1;
    if (w->disk->close(fd))
        return failed(w, "close", errno);
    return ST_OK;
}

static enum status sync_place(struct writing *w)
{
    int err = disk_queue_sync_one(subvolume_queue(w->sub), w->disk, w->place.fd);
    return err ? subvolume_sync_error(w->sub, w->op->request, "fsync", w->op->file, err) : ST_OK;
}

/* Syncs the data and attributes of each open file that has not failed, and closes the file. */
static void sync_files(struct writing_item *list, unsigned count)
{
    struct disk_sync files[WRITING_MANY];
    struct writing_item *items[WRITING_MANY];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (!list[i].result && list[i].writing->fd >= 0) {
            files[n] = (struct disk_sync){.fd = list[i].writing->fd};
            items[n++] = &list[i];
        }

    if (n > 0 && !planted("skip-fsync"))
        disk_queue_sync(subvolume_queue(items[0]->writing->sub), items[0]->writing->disk, files, n);

    for (unsigned i = 0; i < n; i++) {
        struct writing *w = items[i]->writing;

        /* A file that was written out has been renamed, so a syncfs has covered its directory. */
        if (w->written_out)
            w->parents.whole_fs = files[i].whole_fs;

        if (files[i].err)
            items[i]->result =
                subvolume_sync_error(w->sub, w->op->request, "fsync", w->op->file, files[i].err);
        else
            items[i]->result = close_file(w);
        if (!items[i]->result && is_placed(w))
            items[i]->result = sync_place(w);
        w->ready = items[i]->result == ST_OK;
    }
}

/* Returns true if the file may be synced after its rename. An intent must cover it, which
 * is not always so for a repair, and it must not replace a file. Even a disk that breaks the
 * journal's order then cannot tear an acknowledged file. */
static bool may_sync_after_rename(const struct writing *w)
{
    if (!w->op->has_intent || !disk_queue_may_write_out(subvolume_queue(w->sub), w->disk, w->fd))
        return false;

    struct stat info;
    return w->disk->stat_at(w->root, w->op->file, &info) && errno == ENOENT;
}

/* If one file must be synced before its rename, the others can share that commit. */
static bool may_sync_all_after_rename(const struct writing_item *list, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        if (!list[i].result && !may_sync_after_rename(list[i].writing))
            return false;
    return true;
}

/* Makes the file ready for its rename without flushing the disk's cache. */
static enum status write_out(struct writing *w)
{
    int err = 0;
    if (!planted("skip-write-out"))
        err = disk_queue_write_out(subvolume_queue(w->sub), w->disk, w->fd);
    if (!err && is_placed(w))
        err = disk_queue_write_out(subvolume_queue(w->sub), w->disk, w->place.fd);

    if (err)
        return subvolume_sync_error(w->sub, w->op->request, "sync_file_range", w->op->file, err);

    note_inode(w);
    w->ready = w->written_out = true;
    return ST_OK;
}

static enum status start_write_out(struct writing *w)
{
    int err = disk_queue_start_write_out(subvolume_queue(w->sub), w->disk, w->fd);
    if (err)
        return subvolume_sync_error(w->sub, w->op->request, "sync_file_range", w->op->file, err);
    return ST_OK;
}

/* Starts all writes before it waits for any, so that the disk can sort them. */
static void write_out_all(struct writing_item *list, unsigned count)
{
    if (count > 1 && planted("rename-batch-early")) {
        for (unsigned i = 0; i < count; i++)
            list[i].writing->ready = list[i].writing->written_out = !list[i].result;
        return;
    }

    bool starts_early = count > 1 && !planted("skip-write-out");
    for (unsigned i = 0; starts_early && i < count; i++)
        if (!list[i].result)
            list[i].result = start_write_out(list[i].writing);

    for (unsigned i = 0; i < count; i++)
        if (!list[i].result)
            list[i].result = write_out(list[i].writing);
}

/*
 * Checks the file that a conversion has found under its name, whose status is `info`. Returns
 * ST_CONFLICT unless it has the same bytes and time, because the pull may be a late one, and the
 * file may belong to a newer object.
 *
 * Sets *keep if the existing file stays instead of being replaced. A fragment is kept, because it
 * may be sealed at any moment, and the proof will read it. It must therefore have the right
 * attributes too. Nothing would read a replica before the fragments are removed, so that is
 * replaced.
 */
static enum status check_leftover(struct writing *w, const struct stat *info,
                                  const struct writing_end *end, bool *keep)
{
    struct store_object old;
    if (!S_ISREG(info->st_mode) || info->st_mtim.tv_sec != w->info.st_mtim.tv_sec ||
        info->st_mtim.tv_nsec != w->info.st_mtim.tv_nsec)
        return ST_CONFLICT;

    int fd = w->disk->open(w->root, w->op->file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    if (fd < 0)
        return failed(w, "open", errno);
    enum status st = store_describe(w->sub, fd, w->op, &old);
    (void)w->disk->close(fd);
    if (st)
        return st;

    const char *hash = old.attributes.digest[0] ? end->digest : end->md5;
    if (strcmp(store_content_hash(&old.attributes), hash) != 0 ||
        (old.attributes.unlinked && !end->unlinked))
        return ST_CONFLICT;

    *keep = label_is_fragment(path_label(w->op->file));
    bool is_complete = old.size == w->written && old.attributes.unlinked == end->unlinked &&
                       !strcmp(old.attributes.type, type_to_store(end->type)) &&
                       !strcmp(old.headers, end->headers ? end->headers : "") &&
                       (!end->manifest || !strcmp(old.attributes.manifest, end->manifest));
    return *keep && !is_complete ? ST_CONFLICT : ST_OK;
}

/* Renames the temporary file into the open directory. */
static enum status rename_into(struct writing *w, const struct parents *p, struct writing_end *end)
{
    const char *name = parents_name(w->op->file);
    struct stat info;
    end->replaced = false;
    if (w->disk->stat_at(p->fd, name, &info) == 0) {
        if (S_ISDIR(info.st_mode))
            return ST_CONFLICT;
        end->replaced = true;
        bool keep = false;
        enum status st = ST_OK;
        if (w->op->converts)
            st = check_leftover(w, &info, end, &keep);
        if (st || keep)
            return st;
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

/* Sets *stored to the identity of the published file. It needs a new stat, because the rename
 * changed the ctime. If another write has already replaced the file, stored->inode is set to 0.
 * Durability does not depend on this call, so it does not go through disk.h. */
static void identify(const struct writing *w, const struct parents *p, struct verified_file *stored)
{
    struct stat info;
    stored->inode = 0;
    if (w->info.st_ino != 0 &&
        fstatat(p->fd, parents_name(w->op->file), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
        info.st_ino == w->info.st_ino && info.st_dev == w->info.st_dev)
        *stored = store_identify_file(&info);
}

/* Renames the file to its final name. Returns ST_NOT_FOUND if the directory was removed between
 * opening it and the rename. Whatever the result, the caller must close w->parents if
 * w->has_parents is set. */
static enum status publish(struct writing *w, struct writing_end *end)
{
    enum status st = parents_open(&w->parents, w->sub, w->root, w->op->file, true, w->op->request);
    w->has_parents = st == ST_OK;
    if (!st)
        st = store_begin_change(w->op, w->root);
    if (!st) {
        st = owners_prepare_creation(w->sub, w->root, &w->op->epoch, w->op->file);
        if (!st)
            st = rename_into(w, &w->parents, end);
        owners_end_change(w->sub);
    }
    if (!st)
        identify(w, &w->parents, &end->stored);
    return st;
}

/* Syncs and closes the directories that publish() opened. */
static void close_parents(struct writing_item *list, unsigned count)
{
    struct parents *placed[WRITING_MANY];
    unsigned n = 0;
    for (unsigned i = 0; i < count; i++)
        if (list[i].writing->has_parents) {
            placed[n] = &list[i].writing->parents;
            placed[n]->is_committed = list[i].writing->written_out;
            placed[n++]->changed = list[i].result == ST_OK;
        }

    if (n > 0)
        parents_close_many(placed, n);

    for (unsigned i = 0; i < count; i++) {
        struct writing *w = list[i].writing;
        if (w->has_parents && w->parents.result)
            list[i].result = w->parents.result;
        w->has_parents = false;
    }
}

/* Publishes all files that are ready. A file is retried if its directory disappeared. */
static void publish_all(struct writing_item *list, unsigned count)
{
    for (int tries = 0; tries < RENAME_TRIES; tries++) {
        for (unsigned i = 0; i < count; i++)
            if (list[i].writing->ready && (tries == 0 || list[i].result == ST_NOT_FOUND))
                list[i].result = publish(list[i].writing, list[i].end);
        sync_files(list, count); /* Only a file that was written out is still open. */
        close_parents(list, count);
    }

    for (unsigned i = 0; i < count; i++)
        if (list[i].writing->ready && list[i].result == ST_NOT_FOUND) {
            (void)failed(list[i].writing, "rename", ENOENT);
            list[i].result = ST_CONFLICT;
        }
}

/*
 * Saves the block checksums of a large object, or removes those of the object that it replaces. A
 * failure matters only if the MD5 is pending, because those checksums must be durable.
 */
static enum status save_checksums(struct writing *w, const struct writing_end *end)
{
    if (w->pending) {
        checksums_finish_pending(w->sums);
        w->sums_file.durable = true;
        bool is_saved = checksum_file_commit(&w->sums_file, w->op, checksums_output(w->sums));
        return is_saved ? ST_OK : ST_IO;
    }

    if (w->written > CHECKSUMS_ABOVE && w->has_md5) {
        checksums_finish(w->sums, end->md5);
        (void)checksum_file_commit(&w->sums_file, w->op, checksums_output(w->sums));
    } else if (end->replaced) {
        checksum_file_remove(w->op, w->root);
    }
    return ST_OK;
}

void writing_abort(struct writing *w)
{
    if (!w)
        return;

    if (w->fd >= 0)
        (void)w->disk->close(w->fd); /* The file is being discarded, so an error does not matter. */
    if (is_placed(w))
        in_place_end(&w->place);
    if (w->has_temp && w->disk->unlink(w->root, w->temp)) {
        (void)failed(w, "remove the temp file", errno);
        subvolume_remove_temp_later(w->sub, w->temp);
    }

    if (w->root >= 0)
        (void)w->disk->close(w->root);
    checksum_file_discard(&w->sums_file, w->op);
    checksums_free(w->sums);
    md5_free(w->md5);
    free(w);
}

void writing_finish_many(struct writing_item *list, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct writing_item *item = &list[i];
        item->end->stored.inode = 0;
        item->end->is_placed = is_placed(item->writing);
        item->result = check_digest(item->writing, item->end);
        if (!item->result && item->end->is_placed)
            item->result = make_stub(item->writing);
        if (!item->result)
            item->result = set_attributes(item->writing, item->end);
        if (!item->result)
            item->result = set_marks(item->writing, item->end);
        if (!item->result)
            item->result = set_time(item->writing, item->end->time_ms);
    }

    if (may_sync_all_after_rename(list, count))
        write_out_all(list, count);
    else
        sync_files(list, count);
    publish_all(list, count);

    for (unsigned i = 0; i < count; i++) {
        struct writing *w = list[i].writing;
        if (!list[i].result) {
            subvolume_note_written(w->sub, w->written - w->counted);

            /* An ordinary file may have replaced a stub, whose place is then free. */
            if (!is_placed(w))
                in_place_release(w->op, w->root);
            list[i].result = save_checksums(w, list[i].end);
        }
        writing_abort(w);
        list[i].writing = NULL;
    }
}

enum status writing_finish(struct writing *w, struct writing_end *end)
{
    struct writing_item item = {.writing = w, .end = end};
    writing_finish_many(&item, 1);
    return item.result;
}
