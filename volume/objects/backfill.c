/*
 * Implements backfills, which compute the missing block checksums of a large object (backfill.h).
 * All backfills of a volume server are in one list, with the most recently used one first.
 */
#include "volume/objects/backfill.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"

enum {
    READ_BYTES = 256 * 1024,
    /* Reads per step. Short steps leave the thread free for other requests to the same disk. */
    STEP_READS = 32,
    STEP_BYTES = STEP_READS * READ_BYTES,
    /* Limits for unsaved results that no request is using. The newest one is always kept. */
    KEPT_MAX = 256,
    KEPT_BYTES = 32 * 1024 * 1024
};

struct backfill {
    struct backfills *all;
    struct verified_file file;
    /* These members are guarded by all->lock. */
    struct backfill *next;
    unsigned users;
    enum check_result result; /* CHECK_AGAIN between steps, and CHECK_WAIT during one */
    /* These members belong to the thread that is running a step. */
    uint64_t offset;
    struct md5 *md5;
    struct checksums *sums;
    char late_md5[MD5_HEX + 1]; /* The result of backfill_md5(). */
    bool saved;                 /* True if the checksums have been saved in a file. */
};

struct backfills {
    pthread_mutex_t lock;
    struct backfill *first; /* The most recently used backfill. */
};

static void backfill_free(struct backfill *backfill)
{
    md5_free(backfill->md5);
    checksums_free(backfill->sums);
    free(backfill);
}

static struct backfill *backfill_new(struct backfills *all, const struct verified_file *file)
{
    struct md5 *md5 = md5_new();
    if (!md5)
        return NULL;

    struct backfill *backfill = xmalloc(sizeof *backfill);
    *backfill = (struct backfill){
        .all = all, .file = *file, .result = CHECK_AGAIN, .md5 = md5, .sums = checksums_new()};
    return backfill;
}

struct backfills *backfills_new(void)
{
    struct backfills *all = xcalloc(1, sizeof *all);
    (void)pthread_mutex_init(&all->lock, NULL);
    return all;
}

void backfills_free(struct backfills *all)
{
    if (!all)
        return;

    while (all->first) {
        struct backfill *backfill = all->first;
        all->first = backfill->next;
        backfill_free(backfill);
    }
    (void)pthread_mutex_destroy(&all->lock);
    free(all);
}

struct backfill *backfill_join(struct backfills *all, const struct store_object *object)
{
    const struct verified_file file = store_identify(object);

    SCOPED_LOCK(&all->lock);
    struct backfill **link = &all->first;
    while (*link && memcmp(&(*link)->file, &file, sizeof file) != 0)
        link = &(*link)->next;
    struct backfill *backfill = *link;
    if (backfill)
        *link = backfill->next;
    else
        backfill = backfill_new(all, &file);

    /* The backfill is now the most recently used one. */
    if (backfill) {
        backfill->users++;
        backfill->next = all->first;
        all->first = backfill;
    }
    return backfill;
}

/* Frees the backfills that no request is using, except for recent results that exist only in
 * memory. The caller must hold the lock. */
static void free_unused(struct backfills *all)
{
    size_t kept = 0, kept_bytes = 0;
    for (struct backfill **link = &all->first; *link;) {
        struct backfill *backfill = *link;
        bool keep = backfill->users > 0;
        if (!keep && backfill->result == CHECK_GOOD && !backfill->saved) {
            kept_bytes += backfill_checksums(backfill)->len;
            kept++;
            keep = kept == 1 || (kept <= KEPT_MAX && kept_bytes <= KEPT_BYTES);
        }

        if (keep) {
            link = &backfill->next;
        } else {
            *link = backfill->next;
            backfill_free(backfill);
        }
    }
}

void backfill_leave(struct backfill *backfill)
{
    if (!backfill)
        return;

    struct backfills *all = backfill->all;
    SCOPED_LOCK(&all->lock);
    backfill->users--;
    if (backfill->users == 0)
        free_unused(all);
}

/* Finishes an object whose MD5 is pending. It keeps the computed MD5, and checks the block
 * digest. */
static enum check_result finish_pending(struct backfill *backfill, const struct store_op *op,
                                        const struct store_object *object)
{
    if (md5_finish_hex(backfill->md5, backfill->late_md5))
        return CHECK_FAILED;
    checksums_finish_pending(backfill->sums);
    return check_digest(op, object, backfill->sums);
}

/* Verifies the object after its last byte has been read, and saves the checksums if it is
 * intact. */
static enum check_result finish(struct backfill *backfill, const struct store_op *op,
                                const struct store_object *object)
{
    bool pending = object->attributes.digest[0];
    struct checksum_draft draft = {.durable = pending};
    enum check_result result =
        pending ? finish_pending(backfill, op, object) : check_md5(op, object, backfill->md5);
    if (result != CHECK_GOOD)
        return result;

    if (!pending) {
        /* A local copy may know the MD5 from its master while other users of this backfill still
         * see it as pending, so they need it too. */
        memcpy(backfill->late_md5, object->attributes.md5, sizeof backfill->late_md5);
        checksums_finish(backfill->sums, object->attributes.md5);
    }

    backfill->saved = checksum_file_commit(&draft, op, backfill_checksums(backfill));
    log_event(LOG_INFO, "checksums",
              "request=%s subvolume=%u path=\"%s\" bytes=%" PRIu64
              " result=\"verified against the %s; block checksums %s\"",
              op->request, op->subvolume, op->file, object->size, pending ? "block digest" : "MD5",
              backfill->saved ? "saved" : "kept in memory");
    return CHECK_GOOD;
}

static enum check_result read_more(struct backfill *backfill, const struct store_op *op,
                                   const struct store_object *object)
{
    char *buffer = malloc(READ_BYTES);
    enum check_result result = buffer ? CHECK_GOOD : CHECK_FAILED;

    /* The kernel reads the next step's bytes while this step hashes. */
    (void)posix_fadvise(object->fd, (off_t)(object->base + backfill->offset + STEP_BYTES),
                        STEP_BYTES, POSIX_FADV_WILLNEED);

    for (int i = 0; i < STEP_READS && result == CHECK_GOOD && backfill->offset < object->size;
         i++) {
        uint64_t left = object->size - backfill->offset;
        size_t len = left < READ_BYTES ? (size_t)left : READ_BYTES;
        result = check_read(op, object, backfill->offset, buffer, len);
        if (result == CHECK_GOOD) {
            md5_update(backfill->md5, buffer, len);
            checksums_add(backfill->sums, buffer, len);
            backfill->offset += len;
        }
    }
    free(buffer);

    if (result != CHECK_GOOD)
        return result;
    if (backfill->offset < object->size)
        return CHECK_AGAIN;
    return finish(backfill, op, object);
}

enum check_result backfill_step(struct backfill *backfill, const struct store_op *op,
                                const struct store_object *object)
{
    pthread_mutex_t *lock = &backfill->all->lock;
    (void)pthread_mutex_lock(lock);
    enum check_result result = backfill->result;
    if (result == CHECK_AGAIN)
        backfill->result = CHECK_WAIT;
    (void)pthread_mutex_unlock(lock);
    if (result != CHECK_AGAIN)
        return result;

    result = read_more(backfill, op, object);
    SCOPED_LOCK(lock);
    backfill->result = result;
    return result;
}

const char *backfill_md5(const struct backfill *backfill)
{
    return backfill->late_md5;
}

const struct buf *backfill_checksums(const struct backfill *backfill)
{
    return checksums_output(backfill->sums);
}
