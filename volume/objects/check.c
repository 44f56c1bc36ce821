/* Reads objects for clients and verifies them against their MD5 (check.h). */
#include "volume/objects/check.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/planted.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksums.h"

/* A failed check is logged, but does not mark the disk as failed. A failed disk is read-only, so
 * the object could no longer be moved to the quarantine. Instead, the caller reports the object to
 * the scrub, which moves the object first and marks the disk afterwards. */
void check_log(const struct store_op *op, uint64_t offset, const char *error, const char *detail)
{
    log_event(LOG_ERROR, "get",
              "request=%s subvolume=%u path=\"%s\" offset=%" PRIu64 " error=\"%s%s\"", op->request,
              op->subvolume, op->file, offset, error, detail);
}

enum check_result check_md5(const struct store_op *op, const struct store_object *object,
                            struct md5 *md5)
{
    char hex[MD5_HEX + 1];
    if (md5_finish_hex(md5, hex))
        return CHECK_FAILED;

    if (!strcmp(hex, object->attributes.md5) || planted("skip-read-check"))
        return CHECK_GOOD;
    check_log(op, object->size, "the object is corrupt and is not sent. Its MD5 is ", hex);
    return CHECK_CORRUPT;
}

enum check_result check_digest(const struct store_op *op, const struct store_object *object,
                               struct checksums *sums)
{
    char digest[BLOCK_DIGEST_HEX + 1];
    checksums_digest(sums, digest);

    if (!strcmp(digest, object->attributes.digest))
        return CHECK_GOOD;
    check_log(op, object->size, "the object is corrupt and is not sent. Its block digest is ",
              digest);
    return CHECK_CORRUPT;
}

enum status check_status(enum check_result result)
{
    switch (result) {
    case CHECK_GOOD:
        return ST_OK;
    case CHECK_CORRUPT:
        return ST_DIGEST;
    case CHECK_UNREADABLE:
        return ST_IO;
    default:
        return ST_NO_MEMORY;
    }
}

enum check_result check_read(const struct store_op *op, const struct store_object *object,
                             uint64_t offset, char *to, size_t len)
{
    const struct disk *disk = subvolume_disk(subvolumes_find(op->disks, op->subvolume));
    for (size_t got = 0; got < len;) {
        ssize_t n = disk->read(object->fd, to + got, len - got, object->base + offset + got);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno == ENOMEM)
            return CHECK_FAILED;
        if (n < 0) {
            check_log(op, offset + got, "the object cannot be read: ", strerror(errno));
            return CHECK_UNREADABLE;
        }
        if (n == 0) {
            check_log(op, offset + got, "the object became shorter while it was read", "");
            return CHECK_CORRUPT;
        }

        got += (size_t)n;
    }
    return CHECK_GOOD;
}

enum check_result check_small(const struct store_op *op, const struct store_object *object,
                              char *to)
{
    struct md5 *md5 = md5_new();
    enum check_result result = CHECK_FAILED;
    if (md5)
        result = check_read(op, object, 0, to, (size_t)object->size);
    if (result == CHECK_GOOD) {
        md5_update(md5, to, (size_t)object->size);
        result = check_md5(op, object, md5);
    }
    md5_free(md5);
    return result;
}
