/*
 * The path: tick → read_on → page_read: what has expired in it is deleted → read_on …
 *
 * The parts come before the marks in the index. Of an upload that is open only one page is read.
 */
#include "master/s3/expiry.h"

#include <stdlib.h>

#include "master/config.h"
#include "master/context.h"
#include "master/copies/stored.h"
#include "master/index/index.h"
#include "master/requests/catalog.h"
#include "master/s3/names.h"
#include "master/s3/removal.h"

enum { TICK_MS = 500, ROUND_MS = 10 * 60 * 1000, PAGE = 128 };

struct expiry {
    struct worker *worker;
    struct loop_timer *timer;
    struct catalog page;
    struct removal removal;
    atomic_bool woken;
    uint64_t due_ms; /* of loop_now_ms(): the next round */
    bool running, stopped;
};

static bool has_expired(const struct expiry *expiry, const struct key *upload)
{
    uint64_t end = names_time(upload->bytes + upload->len - UPLOAD_ID) +
                   expiry->worker->master->config->abandon_after_ms;
    return loop_wall_ms() > end || stored_exists(expiry->worker, upload) == ST_NOT_FOUND;
}

static void page_read(void *arg, enum status st)
{
    struct expiry *expiry = arg;
    struct catalog *page = &expiry->page;
    buf_clear(&page->start);
    for (size_t i = 0; i < page->count && !st; i++) {
        const struct catalog_entry *at = &page->entries[i];
        struct key upload;
        bool known = names_upload_of(&upload, at->key, at->len);
        bool open = known && !has_expired(expiry, &upload);
        if (known && !open)
            removal_add(&expiry->removal, at->key, "");
        if (i + 1 == page->count && page->next.len) /* '0' is behind '/' */
            buf_addf(&page->start, "%.*s0", (int)(open ? upload.len : at->len), at->key);
    }
    removal_start(&expiry->removal);
}

static void read_on(void *arg, enum status st UNUSED)
{
    struct expiry *expiry = arg;
    expiry->running = !expiry->stopped && expiry->page.start.len;
    if (expiry->running)
        catalog_start(&expiry->page, expiry->worker, page_read, expiry);
}

static void tick(void *arg)
{
    struct expiry *expiry = arg;
    const struct master *master = expiry->worker->master;
    unsigned life = master->config->abandon_after_ms;
    loop_timer_set(expiry->timer, TICK_MS);
    if (expiry->running || !master_may_write(master) || index_restored(master->index) ||
        (!atomic_exchange(&expiry->woken, false) && loop_now_ms() < expiry->due_ms))
        return;
    expiry->due_ms = loop_now_ms() + (life < ROUND_MS ? life : ROUND_MS);
    buf_clear(&expiry->page.start);
    buf_adds(&expiry->page.start, NAMES_PARTS);
    read_on(expiry, ST_OK);
}

struct expiry *expiry_new(struct worker *worker)
{
    struct expiry *expiry = calloc(1, sizeof *expiry);
    if (!expiry || !(expiry->timer = loop_timer_new(worker->loop, tick, expiry))) {
        free(expiry);
        return NULL;
    }
    expiry->worker = worker;
    expiry->page = (struct catalog){.limit = PAGE, .names_only = true, .own = true};
    expiry->removal =
        (struct removal){.worker = worker, .request = "expiry", .done = read_on, .arg = expiry};
    buf_adds(&expiry->page.prefix, KEY_OWN);
    loop_timer_set(expiry->timer, TICK_MS);
    return expiry;
}

void expiry_wake(struct expiry *expiry)
{
    atomic_store(&expiry->woken, true);
}

void expiry_stop(struct expiry *expiry)
{
    if (!expiry)
        return;
    expiry->stopped = true;
    loop_timer_clear(expiry->timer);
}

bool expiry_idle(const struct expiry *expiry)
{
    return !expiry || !expiry->running;
}

void expiry_free(struct expiry *expiry)
{
    if (!expiry)
        return;
    loop_timer_free(expiry->timer);
    catalog_free(&expiry->page);
    free(expiry);
}
