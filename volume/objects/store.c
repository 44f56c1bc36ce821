/*
 * Opens and deletes object files, and reads and updates their attributes. New objects are written
 * by writing.c.
 *
 * Every operation except store_open_cached() follows the same steps:
 *
 * 1. It enters the disk with store_enter(), which checks that the disk's state allows the operation
 *    and opens its root directory.
 * 2. It works relative to that descriptor and never uses an absolute path. A disk that is unmounted
 *    or replaced in the meantime therefore cannot be confused with another one.
 * 3. It passes unexpected errno values to subvolume_error(), which decides whether the disk has
 *    failed and which status the client gets.
 */
#include "volume/objects/store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/log.h"
#include "common/base/nanoseconds.h"
#include "common/format/objects/compact_attribute.h"
#include "common/format/reserve.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/attribute_fields.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/fragment_file.h"
#include "volume/objects/in_place.h"
#include "volume/objects/verified_cache.h"

enum subvolume_use store_use_of_reserve(const struct store_op *op)
{
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    if (name_parse(op->file, strlen(op->file), &key, &generation, &naming, &label))
        return SUBVOLUME_WRITE;

    if (label_is_fragment(label)) /* The request may allow less; see struct flow. */
        return SUBVOLUME_REPAIR;
    return reserve_is_open_to(&key, naming) ? SUBVOLUME_WRITE_RESERVE : SUBVOLUME_WRITE;
}

int store_enter(const struct store_op *op, int use, struct subvolume **sub, enum status *st)
{
    *sub = subvolumes_get(op->disks, op->subvolume);
    int root = subvolume_enter(*sub, (enum subvolume_use)use, op->request, st);
    if (root >= 0 || *st != ST_NO_SPACE || use != SUBVOLUME_WRITE)
        return root;

    /* Some files may use the reserve of a full disk. */
    enum subvolume_use with_reserve = store_use_of_reserve(op);
    if (with_reserve == SUBVOLUME_WRITE)
        return -1;
    return subvolume_enter(*sub, with_reserve, op->request, st);
}

enum status store_begin_change(const struct store_op *op, int root)
{
    const struct owners_change change = {.disks = op->disks,
                                         .subvolume = op->subvolume,
                                         .root = root,
                                         .epoch = &op->epoch,
                                         .file = op->file,
                                         .request = op->request,
                                         .exclusive = op->converts};
    return owners_begin_change(&change);
}

/* --- Attributes --- */

/* A file whose attributes are being read. */
struct source {
    struct subvolume *sub;
    int fd;
    const struct store_op *op;
    char names[512];   /* The names of its attributes, each followed by a NUL. */
    ssize_t names_len; /* If this is not positive, the names are unknown. */
};

/* Returns false only if the list of names shows that the file lacks the attribute. */
static bool may_have(const struct source *file, const char *name)
{
    return file->names_len <= 0 ||
           memmem(file->names, (size_t)file->names_len, name, strlen(name) + 1);
}

/* Reads one attribute, and sets *len to 0 if it is absent, too long to be valid (ERANGE),
 * unsupported by the file system, or not permitted. None of these is an error, because a file that
 * another program stored is still a valid object. */
static enum status read_bytes(const struct source *file, const char *name, char *to, size_t max,
                              size_t *len)
{
    ssize_t got = 0;
    if (may_have(file, name))
        got = subvolume_disk(file->sub)->get_attribute(file->fd, name, to, max);

    *len = got < 0 ? 0 : (size_t)got;
    if (got >= 0 || errno == ENODATA || errno == EOPNOTSUPP || errno == ERANGE || errno == EPERM)
        return ST_OK;
    return subvolume_error(file->sub, file->op->request, "read attributes", file->op->file, errno);
}

/* Reads one attribute as a string, which is "" if the attribute is unavailable. */
static enum status read_attribute(const struct source *file, const char *name, char *to, size_t max)
{
    size_t len;
    enum status st = read_bytes(file, name, to, max - 1, &len);
    to[len] = '\0';
    return st;
}

enum status store_read_attribute(struct subvolume *sub, int fd, const struct store_op *op,
                                 const char *name, char *to, size_t max)
{
    return read_attribute(&(struct source){.sub = sub, .fd = fd, .op = op}, name, to, max);
}

static enum status read_compact_attribute(const struct source *file,
                                          struct compact_content *content)
{
    char value[COMPACT_ATTRIBUTE_SIZE];
    size_t len;
    enum status st = read_bytes(file, COMPACT_ATTRIBUTE, value, sizeof value - 1, &len);
    compact_attribute_decode(content, value, len);
    return st;
}

bool store_is_header_value(const char *text)
{
    for (; *text; text++)
        if (((unsigned char)*text < 0x20 && *text != '\t') || *text == 0x7f)
            return false;
    return true;
}

static enum status read_separate_attributes(const struct source *file,
                                            struct store_attributes *attributes)
{
    char md5[64], size[64], created[64];
    enum status st = read_attribute(file, "user.larder.md5", md5, sizeof md5);
    if (!st)
        st = read_attribute(file, "user.larder.size", size, sizeof size);
    if (!st)
        st = read_attribute(file, "user.larder.created", created, sizeof created);
    if (st)
        return st;

    attribute_fields_parse((struct compact_fields){md5, size, created}, false, attributes);
    return ST_OK;
}

/*
 * Reads the Content-Type and the stored headers. A *packed* compact attribute includes both, and
 * otherwise they have attributes of their own.
 */
static enum status read_headers(const struct source *file, const struct compact_content *compact,
                                struct store_attributes *attributes, char *headers)
{
    char *type = attributes->type;
    enum status st = ST_OK;
    if (compact->packed) {
        memcpy(type, compact->type, strlen(compact->type) + 1);
        memcpy(headers, compact->headers, strlen(compact->headers) + 1);
    } else {
        st = read_attribute(file, "user.larder.type", type, META_TYPE_MAX + 1);
        if (!st)
            st = read_attribute(file, "user.larder.fields", headers, STORED_HEADERS_MAX + 1);
    }

    if (!store_is_header_value(type))
        type[0] = '\0';
    return st;
}

static enum status read_digest(const struct source *file, struct store_attributes *attributes)
{
    char text[64];
    if (attributes->md5[0] || attributes->malformed)
        return ST_OK;

    enum status st = read_attribute(file, STORE_DIGEST_ATTRIBUTE, text, sizeof text);
    if (strlen(text) == BLOCK_DIGEST_HEX && strspn(text, "0123456789abcdef") == BLOCK_DIGEST_HEX)
        memcpy(attributes->digest, text, sizeof attributes->digest);
    else
        attributes->malformed = text[0] != '\0';
    return st;
}

enum status store_read_digest(struct subvolume *sub, int fd, const struct store_op *op,
                              struct store_attributes *attributes)
{
    return read_digest(&(struct source){.sub = sub, .fd = fd, .op = op}, attributes);
}

/* Asking for an absent attribute costs as much as opening the file, and most files have only one of
 * the eight. Their names are therefore listed first. */
enum status store_read_attributes(struct subvolume *sub, int fd, const struct store_op *op,
                                  struct store_attributes *attributes, char *headers)
{
    struct source file = {.sub = sub, .fd = fd, .op = op};
    struct compact_content compact;
    char unlinked[64];
    enum status st;

    memset(attributes, 0, sizeof *attributes);
    file.names_len = subvolume_disk(sub)->list_attributes(fd, file.names, sizeof file.names);

    st = read_compact_attribute(&file, &compact);
    if (!st)
        st = read_attribute(&file, STORE_UNLINKED_ATTRIBUTE, unlinked, sizeof unlinked);
    if (st)
        return st;
    attributes->unlinked = unlinked[0] == '1';

    if (compact.packed || compact.text[0])
        attribute_fields_parse(compact_attribute_split(compact.text), true, attributes);
    else
        st = read_separate_attributes(&file, attributes);
    if (!st)
        st = read_digest(&file, attributes);
    if (!st && headers)
        st = read_headers(&file, &compact, attributes, headers);
    return st;
}

/* --- Reading --- */

/* Opens a regular file, without following a symbolic link or waiting on a FIFO. Returns the
 * descriptor, or -1 with the error in *st. */
static int open_file(struct subvolume *sub, int root, const struct store_op *op, struct stat *info,
                     enum status *st)
{
    const struct disk *disk = subvolume_disk(sub);
    *st = op->file[0] ? ST_OK : ST_CONFLICT;
    if (*st)
        return -1;

    int fd = disk->open(root, op->file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, 0);
    if (fd < 0) {
        bool missing =
            errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENAMETOOLONG;
        *st = missing ? ST_NOT_FOUND : subvolume_error(sub, op->request, "open", op->file, errno);
        return -1;
    }

    if (disk->stat(fd, info))
        *st = subvolume_error(sub, op->request, "stat", op->file, errno);
    else if (S_ISDIR(info->st_mode))
        *st = ST_CONFLICT;
    else if (!S_ISREG(info->st_mode))
        *st = ST_NOT_FOUND;

    if (!*st)
        return fd;
    (void)disk->close(fd);
    return -1;
}

/* Returns false, and logs an error, if the file's size differs from its size attribute. Such a file
 * is corrupt, typically because a crash truncated it. The caller treats it as missing, so that the
 * client is sent to another replica. */
static bool has_right_size(const struct store_op *op, const struct store_object *object)
{
    const struct store_attributes *attributes = &object->attributes;
    if (!attributes->has_size || attributes->size == object->size)
        return true;
    log_event(LOG_ERROR, "store",
              "request=%s subvolume=%u path=\"%s\" size=%" PRIu64 " expected=%" PRIu64
              " error=\"the file has the wrong size and is treated as missing\"",
              op->request, op->subvolume, op->file, object->size, attributes->size);
    return false;
}

/* Records the file's identity and state. `info` must come from the descriptor, because the path may
 * already refer to another file. */
static void copy_stat(struct store_object *object, const struct stat *info)
{
    object->size = (uint64_t)info->st_size;
    object->modified = info->st_mtime;
    object->index_time_ms = 0;
    object->is_stub = false;
    object->base = 0;
    object->device = info->st_dev;
    object->inode = info->st_ino;
    object->changed = info->st_ctim;
}

struct verified_file store_identify(const struct store_object *object)
{
    const struct stat file = {.st_dev = object->device,
                              .st_ino = object->inode,
                              .st_ctim = object->changed,
                              .st_size = (off_t)object->size};
    return store_identify_file(&file);
}

struct verified_file store_identify_file(const struct stat *file)
{
    return (struct verified_file){
        .device = file->st_dev,
        .inode = file->st_ino,
        .changed_ns = nanoseconds(file->st_ctim),
        .size = (uint64_t)file->st_size,
    };
}

static enum status describe(struct subvolume *sub, const struct stat *info,
                            const struct store_op *op, struct store_object *object)
{
    struct store_attributes *attributes = &object->attributes;
    copy_stat(object, info);
    enum status st = store_read_attributes(sub, object->fd, op, attributes, object->headers);
    if (st)
        return st;
    return fragment_file_read_seal(sub, object->fd, op, path_label(op->file), attributes);
}

enum status store_describe(struct subvolume *sub, int fd, const struct store_op *op,
                           struct store_object *object)
{
    struct stat info;
    *object = (struct store_object){.fd = fd};
    if (subvolume_disk(sub)->stat(fd, &info))
        return subvolume_error(sub, op->request, "stat", op->file, errno);
    return describe(sub, &info, op, object);
}

enum status store_follow_stub(const struct store_op *op, int root, struct store_object *object)
{
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    int shared;
    int err = part_stub_follow(root, op->file, object->fd, object->size, &shared, &object->base);
    object->corrupt = err == ENODATA;
    object->is_stub = object->corrupt || shared >= 0;
    if (object->corrupt)
        return ST_NOT_FOUND;
    if (err)
        return subvolume_error(sub, op->request, "open the shared file of", op->file, err);

    if (object->is_stub) {
        (void)subvolume_disk(sub)->close(object->fd);
        object->fd = shared;
    }
    return ST_OK;
}

enum status store_open(const struct store_op *op, struct store_object *object)
{
    struct subvolume *sub;
    enum status st;
    object->corrupt = false;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return st;

    struct stat info;
    object->fd = open_file(sub, root, op, &info, &st);
    if (object->fd >= 0)
        st = describe(sub, &info, op, object);
    object->corrupt = !st && !has_right_size(op, object);
    if (object->corrupt)
        st = ST_NOT_FOUND;
    if (!st)
        st = store_follow_stub(op, root, object);

    (void)subvolume_disk(sub)->close(root);
    if (st && object->fd >= 0)
        (void)subvolume_disk(sub)->close(object->fd);
    return st;
}

/*
 * Fills in the object's attributes from the cache. Returns false unless the cache has this file in
 * its current state.
 *
 * The caller has skipped store_enter(), but a match proves that the file is on the right disk. The
 * cached file was opened through store_enter(), and this file has the same device and inode.
 */
static bool is_in_cache(const struct disk *disk, struct verified_cache *cache,
                        struct store_object *object)
{
    struct stat info;
    if (disk->stat(object->fd, &info) || !S_ISREG(info.st_mode))
        return false;

    copy_stat(object, &info);
    struct verified_file file = store_identify(object);
    return verified_cache_attributes(cache, &file, object);
}

bool store_open_cached(const struct store_op *op, struct verified_cache *cache,
                       struct store_object *object)
{
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY;
    object->corrupt = false;
    if (label_is_fragment(path_label(op->file))) /* The cache cannot hold a manifest. */
        return false;

    object->attributes.manifest[0] = '\0';
    object->fd = -1;
    if (sub && op->file[0])
        object->fd = subvolume_open_cached(sub, op->file, flags);
    if (object->fd < 0)
        return false;

    const struct disk *disk = subvolume_disk(sub);
    if (is_in_cache(disk, cache, object))
        return true;
    (void)disk->close(object->fd);
    return false;
}

/* --- Adding and restoring attributes --- */

static bool write_attribute(const struct disk *disk, int fd, const char *name, const char *text)
{
    return !text[0] || disk->set_attribute(fd, name, text, strlen(text)) == 0;
}

enum status store_add_attribute(struct subvolume *sub, int fd, const struct store_op *op,
                                const char *name, const char *text)
{
    if (subvolume_disk(sub)->set_attribute(fd, name, text, strlen(text)) == 0)
        return ST_OK;
    if (errno == EOPNOTSUPP || errno == ENOSYS)
        return ST_NOT_IMPLEMENTED;
    if (errno == ENOSPC || errno == E2BIG || errno == ERANGE)
        return ST_METADATA_TOO_LARGE;
    return subvolume_error(sub, op->request, "set attribute", op->file, errno);
}

enum status store_write_md5(struct subvolume *sub, int fd, const struct store_op *op,
                            const char *md5)
{
    if (write_attribute(subvolume_disk(sub), fd, "user.larder.md5", md5))
        return ST_OK;
    return subvolume_error(sub, op->request, "set attribute", op->file, errno);
}

bool store_set_time(int fd, uint64_t time_ms)
{
    const struct timespec times[2] = {
        {.tv_nsec = UTIME_OMIT},
        {.tv_sec = (time_t)(time_ms / 1000), .tv_nsec = (long)(time_ms % 1000) * 1000000}};
    return futimens(fd, times) == 0;
}

/* Writes the object's attributes, except for its MD5. Returns false at the first failure. */
static bool write_all_but_md5(const struct disk *disk, int fd, const struct store_object *object)
{
    const struct store_attributes *attributes = &object->attributes;
    char size[32];
    (void)snprintf(size, sizeof size, "%" PRIu64, object->size);

    return write_attribute(disk, fd, STORE_UNLINKED_ATTRIBUTE, attributes->unlinked ? "1" : "") &&
           write_attribute(disk, fd, PART_STUB_ATTRIBUTE, object->is_stub ? "1" : "") &&
           write_attribute(disk, fd, "user.larder.size", size) &&
           write_attribute(disk, fd, MANIFEST_ATTRIBUTE, attributes->manifest) &&
           write_attribute(disk, fd, "user.larder.type", attributes->type) &&
           write_attribute(disk, fd, "user.larder.fields", object->headers);
}

/*
 * The MD5 is written last, and nothing is synced. If a failure or a crash interrupts this function,
 * the file still lacks its MD5, so the master is asked again.
 *
 * The `created` attribute is not restored, because it is more than a timestamp. Setting it would
 * affect who may change the file (volume/disk/owner.h). It could also allow a master to delete the
 * file as an orphan, which is a file that the index does not refer to.
 */
void store_restore_attributes(const struct store_op *op, const struct store_object *object)
{
    const struct verified_file verified = store_identify(object);
    struct subvolume *sub;
    struct stat info;
    enum status st;
    size_t len;

    /* The volume needs its mark before it has an encrypted object; see format_marks.h. */
    if (stored_headers_find(object->headers, STORED_ENCRYPTED, &len)) {
        st = store_mark_volume(op, FORMAT_CLIENT_KEYS);
        if (st)
            return;
    }

    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;
    const struct disk *disk = subvolume_disk(sub);
    int fd = open_file(sub, root, op, &info, &st);
    (void)disk->close(root);
    if (fd < 0)
        return;

    const struct verified_file now = store_identify_file(&info);
    bool is_unchanged = !memcmp(&now, &verified, sizeof now);
    if (is_unchanged && write_all_but_md5(disk, fd, object)) {
        /* A file that was copied without its attributes usually has the time of the copy. */
        if (object->index_time_ms && (time_t)(object->index_time_ms / 1000) < info.st_mtime)
            (void)store_set_time(fd, object->index_time_ms);
        (void)write_attribute(disk, fd, "user.larder.md5", object->attributes.md5);
    }
    (void)disk->close(fd);
}

/* --- Removing --- */

/* Removes the file from its open parent directory. If the path is a directory, Linux returns EISDIR
 * (other systems return EPERM). */
static enum status remove_in(struct subvolume *sub, const struct parents *p,
                             const struct store_op *op)
{
    if (subvolume_disk(sub)->unlink(p->fd, parents_name(op->file)) == 0)
        return ST_OK;
    if (errno == ENOENT || errno == ENAMETOOLONG)
        return ST_NOT_FOUND;
    if (errno == EISDIR)
        return ST_CONFLICT;
    return subvolume_error(sub, op->request, "unlink", op->file, errno);
}

/* The state of one deletion between its unlink and the sync of its directory. */
struct deletion {
    struct subvolume *sub;
    struct parents parents;
    int root;         /* The disk's root directory, or -1. */
    bool has_parents; /* True while `parents` is open. */
};

static enum status remove_file(const struct store_op *op, struct deletion *d)
{
    enum status st;
    d->has_parents = false;
    d->root = store_enter(op, SUBVOLUME_DELETE, &d->sub, &st);
    if (d->root < 0)
        return st;

    if (!op->file[0])
        return ST_CONFLICT;

    /* The master forgets its garbage even if the file's directory turns out to be missing. */
    owners_note_deletion(d->sub, op->file);
    st = parents_open(&d->parents, d->sub, d->root, op->file, false, op->request);
    if (st)
        return st;
    d->has_parents = true;

    st = store_begin_change(op, d->root);
    if (!st) {
        st = remove_in(d->sub, &d->parents, op);
        owners_end_change(d->sub);
    }

    /* Sync even if the file was already gone, because another request may have removed it and not
     * synced yet. */
    d->parents.changed = st == ST_OK || st == ST_NOT_FOUND;
    return st;
}

/* The parent directories are synced before this function returns. Otherwise, an object that a
 * client has seen deleted could reappear after a power failure. */
void store_delete_many(const struct store_op *const *ops, enum status *results, unsigned count)
{
    static_assert((int)STORE_DELETE_MANY <= (int)PARENTS_BATCH, "a group must fit in one call");
    struct deletion list[STORE_DELETE_MANY];
    struct parents *opened[STORE_DELETE_MANY];
    unsigned n = 0;

    for (unsigned i = 0; i < count; i++) {
        results[i] = remove_file(ops[i], &list[i]);
        if (list[i].has_parents)
            opened[n++] = &list[i].parents;
    }

    if (n > 0)
        parents_close_many(opened, n);

    for (unsigned i = 0; i < count; i++) {
        const struct deletion *d = &list[i];
        if (d->has_parents && d->parents.result)
            results[i] = d->parents.result;
        if (!results[i])
            checksum_file_remove(ops[i], d->root);
        if (d->root >= 0 && (!results[i] || results[i] == ST_NOT_FOUND))
            in_place_release(ops[i], d->root);
        if (d->root >= 0)
            (void)subvolume_disk(d->sub)->close(d->root);
    }
}

enum status store_delete(const struct store_op *op)
{
    enum status st;
    store_delete_many(&op, &st, 1);
    return st;
}

/* --- Changing an attribute --- */

/* This function also fails if an earlier fsync on the disk has failed, because later syncs can then
 * report success for data that was lost (see subvolume_failed()). */
enum status store_update(const struct store_op *op, store_updater *update, const char *value)
{
    struct subvolume *sub;
    struct stat info;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return st;

    const struct disk *disk = subvolume_disk(sub);
    int fd = open_file(sub, root, op, &info, &st);
    if (fd >= 0) {
        st = store_begin_change(op, root);
        if (!st) {
            st = update(sub, fd, op, value);
            if (!st && disk->sync(fd))
                st = subvolume_sync_error(sub, op->request, "fsync", op->file, errno);
            owners_end_change(sub);
        }
        (void)disk->close(fd);
    }
    (void)disk->close(root);

    if (!st && subvolume_failed(sub))
        st = ST_IO;
    return st;
}

static enum status mark_unlinked(struct subvolume *sub, int fd, const struct store_op *op,
                                 const char *value)
{
    if (write_attribute(subvolume_disk(sub), fd, STORE_UNLINKED_ATTRIBUTE, value))
        return ST_OK;
    if (errno == EOPNOTSUPP)
        return ST_NOT_IMPLEMENTED;
    return subvolume_error(sub, op->request, "set attribute", op->file, errno);
}

enum status store_unlink(const struct store_op *op)
{
    return store_update(op, mark_unlinked, "1");
}

enum status store_mark_volume(const struct store_op *op, enum format_mark mark)
{
    enum status st = subvolume_add_mark(subvolumes_find(op->disks, 0), mark, op->request);
    if (st)
        return st;
    return subvolume_add_mark(subvolumes_find(op->disks, op->subvolume), mark, op->request);
}
