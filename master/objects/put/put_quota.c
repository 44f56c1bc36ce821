/*
 * Compares a write with the usage in the ledger (index/ledger.h).
 *
 * A write of known length reserves what it adds, for as long as it has its key locked. A stalled
 * upload that yields its key (put_yield.c) therefore does not block its own retry. Reservations
 * only make other writes wait, and never cause a refusal, because their writes may still fail. A
 * write that is still waiting after LOCK_WAIT_MS (edit.c) gets 503, which clients retry.
 *
 * Clients do not retry a refusal, so a write first waits a little if the usage may be about to
 * fall. Two parts of it are "unsettled" in that way: the parts of an upload are removed only after
 * it has ended, and the other shards' figures arrive late.
 */
#include "master/objects/put/put_quota.h"

#include <string.h>

#include "common/http/http_source.h"
#include "master/buckets/quota.h"
#include "master/context.h"
#include "master/index/ledger.h"
#include "master/objects/edit.h"
#include "master/objects/put/put.h"

enum {
    COUNT_MS = 1000,  /* How long writes wait for a bucket's first count. */
    SETTLE_MS = 3000, /* How long a write waits for the unsettled bytes to fall. */
    /* A smaller write reserves its whole size if it can, which saves reading the old object's. */
    SMALL_BYTES = 1 << 20,
};

/* What the check knows about a bucket. */
struct standing {
    const struct bucket_settings *settings;
    uint64_t quota, used, unsettled;
    uint64_t freed; /* The size of the object that the write destroys. */
};

/* Resets `standing`, and sets its settings and quota. Returns false if no quota limits the edit. */
static bool find_quota(const struct edit *edit, struct standing *standing)
{
    const struct master *master = edit->worker->master;
    char path[KEY_BUCKET_MAX + 2] = "/";
    *standing = (struct standing){};
    if (!master->ledger || !edit->op.put || edit->op.put->joins_parts ||
        !ledger_bucket_of(edit->key.bytes, edit->key.len, path + 1))
        return false;

    size_t len = strlen(path);
    path[len++] = '/';
    standing->settings = bucket_settings_of(master, path, len);
    standing->quota = quota_bytes(standing->settings);
    return standing->quota > 0;
}

/* Sets `used` and `unsettled`, and returns false if the usage is not known. `*added_ms` is when the
 * bucket joined the ledger, or 0 if the ledger lacks it. */
static bool find_usage(const struct master *master, struct standing *standing, uint64_t *added_ms)
{
    struct usage usage;
    *added_ms = 0;
    if (!ledger_get(master->ledger, standing->settings->bucket, &usage))
        return false;

    *added_ms = usage.added_ms;
    standing->used = usage_size(usage.here.all) + usage.elsewhere;
    standing->unsettled = usage_size(usage.here.parts) + usage.elsewhere;
    return usage.state == USAGE_KNOWN;
}

/* Returns the size of the object that the write would destroy, or 0 if that object stays as a
 * version. A part replaces the earlier one of its number, whether or not the bucket has
 * versioning. */
static uint64_t size_freed(const struct edit *edit, enum versioning versioning)
{
    const struct record *rec = &edit->rec;
    bool is_kept = rec->state == KEY_LIVE && !ledger_is_part(edit->key.bytes, edit->key.len) &&
                   (versioning == VERSIONING_ENABLED || !naming_is_null(rec->naming));
    SCOPED_BUF text = {};
    struct meta meta;
    bool freed = rec->location_count && !is_kept &&
                 !index_get_meta(edit->worker->master->index, &edit->key, rec, &text, &meta);
    return freed ? meta.stored_size : 0;
}

/* Returns how much the write may store if the usage were lower by `ignored`. */
static uint64_t space_left(const struct standing *standing, uint64_t ignored)
{
    uint64_t used = standing->used > ignored ? standing->used - ignored : 0;
    return (standing->quota > used ? standing->quota - used : 0) + standing->freed;
}

/* Returns whether `size` bytes fit into the quota. If they would not fit otherwise, it reads the
 * old object's size into `standing->freed`. */
static bool fits(const struct edit *edit, struct standing *standing, uint64_t size)
{
    if (size > space_left(standing, 0))
        standing->freed = size_freed(edit, standing->settings->versioning);
    return size <= space_left(standing, 0);
}

static void add_advice(struct buf *why, const struct standing *standing, uint64_t size)
{
    const char *bucket = standing->settings->bucket;
    if (size > standing->quota) {
        buf_adds(why, "This write alone is larger than the quota, so");
    } else if (standing->settings->versioning == VERSIONING_NEVER) {
        buf_adds(why, "Delete some of them, or");
    } else {
        buf_adds(why, "Deleted objects remain as old versions. Destroy those with 'larder rm -r "
                      "--old-versions ");
        key_encode(why, bucket, strlen(bucket));
        buf_adds(why, "/', or");
    }
    buf_adds(why, " ask an admin of the store to raise the quota with 'larder bucket NAME --quota "
                  "SIZE'");
}

static void refuse(const struct edit *edit, const struct standing *standing, uint64_t size,
                   struct buf *why)
{
    const char *bucket = standing->settings->bucket;
    ledger_note_refusal(edit->worker->master->ledger, bucket);
    buf_adds(why, "the write would exceed the quota of the bucket '");
    key_encode(why, bucket, strlen(bucket));
    buf_addf(why,
             "', which is %" PRIu64 " bytes. The bucket holds %" PRIu64
             " bytes, including old versions, unlinked objects and open uploads. ",
             standing->quota, standing->used);
    add_advice(why, standing, size);
}

/* Returns true until `ms` have passed since the first call, or since the wait was last extended. */
static bool may_wait(struct quota_check *check, uint64_t ms, bool extend)
{
    if (!check->until_ms || extend)
        check->until_ms = loop_now_ms() + ms;
    return loop_now_ms() < check->until_ms;
}

/* Returns whether the write should wait for the bucket's first count. That lets a new quota on a
 * small bucket take effect at once. */
static bool awaits_count(struct quota_check *check, uint64_t added_ms)
{
    bool is_recent = !added_ms || loop_now_ms() < added_ms + COUNT_MS;
    if (!is_recent)
        return false;
    return may_wait(check, COUNT_MS, false);
}

/* Returns whether a write that does not fit should wait, because it would fit without the unsettled
 * bytes. The wait is extended each time that those bytes fall. */
static bool awaits_space(struct quota_check *check, const struct standing *standing, uint64_t size)
{
    bool extend = !check->unsettled || standing->unsettled < check->unsettled;
    check->unsettled = standing->unsettled;
    if (size > space_left(standing, standing->unsettled))
        return false;
    return may_wait(check, SETTLE_MS, extend);
}

/* Admits the edit if it adds nothing, or if `growth` bytes can be reserved within `limit`. */
static bool reserve(struct edit *edit, const struct standing *standing, uint64_t growth,
                    uint64_t limit)
{
    struct quota_check *check = &edit->quota;
    if (growth && !ledger_reserve(edit->worker->master->ledger, standing->settings->bucket, growth,
                                  limit, &check->held))
        return false;

    check->growth = growth;
    check->allowed = UINT64_MAX;
    return true;
}

/* Admits a write of known length that fits, unless other writes have reserved the space. */
static enum status reserve_growth(struct edit *edit, const struct standing *standing, uint64_t size,
                                  struct buf *why)
{
    uint64_t freed =
        standing->freed ? standing->freed : size_freed(edit, standing->settings->versioning);
    if (reserve(edit, standing, size > freed ? size - freed : 0, standing->quota))
        return ST_OK;

    buf_adds(why, "uploads in progress have reserved the rest of the bucket's quota. Try again "
                  "when they have ended");
    return ST_BUSY;
}

/* Compares the write with the bucket's usage. If the usage stays unknown, the write is admitted. A
 * body of unknown length is admitted if one byte fits, and quota_still_fits() checks it as it
 * arrives. */
static enum status admit_by_usage(struct edit *edit, struct standing *standing, int64_t length,
                                  struct buf *why)
{
    struct quota_check *check = &edit->quota;
    uint64_t added_ms, size = length < 0 ? 1 : (uint64_t)length;
    if (!find_usage(edit->worker->master, standing, &added_ms)) {
        if (awaits_count(check, added_ms))
            return ST_BUSY;
        check->allowed = UINT64_MAX;
        return ST_OK;
    }

    if (!fits(edit, standing, size)) {
        if (awaits_space(check, standing, size))
            return ST_BUSY;
        refuse(edit, standing, size, why);
        return ST_QUOTA;
    }

    if (length > 0)
        return reserve_growth(edit, standing, size, why);
    check->allowed = space_left(standing, 0);
    return ST_OK;
}

enum status quota_admit(struct edit *edit, struct buf *why)
{
    struct quota_check *check = &edit->quota;
    struct standing standing;

    /* The edit has been admitted before. If it has unlocked its key since, it reserves its space
     * again, whatever the limit. */
    if (check->allowed) {
        if (check->growth && !check->held.bytes && find_quota(edit, &standing))
            (void)reserve(edit, &standing, check->growth, UINT64_MAX);
        return ST_OK;
    }

    int64_t length = edit->op.put && edit->op.put->source ? edit->op.put->source->length : 0;
    if (!length || !find_quota(edit, &standing)) {
        check->allowed = UINT64_MAX;
        return ST_OK;
    }

    bool is_small = length > 0 && length < SMALL_BYTES;
    if (is_small && reserve(edit, &standing, (uint64_t)length, standing.quota))
        return ST_OK;
    return admit_by_usage(edit, &standing, length, why);
}

void quota_release(struct edit *edit)
{
    char bucket[KEY_BUCKET_MAX + 1];
    if (edit->quota.held.bytes && ledger_bucket_of(edit->key.bytes, edit->key.len, bucket))
        ledger_release(edit->worker->master->ledger, bucket, &edit->quota.held);
}

bool quota_still_fits(struct edit *edit, uint64_t received, struct buf *why)
{
    struct standing standing;
    uint64_t added_ms;
    if (received <= edit->quota.allowed || !find_quota(edit, &standing) ||
        !find_usage(edit->worker->master, &standing, &added_ms))
        return true;

    if (!fits(edit, &standing, received)) {
        refuse(edit, &standing, received, why);
        return false;
    }
    edit->quota.allowed = space_left(&standing, 0);
    return true;
}

bool quota_has_space(const struct master *master, const struct bucket_settings *settings,
                     uint64_t size)
{
    struct standing standing = {.settings = settings, .quota = quota_bytes(settings)};
    uint64_t added_ms;
    return !standing.quota ||
           (find_usage(master, &standing, &added_ms) && size <= space_left(&standing, 0));
}
