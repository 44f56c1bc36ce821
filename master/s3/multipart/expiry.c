/*
 * Deletes the parts of multipart uploads that have ended or were abandoned. An upload is open for
 * as long as its upload marker exists.
 *
 * tick() starts a scan, read_next_page() lists a page of internal keys, and process_page() decides
 * which of them to delete. There are two kinds of scan:
 *
 * - Every few minutes, each shard scans its own parts and then its own upload markers, which follow
 *   them in key order. Only the shard that has an upload's marker decides that the upload is too
 *   old. If an upload is still open, the scan reads at most one page of its parts and skips the
 *   rest.
 * - When an upload ends, only that upload's parts are listed, on all shards, so the cost does not
 *   depend on how many other uploads are open. If more uploads end than can be remembered, the keys
 *   of all shards are scanned instead.
 */
#include "master/s3/multipart/expiry.h"

#include <pthread.h>
#include <string.h>

#include "common/base/beat.h"
#include "common/base/lock.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/trust.h"
#include "master/objects/catalog.h"
#include "master/objects/stored.h"
#include "master/s3/names.h"
#include "master/s3/removal.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"

enum {
    TICK_MS = 500,
    ROUND_MS = 10 * 60 * 1000,
    PAGE = 128,
    UPLOADS_AT_ONCE = 32,   /* The number of ended uploads whose parts are deleted together. */
    ENDED_MAX = 1024 * 1024 /* The maximum size of `ended`, in bytes. */
};

struct expiry {
    struct timed_job timed;
    struct catalog page;
    size_t next;       /* The index of the next entry of `page` to process. */
    struct key upload; /* The upload marker that was checked last. */
    bool open;         /* That upload may still be open. */
    struct removal removal;
    pthread_mutex_t lock; /* Protects `ended` and `overflowed`. */
    struct buf ended;     /* The marker keys of uploads that have ended, each followed by a NUL. */
    bool overflowed;      /* `ended` was full, so an upload is missing from it. */
    struct buf taken;     /* The earlier contents of `ended`, which are now being processed. */
    size_t taken_at;      /* The position in `taken` of the next upload. */
    unsigned batched;     /* The number of uploads listed since the last deletion. */
    uint64_t due_ms;      /* When the next periodic scan is due, from loop_now_ms(). */
};

/* Returns true if the upload is older than --abandon-after, and its marker is on this shard. */
static bool is_abandoned(const struct expiry *expiry, const struct key *upload)
{
    const struct master *master = expiry->timed.worker->master;
    uint64_t began = names_time(upload->bytes + upload->len - UPLOAD_ID);
    return clock_earliest_ms(master) > began + master->config->abandon_after_ms &&
           shards_is_here(master->shards, upload);
}

static void process_page(struct expiry *expiry);
static void read_next_page(void *arg, enum status st);

/* If this master is no longer the leader, its index may lack a new marker, so the upload is treated
 * as open. */
static void marker_checked(void *arg, enum status st)
{
    struct expiry *expiry = arg;
    expiry->open = st != ST_NOT_FOUND || !master_may_write(expiry->timed.worker->master);
    process_page(expiry);
}

static void process_page(struct expiry *expiry)
{
    struct catalog *page = &expiry->page;
    for (; expiry->next < page->count && !expiry->timed.stopped; expiry->next++) {
        const struct catalog_entry *entry = &page->entries[expiry->next];
        struct key upload;
        bool known = names_upload_of(&upload, entry->key, entry->len);
        bool abandoned = known && is_abandoned(expiry, &upload);

        /* Look up each new upload's marker. marker_checked() then returns to this entry. */
        if (known && !abandoned && strcmp(upload.bytes, expiry->upload.bytes) != 0) {
            expiry->upload = upload;
            stored_check_eager(expiry->timed.worker, &upload, marker_checked, expiry);
            return;
        }

        bool open = known && !abandoned && expiry->open;
        if (known && !open)
            removal_add(&expiry->removal, entry->key, "");

        /* Start the next page at this entry's key with '0' appended. If the upload is open, first
         * cut the "/NUMBER" off the end of a part's key. Since '0' sorts right after '/', the next
         * page then skips the remaining parts of that upload. */
        if (expiry->next + 1 == page->count && page->next.len)
            buf_addf(&page->start, "%.*s0", (int)(open ? upload.len : entry->len), entry->key);
    }

    /* Collect the parts of several ended uploads, and then delete them together. */
    bool has_next_upload =
        !page->start.len && expiry->taken_at < expiry->taken.len && !expiry->timed.stopped;
    if (has_next_upload)
        expiry->batched++;
    if (has_next_upload && expiry->batched < UPLOADS_AT_ONCE) {
        read_next_page(expiry, ST_OK);
    } else {
        expiry->batched = 0;
        removal_start(&expiry->removal);
    }
}

static void page_read(void *arg, enum status st)
{
    struct expiry *expiry = arg;
    buf_clear(&expiry->page.start);
    expiry->next = st ? expiry->page.count : 0;
    expiry->upload.bytes[0] = 0;
    process_page(expiry);
}

static void begin_scan(struct catalog *page, const char *prefix, const char *start)
{
    buf_clear(&page->prefix);
    buf_adds(&page->prefix, prefix);
    buf_clear(&page->start);
    buf_adds(&page->start, start);
}

/*
 * Sets up the listing of the parts of the next upload in `taken`. Their common prefix is a part's
 * key up to its last slash.
 */
static void begin_next_upload(struct expiry *expiry)
{
    const char *marker = expiry->taken.data + expiry->taken_at;
    struct key upload, parts;
    expiry->taken_at += strlen(marker) + 1;
    if (key_from_bytes(&upload, marker, strlen(marker)))
        return;

    names_part(&parts, &upload, 0);
    parts.bytes[upload.len + 1] = 0;
    begin_scan(&expiry->page, parts.bytes, parts.bytes);
}

/*
 * Lists the next page. If `page.start` is empty, the scan has ended, and the next ended upload
 * follows, if there is one.
 */
static void read_next_page(void *arg, enum status)
{
    struct expiry *expiry = arg;
    while (!expiry->page.start.len && expiry->taken_at < expiry->taken.len)
        begin_next_upload(expiry);
    expiry->timed.running = !expiry->timed.stopped && expiry->page.start.len;
    if (expiry->timed.running)
        catalog_start(&expiry->page, expiry->timed.worker, page_read, expiry);
}

/* Moves the list of ended uploads to `taken`. If that list is incomplete, discards it and returns
 * false. */
static bool take_ended(struct expiry *expiry)
{
    buf_free(&expiry->taken);
    expiry->taken_at = 0;

    (void)pthread_mutex_lock(&expiry->lock);
    bool complete = !expiry->overflowed;
    expiry->taken = expiry->ended;
    expiry->ended = (struct buf){};
    expiry->overflowed = false;
    (void)pthread_mutex_unlock(&expiry->lock);

    if (!complete)
        buf_free(&expiry->taken);
    return complete;
}

static void tick(void *arg)
{
    struct expiry *expiry = arg;
    const struct master *master = expiry->timed.worker->master;
    unsigned max_age_ms = master->config->abandon_after_ms;
    loop_timer_set(expiry->timed.timer, beat_delay_ms(TICK_MS));

    if (expiry->timed.running || (!master->config->s3 && !shards_active(master->shards)) ||
        !master_may_write(master) || !trust_may_maintain(master))
        return;

    /* Do not scan until a volume server has accepted this index. An outdated index may lack the
     * marker of an open upload, and the scan would then delete that upload's parts on other
     * shards. */
    if (shards_active(master->shards) && !trust_is_accepted(master))
        return;

    buf_clear(&expiry->page.start);
    /* Two periodic scans never run in a row. With a short --abandon-after, a periodic scan could
     * otherwise be due at every tick, and the list of ended uploads would never be processed. */
    expiry->page.local = !expiry->page.local && loop_now_ms() >= expiry->due_ms;
    if (expiry->page.local) {
        expiry->due_ms = loop_now_ms() + (max_age_ms < ROUND_MS ? max_age_ms : ROUND_MS);
        begin_scan(&expiry->page, KEY_INTERNAL, KEY_PARTS);
    } else if (!take_ended(expiry)) {
        begin_scan(&expiry->page, KEY_INTERNAL, KEY_PARTS);
    }

    read_next_page(expiry, ST_OK);
}

struct expiry *expiry_new(struct worker *worker)
{
    struct expiry *expiry = timed_job_new(sizeof *expiry, worker, tick, TICK_MS);
    expiry->page = (struct catalog){.limit = PAGE, .names_only = true, .internal = true};
    expiry->removal = (struct removal){.worker = worker,
                                       .request = "expiry",
                                       .background = true,
                                       .done = read_next_page,
                                       .arg = expiry};
    (void)pthread_mutex_init(&expiry->lock, NULL);
    return expiry;
}

void expiry_upload_ended(struct expiry *expiry, const struct key *upload)
{
    SCOPED_LOCK(&expiry->lock);
    if (expiry->ended.len < ENDED_MAX)
        buf_add(&expiry->ended, upload->bytes, upload->len + 1);
    else
        expiry->overflowed = true;
}

void expiry_free(void *job)
{
    struct expiry *expiry = job;
    catalog_free(&expiry->page);
    buf_free(&expiry->ended);
    buf_free(&expiry->taken);
    (void)pthread_mutex_destroy(&expiry->lock);
    timed_job_free(expiry);
}
