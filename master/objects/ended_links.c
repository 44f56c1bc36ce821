/*
 * Checks the links after the file has been loaded, and when one of its access keys expires. A new
 * link causes no check, because another shard may have got its creator before this shard's file.
 */
#include "master/objects/ended_links.h"

#include "common/access/accounts/account_space.h"
#include "common/access/accounts/account_text.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/accounts_change.h"
#include "master/timed_job.h"

enum { CHECK_MS = 500, RETRY_MS = 5000 };

struct ended_links_job {
    struct timed_job timed;
    struct accounts_change change;
    /* These two describe the file at the last check that found no ended link. */
    uint64_t file_number;
    uint64_t next_expiry_ms;
};

/* Returns when the next access key of the file expires, or 0 if the file cannot be read. */
static uint64_t find_next_expiry_ms(const struct master *master, uint64_t now_ms)
{
    struct account_table file = {};
    uint64_t next_ms = accounts_merge_file(master, &file) ? 0 : EXPIRES_NEVER;

    for (const struct account_entry *entry = file.first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT account = {};
        if (account_request_find(&file, entry->name, &account) == ST_CORRUPT)
            next_ms = 0;
        else if (account.expires_ms > now_ms && account.expires_ms < next_ms)
            next_ms = account.expires_ms;
    }

    account_table_free(&file);
    return next_ms;
}

/* Returns ST_OK if a stored link has ended, ST_NOT_FOUND if none has, and otherwise ST_LAGGING. */
static enum status find_ended_link(const struct master *master)
{
    struct stored_accounts stored = {};
    const char *unavailable = accounts_read_stored(master, &stored);
    size_t old_space = account_space_of_links(&stored.table);
    enum status error = accounts_remove_ended_links(master, &stored.table);

    enum status st = account_space_of_links(&stored.table) < old_space ? ST_OK : ST_NOT_FOUND;
    if (unavailable || error)
        st = ST_LAGGING;
    account_table_free(&stored.table);
    return st;
}

/* accounts_change() has removed the ended links already, but stores only a changed table. */
static enum status mark_changed(void *, struct account_table *table, struct buf *)
{
    table->changed = true;
    return ST_OK;
}

static void set_timer(struct ended_links_job *job, enum status st)
{
    job->timed.running = false;
    if (!job->timed.stopped)
        loop_timer_set(job->timed.timer, idle_delay_ms(st ? RETRY_MS : CHECK_MS));
}

static void removed(void *arg, enum status st, const char *, const struct account_table *)
{
    if (!st)
        log_event(LOG_INFO, "master", "event=links-ended");
    set_timer(arg, st);
}

static void tick(void *arg)
{
    struct ended_links_job *job = arg;
    const struct master *master = job->timed.worker->master;
    uint64_t file_number = accounts_file_number(master), now_ms = clock_earliest_ms(master);

    bool is_due = file_number != job->file_number || now_ms >= job->next_expiry_ms;
    if (!is_due || !master_may_write(master)) {
        set_timer(job, ST_OK);
        return;
    }

    enum status st = find_ended_link(master);
    if (st == ST_NOT_FOUND) {
        job->file_number = file_number;
        job->next_expiry_ms = find_next_expiry_ms(master, now_ms);
        set_timer(job, ST_OK);
        return;
    }

    if (st) {
        set_timer(job, st);
        return;
    }

    job->timed.running = true;
    accounts_change(&job->change);
}

struct ended_links_job *ended_links_job_new(struct worker *worker)
{
    struct ended_links_job *job = timed_job_new(sizeof *job, worker, tick, 0);
    job->change = (struct accounts_change){.worker = worker,
                                           .request_id = "ended-links",
                                           .edit = mark_changed,
                                           .done = removed,
                                           .arg = job};
    const struct master *master = worker->master;
    if (!master->config->credentials || master->config->credentials_role != SOURCE_SEPARATE)
        timed_job_stop(job);
    return job;
}
