/*
 * Changes the stored access keys. A change reads the table, edits it, and stores it unless another
 * change has come first.
 *
 * The table's size is limited to ACCOUNTS_TABLE_MAX. A change that does not make the accounts need
 * more space, such as a revocation, may use a *reserve* beyond that limit (account_space.h).
 * Lasting links use a part of that reserve too, so that they take no space from access keys.
 */
#include "master/objects/accounts_change.h"

#include <string.h>

#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/account_space.h"
#include "common/access/secret.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/stored_key_ring.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/clock.h"
#include "master/index/trust.h"
#include "master/objects/encryption/key_ring_change.h"
#include "master/objects/settings_change.h"
#include "master/timed_job.h"

enum { RETRY_MS = 20, GIVE_UP_MS = 20000, REENCRYPT_MS = 500 };

static bool is_over_limit(const struct account_table *table)
{
    return account_space_percent(table, ACCOUNTS_TABLE_MAX) >= 100;
}

static void log_expired(struct accounts_change *change)
{
    char *rest = change->expired.data;
    for (char *name = strsep(&rest, " "); name && *name; name = strsep(&rest, " "))
        log_event(LOG_INFO, "master", "event=account-removed account=%s reason=expired", name);
}

static void finish(struct accounts_change *change, enum status st, const char *why)
{
    struct account_table table = change->table;
    change->table = (struct account_table){};
    if (!st)
        log_expired(change);
    buf_free(&change->expired);
    loop_timer_free(change->timer);
    change->done(change->arg, st, why && *why ? why : NULL, &table);
    account_table_free(&table);
}

/* Handles the result of storing the table. If another change came first, this one starts over after
 * a random delay. */
static void changed(void *arg, enum status st, const struct setting_error *error)
{
    struct accounts_change *change = arg;
    char text[HEALTH_TEXT];
    bool was_overtaken = st == ST_CONFLICT || strcmp(error->code, ACCOUNTS_CONFLICT) == 0;
    if (was_overtaken && loop_now_ms() < change->until_ms)
        loop_timer_set(change->timer, 1 + (unsigned)worker_random(change->worker, RETRY_MS));
    else if (was_overtaken)
        finish(change, ST_BUSY, NULL);
    else
        finish(change, st,
               error->why[0] ? error->why : health_explain(change->worker->master, st, text));
}

/* Reads the table that the change starts from. An index that cannot tell which keys exist cannot
 * tell that the store has no accounts either. */
static enum status read_table(const struct accounts_change *change, struct stored_accounts *stored,
                              struct buf *why)
{
    const struct master *master = change->worker->master;
    char text[TRUST_WHY];
    const char *unavailable = accounts_read_stored(master, stored);

    if (!master->credentials || !secret_is_set()) {
        buf_adds(why, "the master must have --credentials and --secret to store access keys");
        return ST_NOT_IMPLEMENTED;
    }
    if (!stored->number && trust_miss(master) != ST_NOT_FOUND) {
        const char *cause = trust_why(master, text);
        buf_adds(why, cause ? cause : "");
        return ST_LAGGING;
    }

    if (change->discards && !unavailable) {
        buf_adds(why, "the stored access keys are readable, so they are not discarded");
        return ST_CONDITION;
    }
    if (change->discards) {
        account_table_free(&stored->table);
        stored->table.changed = true;
    } else if (unavailable) {
        buf_adds(why, unavailable);
        return ST_LAGGING;
    }
    return ST_OK;
}

/* Encrypts the table and starts to store it, on condition that the stored table still has the
 * number `base`. If space is short, the table first forgets the removals that it remembers. The
 * reserve is used only if the accounts alone need it. */
static enum status store(struct accounts_change *change, uint64_t base, bool may_use_reserve,
                         struct buf *why)
{
    SCOPED_BUF text = {}, document = {};
    size_t of_links = account_space_of_links(&change->table);
    change->table.size_limit = may_use_reserve && is_over_limit(&change->table)
                                   ? ACCOUNTS_WITH_RESERVE_MAX
                                   : ACCOUNTS_TABLE_MAX + of_links;
    account_table_commit(&change->table, clock_latest_ms(change->worker->master), &text);
    change->table.size_limit = change->is_full ? ACCOUNTS_TABLE_MAX : 0;

    if (!accounts_encrypt(&document, base, &text))
        return ST_INTERNAL;
    if (may_use_reserve ? text.len > ACCOUNTS_WITH_RESERVE_MAX
                        : document.len > ACCOUNTS_DOCUMENT_MAX + BASE64_LENGTH(of_links)) {
        buf_adds(why, ACCOUNTS_TOO_LARGE);
        return ST_TOO_LARGE;
    }

    const struct settings_change update = {.text[SETTING_ACCOUNTS] = document.data};
    settings_change(change->worker, change->request_id, ACCOUNTS_BUCKET, &update, changed, change);
    return ST_OK;
}

/* Removes what an edit has made obsolete. The table must not be stored after an error. */
static enum status tidy_table(struct accounts_change *change)
{
    const struct master *master = change->worker->master;
    enum status st = accounts_remove_ended_links(master, &change->table);
    if (st)
        return st;
    if (!account_overrides_update(&change->table))
        return ST_CORRUPT;

    account_space_reclaim(&change->table, ACCOUNTS_TABLE_MAX, clock_earliest_ms(master),
                          &change->expired);
    return ST_OK;
}

/* Makes one attempt at the change: reads the table, edits it, and starts to store it. */
static void attempt(void *arg)
{
    struct accounts_change *change = arg;
    struct stored_accounts stored = {};
    SCOPED_BUF why = {};
    enum status st = read_table(change, &stored, &why);
    account_table_free(&change->table);
    change->table = stored.table;
    change->table.size_limit = change->is_full ? ACCOUNTS_TABLE_MAX : 0;
    if (stored.needs_reencryption && secret_follows_leak() && !change->discards)
        account_rotation_demand(&change->table);

    /* Do this before the edit too, which may enable or extend the creator of an ended link. */
    if (!st)
        st = accounts_remove_ended_links(change->worker->master, &change->table);

    size_t old_demand = account_space_demand(&change->table);
    if (!st && change->edit)
        st = change->edit(change->arg, &change->table, &why);
    buf_free(&change->expired);
    if (!st && change->table.changed)
        st = tidy_table(change);

    bool may_use_reserve = account_space_demand(&change->table) <= old_demand;
    bool must_store = change->table.changed || stored.needs_reencryption;
    if (!st && must_store)
        st = store(change, stored.number, may_use_reserve, &why);
    /* Try once more with a `size_limit` on the table, so that removals still succeed. */
    if (st == ST_TOO_LARGE && !change->is_full) {
        change->is_full = true;
        loop_timer_set(change->timer, 0);
    } else if (st) {
        finish(change, st, buf_text(&why));
    } else if (!must_store) {
        finish(change, ST_OK, NULL);
    }
}

void accounts_change(struct accounts_change *change)
{
    change->timer = loop_timer_new(change->worker->loop, attempt, change);
    change->is_full = false;
    change->until_ms = loop_now_ms() + GIVE_UP_MS;
    loop_timer_set(change->timer, 0);
}

/* --- Encrypting with a new secret --- */

struct reencryption {
    struct timed_job timed;
    uint64_t checked_ms; /* for idle_may_skip() */
    struct accounts_change change;
};

static void step_ended(void *arg, enum status, const char *)
{
    struct reencryption *reencryption = arg;
    reencryption->timed.running = false;
    if (!reencryption->timed.stopped)
        loop_timer_set(reencryption->timed.timer, REENCRYPT_MS);
}

static void reencrypted(void *arg, enum status st, const char *why, const struct account_table *)
{
    if (!st)
        log_event(LOG_INFO, "master", "event=accounts-resealed");
    step_ended(arg, st, why);
}

static void tick(void *arg)
{
    struct reencryption *reencryption = arg;
    struct worker *worker = reencryption->change.worker;
    struct master *master = worker->master;
    struct stored_accounts stored = {};
    bool for_key_ring = false, for_accounts = false;
    if (master_may_write(master) && !idle_may_skip(&reencryption->checked_ms)) {
        accounts_refresh(master);
        for_key_ring = stored_key_ring_is_outdated(master);
        const char *unavailable = accounts_read_stored(master, &stored);
        for_accounts = !unavailable && stored.needs_reencryption;
    }
    account_table_free(&stored.table);

    /* The key ring comes first, so the previous secret is needless once the accounts are done. */
    reencryption->timed.running = for_key_ring || for_accounts;
    if (for_key_ring)
        key_ring_change(worker, reencryption->change.request_id, step_ended, reencryption);
    else if (for_accounts)
        accounts_change(&reencryption->change);
    else
        loop_timer_set(reencryption->timed.timer, idle_delay_ms(REENCRYPT_MS));
}

struct reencryption *reencryption_new(struct worker *worker)
{
    struct reencryption *reencryption = timed_job_new(sizeof *reencryption, worker, tick, 0);
    reencryption->change = (struct accounts_change){
        .worker = worker, .request_id = "reseal", .done = reencrypted, .arg = reencryption};
    if (!worker->master->config->previous_secret)
        timed_job_stop(reencryption);
    return reencryption;
}
