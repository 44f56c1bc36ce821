/*
 * Verifies one object for the scrub (examine.h).
 *
 * The first pass bypasses the page cache, so that it checks what is really on the disk and does not
 * evict data that clients need. If the file system does not support that, the pages are dropped
 * from the cache after each step. An object that appears corrupt gets a second pass, because a
 * single bad read does not prove corruption. That pass drops the cached pages and then reads
 * through the cache, as a client's request would.
 *
 * The file is reopened for every step and closed before each pause, so that the disk can be
 * unmounted while the scrub waits. Each step must therefore check that it has opened the same file.
 * Otherwise, an object that a PUT replaced in the middle of a pass would appear corrupt.
 *
 * The MD5 decides whether an object is intact. An intact large object always gets new block
 * checksums, which is cheaper than checking the old ones. If the MD5 is pending, the block digest
 * decides instead, and an intact object gets its MD5.
 */
#include "volume/scrub/examine.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/lookup.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"
#include "volume/objects/late_md5.h"

/* The checksums that one pass over an object computes. */
struct pass {
    struct md5 *md5;
    struct checksums *sums;
    struct checksum_draft sums_file;
};

/* The metadata that a master has supplied for a file without an MD5. Both passes use the same
 * response. */
struct description {
    struct store_object object;
    struct lookup lookup;
};

/* Asks a master for the MD5 if the file lacks one. Returns false if the file cannot be verified
 * now, because no master has responded. */
static bool describe(struct description *description, const struct examine *examine,
                     const struct store_object *object)
{
    struct lookup *lookup = &description->lookup;
    if (lookup->found || !examine->lookups)
        return true;

    description->object = *object;
    *lookup = (struct lookup){.op = examine->op, .object = &description->object};
    if (lookup_is_needed(examine->lookups, lookup))
        lookup_run(examine->lookups, lookup);
    return !lookup->failed;
}

static bool is_same_file(const struct store_object *a, const struct store_object *b)
{
    const struct verified_file x = store_identify(a), y = store_identify(b);
    return !memcmp(&x, &y, sizeof x);
}

static enum examine_result unreadable(struct examine *examine, int err)
{
    examine->err = err;
    (void)snprintf(examine->reason, sizeof examine->reason, "it cannot be read: %s", strerror(err));
    return EXAMINE_CORRUPT;
}

/*
 * Classifies a failure of store_open():
 *
 * - If store_open() found a wrong size or a stub without bytes, the object is corrupt.
 * - If the file is gone or is now a directory, the result is EXAMINE_GONE.
 * - ST_IO may be a disk error, or something else such as a permission error. After a disk error,
 *   store_open() has marked the disk as failed. So the object counts as unreadable only if the disk
 *   has that mark. Otherwise, a permission error would be recorded as a failed read, and would make
 *   the disk read-only.
 * - Other errors are treated as temporary. Examples are an offline disk and a shortage of memory or
 *   descriptors.
 */
static enum examine_result open_failed(struct examine *examine, struct subvolume *sub,
                                       const struct store_object *object, enum status st)
{
    if (object->corrupt) {
        examine->device = object->device;
        examine->inode = object->inode;
        examine->bytes = object->size;
        if (object->is_stub)
            (void)snprintf(examine->reason, sizeof examine->reason,
                           "it is a stub whose bytes cannot be found in .larder/parts");
        else
            (void)snprintf(examine->reason, sizeof examine->reason,
                           "it has %" PRIu64 " bytes but should have %" PRIu64, object->size,
                           object->attributes.size);
        return EXAMINE_CORRUPT;
    }

    if (st == ST_NOT_FOUND || st == ST_CONFLICT)
        return EXAMINE_GONE;
    if (st == ST_IO && subvolume_failed(sub))
        return unreadable(examine, EIO);
    return EXAMINE_LATER;
}

/* Reads one step. If `direct` is set, it bypasses the page cache when the file system allows that.
 * The last read of a file may be short, which O_DIRECT permits. */
static ssize_t read_some(const struct disk *disk, int fd, char *buffer, uint64_t offset,
                         bool direct)
{
    if (direct)
        direct = disk->set_direct(fd, true) == 0;
    else
        disk->drop_cache(fd, offset, EXAMINE_STEP);

    ssize_t n = disk->read(fd, buffer, EXAMINE_STEP, offset);
    if (n < 0 && errno == EINVAL && direct) {
        direct = false;
        (void)disk->set_direct(fd, false);
        n = disk->read(fd, buffer, EXAMINE_STEP, offset);
    }

    int err = errno;
    if (!direct)
        disk->drop_cache(fd, offset, EXAMINE_STEP);
    errno = err;
    return n;
}

/* Compares the computed MD5 with the stored one. Malformed attributes are reported only here, after
 * the data has been read, because an I/O error would be the more useful diagnosis. */
static enum examine_result compare(struct examine *examine, struct md5 *md5,
                                   const struct store_attributes *attributes)
{
    char hex[MD5_HEX + 1];
    if (md5_finish_hex(md5, hex))
        return EXAMINE_LATER;

    if (attributes->malformed) {
        (void)snprintf(examine->reason, sizeof examine->reason,
                       "its MD5 or size attribute is malformed");
        return EXAMINE_CORRUPT;
    }

    /* If there is no MD5 to compare with, a readable file counts as intact. */
    if (!attributes->md5[0] || !strcmp(attributes->md5, hex))
        return EXAMINE_GOOD;
    (void)snprintf(examine->reason, sizeof examine->reason, "its MD5 is %s but should be %s", hex,
                   attributes->md5);
    return EXAMINE_CORRUPT;
}

/* Compares an object whose MD5 is pending with its block digest, and stores the MD5 if they match.
 * If the MD5 cannot be stored, the next round tries again. */
static enum examine_result complete_pending(struct examine *examine, struct pass *pass,
                                            const char *expected)
{
    char hex[MD5_HEX + 1], digest[BLOCK_DIGEST_HEX + 1];
    checksums_digest(pass->sums, digest);
    if (strcmp(digest, expected) != 0) {
        (void)snprintf(examine->reason, sizeof examine->reason,
                       "its block digest is %s but should be %s", digest, expected);
        return EXAMINE_CORRUPT;
    }

    if (md5_finish_hex(pass->md5, hex))
        return EXAMINE_LATER;

    checksums_finish_pending(pass->sums);
    pass->sums_file.durable = true;
    (void)checksum_file_commit(&pass->sums_file, examine->op, checksums_output(pass->sums));

    enum status st = late_md5_store(examine->op, digest, hex);
    if (st)
        log_event(LOG_WARN, "scrub", "path=\"%s\" error=\"cannot store the pending MD5: %s\"",
                  examine->op->file, status_text(st));
    return EXAMINE_GOOD;
}

/* Makes one pass: reads the whole object and compares it with its MD5. An empty object also takes
 * one step, which opens it. If the file is replaced or changes its size during the pass, the result
 * is EXAMINE_GONE, and the next round checks the file again. But a size that contradicts the size
 * attribute always gives EXAMINE_CORRUPT. */
static enum examine_result read_all(struct examine *examine, struct subvolume *sub,
                                    struct pass *pass, struct description *description, bool direct)
{
    const struct disk *disk = subvolume_disk(sub);
    struct store_object object;
    uint64_t offset = 0;
    do {
        enum status st = store_open(examine->op, &object);
        if (st)
            return open_failed(examine, sub, &object, st);

        bool same =
            offset == 0 || (object.device == examine->device && object.inode == examine->inode &&
                            object.size == examine->bytes);
        examine->device = object.device;
        examine->inode = object.inode;
        examine->bytes = object.size;

        ssize_t n = 0;
        if (same && object.size > 0)
            n = read_some(disk, object.fd, examine->buffer, object.base + offset, direct);

        /* The read of a stub's bytes may have run on into the next part of the shared file. */
        if (object.is_stub && n > 0 && (uint64_t)n > object.size - offset)
            n = (ssize_t)(object.size - offset);
        int err = errno;
        (void)disk->close(object.fd);

        if (n < 0 && (err == ENOMEM || err == EINTR))
            return EXAMINE_LATER;
        if (n < 0)
            return unreadable(examine, err);
        if (!same || (n == 0 && object.size > 0))
            return EXAMINE_GONE;
        if (offset == 0) {
            bool can_verify = describe(description, examine, &object);
            if (!can_verify)
                return EXAMINE_LATER;
        }

        md5_update(pass->md5, examine->buffer, (size_t)n);
        checksums_add(pass->sums, examine->buffer, (size_t)n);
        checksum_file_spill(&pass->sums_file, examine->op, checksums_output(pass->sums));
        offset += (uint64_t)n;
        if (!examine->pause(examine->arg, (uint64_t)n))
            return EXAMINE_STOPPED;
    } while (offset < object.size);

    /* If a master has supplied the MD5, it applies only to the file that it was asked about. */
    bool described = description->lookup.found && !object.attributes.md5[0];
    if (described && !is_same_file(&object, &description->object))
        return EXAMINE_LATER;
    if (described)
        object = description->object;

    late_md5_recover_digest(examine->op, &object);
    if (object.attributes.digest[0])
        return complete_pending(examine, pass, object.attributes.digest);

    enum examine_result result = compare(examine, pass->md5, &object.attributes);
    if (result == EXAMINE_GOOD && described)
        store_restore_attributes(examine->op, &object);
    if (result == EXAMINE_GOOD && object.size > CHECKSUMS_ABOVE && object.attributes.md5[0]) {
        checksums_finish(pass->sums, object.attributes.md5);
        (void)checksum_file_commit(&pass->sums_file, examine->op, checksums_output(pass->sums));
    }
    return result;
}

/* If the first pass sets examine->err, it stays set even if the second pass succeeds, because the
 * disk did fail a read. */
enum examine_result examine_object(struct examine *examine)
{
    struct subvolume *sub = subvolumes_find(examine->op->disks, examine->op->subvolume);
    enum examine_result result = sub ? EXAMINE_CORRUPT : EXAMINE_GONE;
    struct description description = {};

    examine->bytes = 0;
    examine->device = 0;
    examine->inode = 0;
    examine->err = 0;
    examine->reason[0] = '\0';

    for (int reading = 1; reading <= 2 && result == EXAMINE_CORRUPT; reading++) {
        struct pass pass = {.md5 = md5_new(), .sums = checksums_new()};
        if (pass.md5)
            result = read_all(examine, sub, &pass, &description, reading == 1);
        else
            result = EXAMINE_LATER;
        checksum_file_discard(&pass.sums_file, examine->op);
        checksums_free(pass.sums);
        md5_free(pass.md5);
    }

    if (result == EXAMINE_GOOD && examine->reason[0])
        log_event(LOG_WARN, "scrub",
                  "subvolume=\"%s\" path=\"%s\" error=\"the first read failed verification but the "
                  "second passed: %s\" "
                  "advice=\"check the disk, its cable, and the memory\"",
                  subvolume_name(sub), examine->op->file, examine->reason);
    return result;
}
