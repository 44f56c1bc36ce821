/* Completes objects whose MD5 is pending (late_md5.h). */
#include "volume/objects/late_md5.h"

#include <errno.h>
#include <string.h>

#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksum_file.h"

enum status late_md5_read_digest(const struct store_op *op, const struct store_object *object,
                                 char digest[BLOCK_DIGEST_HEX + 1])
{
    struct store_attributes without_md5 = {};
    enum status st = ST_OK;
    if (!object->is_stub) /* The attributes of a shared file are those of the joined object. */
        st = store_read_digest(subvolumes_find(op->disks, op->subvolume), object->fd, op,
                               &without_md5);
    memcpy(digest, without_md5.digest, sizeof without_md5.digest);
    return st;
}

/* Adds the MD5 to the block checksums, and then to the file. The checksums name the MD5 before the
 * file does, and they keep naming the digest. They are therefore valid for concurrent readers, and
 * after a crash at any point. */
static enum status set_md5(const struct store_op *op, const struct store_object *object,
                           const char *digest, const char *md5)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st); /* A full disk allows this use. */
    if (root < 0)
        return st;

    checksum_file_add_md5(op, root, digest, md5, object->size);
    st = ST_OK;
    if (!object->attributes.md5[0])
        st = store_write_md5(sub, object->fd, op, md5);
    (void)subvolume_disk(sub)->close(root);
    return st;
}

static enum status store_in(const struct store_op *op, const struct store_object *object,
                            const char *digest, const char *md5)
{
    const struct store_attributes *attributes = &object->attributes;
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    char found[BLOCK_DIGEST_HEX + 1];
    enum status st = late_md5_read_digest(op, object, found);
    if (st)
        return st;

    bool has_other_digest = found[0] && strcmp(found, digest) != 0;
    bool has_other_md5 = attributes->md5[0] && strcmp(attributes->md5, md5) != 0;
    if (attributes->malformed || has_other_digest || has_other_md5)
        return ST_DIGEST;

    /* A file without a digest was not joined with a pending MD5, so there is nothing to store. */
    if (!found[0])
        return attributes->md5[0] ? ST_OK : ST_CONFLICT;

    st = set_md5(op, object, digest, md5);
    if (st)
        return st;

    /* Sync even if the MD5 was there, because another request may not have synced it yet. */
    if (subvolume_disk(sub)->sync(object->fd))
        return subvolume_sync_error(sub, op->request, "fsync", op->file, errno);
    return subvolume_failed(sub) ? ST_IO : ST_OK;
}

enum status late_md5_store(const struct store_op *op, const char *digest, const char *md5)
{
    struct store_object object;
    enum status st = store_open(op, &object);
    if (st)
        return st;

    st = store_in(op, &object, digest, md5);
    (void)subvolume_disk(subvolumes_find(op->disks, op->subvolume))->close(object.fd);
    return st;
}

void late_md5_recover_digest(const struct store_op *op, struct store_object *object)
{
    if (!store_content_hash(&object->attributes)[0] && object->size > CHECKSUMS_ABOVE)
        checksum_file_read_pending(op, object->attributes.digest);
}
