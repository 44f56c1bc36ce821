/*
 * The path:
 *   edit_start      a request to change a key
 *   edit_look       nothing that passes by itself is in its way any more
 *   edit_lock       key locked, record read; the flow has no objection
 *   edit_check      its conditions hold; or the volumes are asked what the value is
 *   edit_answered
 *   edit_begin      the flow goes its way, to edit_end
 *
 * Two things pass by themselves. After a start, volumes are asked how they are, and their disks
 * claimed: a write would be refused for want of volumes, or have fewer copies than it should. And
 * the janitor and its like hold a key for milliseconds: a client that met them would get a 409 for
 * nothing that another client did. It is no queue: two clients that want one key are not ordered,
 * and the second gets its 409. Only an order waits for him too, since S3's clients do not try again
 * after a 409. Nothing is held meanwhile; a body stays in the connection.
 */
#include "master/objects/edit.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/http/conditions.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/index/keylock.h"
#include "master/objects/health.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

/* LOCKED_MS, CLAIMED_MS: what a write waits at most, for a key and for disks: of a volume with very
 * many, they take a while. ORDERED_MS: for other clients; less than S3's wait for an answer. */
enum {
    RETRY_MS = 5,
    BACKGROUND_WAIT_MS = 2000,
    VOLUMES_WAIT_MS = 10000,
    CLIENT_WAIT_MS = 20000,
    HEAD_TIMEOUT_MS = 5000
};

static void edit_try(void *arg);
static void edit_lock(struct edit *edit);
static void edit_check_conditions(struct edit *edit);
static void edit_heads_done(void *arg, const struct fanout_answer *responses, size_t count);
static void edit_begin(struct edit *edit, enum status st);

static enum status edit_new(struct worker *worker, const struct key *key,
                            const struct edit_flow *flow, const struct edit_operation *op,
                            bool eager)
{
    struct edit *edit = calloc(1, flow->size);
    if (!edit)
        return ST_NO_MEMORY;
    edit->worker = worker;
    edit->op = *op;
    edit->key = *key;
    edit->flow = flow;
    record_init(&edit->rec);
    if (eager)
        edit_try(edit);
    else
        edit_again(edit);
    return ST_OK;
}

enum status edit_submit(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                        const struct edit_operation *op)
{
    return edit_new(worker, key, flow, op, false);
}

enum status edit_submit_eager(struct worker *worker, const struct key *key,
                              const struct edit_flow *flow, const struct edit_operation *op)
{
    return edit_new(worker, key, flow, op, true);
}

void edit_again(struct edit *edit)
{
    edit->wait_start_ms = loop_now_ms();
    edit->message = (struct loop_message){.fn = edit_try, .arg = edit};
    loop_post(edit->worker->loop, &edit->message);
}

/* False where it is to go on: when it has waited long enough, and without memory for a timer. */
static bool retry_later(struct edit *edit, uint64_t limit_ms)
{
    if (!edit->timer) {
        edit->timer = loop_timer_new(edit->worker->loop, edit_try, edit);
        edit->wait_start_ms = loop_now_ms();
    }
    if (!edit->timer || loop_now_ms() - edit->wait_start_ms >= limit_ms)
        return false;
    loop_timer_set(edit->timer, RETRY_MS);
    return true;
}

/* An index that was restored does not know what it would overwrite, or bring back, until it has
 * been brought together with the volumes. That it is one may turn out while this waits. */
static void edit_try(void *arg)
{
    struct edit *edit = arg;
    const struct master *master = edit->worker->master;
    if (master->noting_restored || index_restored(master->index)) {
        edit_end(edit, ST_READ_ONLY, NULL);
        return;
    }
    bool settling = volumes_settling(master->volumes, master->config->replicas);
    bool blocked = settling || keylock_is_quiet(master->locks, &edit->key);
    if (!blocked || !retry_later(edit, settling ? VOLUMES_WAIT_MS : BACKGROUND_WAIT_MS))
        edit_lock(edit);
}

/* The key has left this shard, or is about to: the client follows it when it has arrived. */
static void edit_wrong_shard(struct edit *edit)
{
    if (shards_other(edit->worker->master->shards, &edit->key) ||
        !retry_later(edit, SHARDS_WAIT_MS))
        edit_end(edit, ST_WRONG_SHARD, status_text(ST_WRONG_SHARD));
}

static void edit_lock(struct edit *edit)
{
    struct master *master = edit->worker->master;
    enum index_doubt doubt = shards_doubt(master->shards);
    if (doubt == DOUBT_NO_QUORUM || doubt > DOUBT_ASKING) { /* this may be the wrong index */
        edit_end(edit, ST_UNAVAILABLE, NULL);
        return;
    }
    edit->locked = keylock_try(master->locks, &edit->key);
    if (!edit->locked && !shards_may_change(master->shards, &edit->key)) {
        edit_wrong_shard(edit);
        return;
    }
    if (!edit->locked && !edit->op.exclusive && retry_later(edit, CLIENT_WAIT_MS))
        return;
    enum status st = edit->locked ? ST_OK : ST_CONFLICT;
    if (!st)
        st = index_get_all(master->index, &edit->key, &edit->rec);
    if (!st)
        st = edit->flow->check(edit);
    if (st == ST_NOT_FOUND)
        st = shards_miss(master->shards);
    if (st)
        edit_end(edit, st, NULL);
    else
        edit_check_conditions(edit);
}

/* --- conditions: If-Match, If-None-Match, If-Unmodified-Since (RFC 9110, section 13) ---
 *
 * The index knows whether there is a value. Its entity tag and its time are what a GET of it says,
 * and copies on plain servers have tags and times of their own. So the volumes are asked: by a HEAD
 * of each copy with the same condition. A client may have seen any of them, so it is enough where
 * one copy is what the client names, or the tag of relayed reads, which the index has. Since the
 * key is locked, what holds now holds until the change is committed. If-Modified-Since means
 * nothing here; an unlinked key has no value. */

static bool is_any(const char *tags)
{
    return tags && tags[strspn(tags, " \t")] == '*';
}

static void add_condition(struct edit *edit, const char *name, const char *value)
{
    if (!value || is_any(value))
        return;
    buf_addf(&edit->conditions, "%s: %s", name, value);
    buf_addc(&edit->conditions, 0);
}

/* Asks each copy about each condition, all copies about the first one first. */
static enum status send_heads(struct edit *edit)
{
    struct volumes *volumes = edit->worker->master->volumes;
    struct fanout_item items[2 * RECORD_COPIES_MAX];
    const char *places[RECORD_COPIES_MAX];
    size_t replicas = 0;
    size_t count = 0;
    for (size_t i = 0; i < edit->rec.place_count; i++)
        if (volume_readable(volumes_state(volumes, edit->rec.places[i])))
            places[replicas++] = edit->rec.places[i];
    if (!replicas)
        return ST_UNAVAILABLE;
    const char *end = edit->conditions.data + edit->conditions.len;
    for (const char *header = edit->conditions.data; header < end; header += strlen(header) + 1)
        for (size_t i = 0; i < replicas; i++)
            items[count++] = (struct fanout_item){.place = places[i],
                                                  .generation = edit->rec.generation,
                                                  .naming = edit->rec.naming,
                                                  .field = header};
    return fanout_start(edit->worker, edit->op.request, "HEAD", &edit->key, items, count,
                        HEAD_TIMEOUT_MS, edit_heads_done, edit);
}

static bool index_has_tag(const struct edit *edit, const char *tags, bool weak)
{
    struct buf text = BUF_INIT;
    struct meta meta;
    char etag[META_ETAG];
    if (!tags || is_any(tags))
        return tags != NULL;
    bool known = !index_get_meta(edit->worker->master->index, &edit->key, &edit->rec, &text, &meta);
    if (known)
        meta_etag(&meta, edit->rec.md5, etag);
    buf_free(&text);
    return known && conditions_name(tags, etag, weak);
}

static void edit_check_conditions(struct edit *edit)
{
    const char *match = edit->op.match;
    const char *none_match = edit->op.none_match;
    bool exists = edit->rec.state == KEY_LIVE;
    bool fails = exists ? index_has_tag(edit, none_match, true) : match != NULL;
    enum status st = fails ? ST_CONDITION : ST_OK;
    if (fails && !exists && shards_miss(edit->worker->master->shards) == ST_LAGGING)
        st = ST_LAGGING;
    if (!st && exists) {
        if (!match)
            add_condition(edit, "If-Unmodified-Since", edit->op.unmodified);
        else if (!index_has_tag(edit, match, false))
            add_condition(edit, "If-Match", match);
        add_condition(edit, "If-None-Match", none_match);
        st = buf_ok(&edit->conditions) ? ST_OK : ST_NO_MEMORY;
    }
    if (!st && edit->conditions.len) {
        st = send_heads(edit);
        if (!st)
            return; /* edit_answered() follows */
    }
    edit_begin(edit, st);
}

/* `excluded`: the value must not be what the field names; else it must be. */
static enum status evaluate(const struct fanout_answer *responses, size_t count, bool excluded)
{
    size_t holds = 0;
    size_t fails = 0;
    for (size_t i = 0; i < count; i++) {
        int http = responses[i].st ? 0 : responses[i].http;
        holds += http == 200;
        fails += http == 412 || http == 304;
    }
    if (!holds && !fails)
        return ST_UNAVAILABLE;
    return (excluded ? fails > 0 : holds == 0) ? ST_CONDITION : ST_OK;
}

static void edit_heads_done(void *arg, const struct fanout_answer *responses, size_t count)
{
    struct edit *edit = arg;
    const char *header = edit->conditions.data;
    size_t headers = strlen(header) + 1 < edit->conditions.len ? 2 : 1;
    enum status st = ST_OK;
    for (size_t i = 0; i < headers && !st; i++) {
        size_t replicas = count / headers;
        st =
            evaluate(responses + i * replicas, replicas, strncmp(header, "If-None-Match", 13) == 0);
        header += strlen(header) + 1;
    }
    edit_begin(edit, st);
}

static void edit_begin(struct edit *edit, enum status st)
{
    if (st)
        edit_end(edit, st, NULL);
    else
        edit->flow->begin(edit);
}

/* --- the rest of the way --- */

static void begin_change(struct edit *edit, void (*committed)(void *edit, enum status st))
{
    index_change_begin(&edit->change, edit->worker->loop, committed, edit);
    edit->change.at_end_of_pass = true;
    index_change_record(&edit->change, &edit->key, &edit->rec);
    if (edit->rec.state == KEY_DELETED)
        index_change_meta(&edit->change, &edit->key, &edit->rec, NULL);
}

void edit_commit(struct edit *edit, bool lazy, void (*committed)(void *edit, enum status st))
{
    begin_change(edit, committed);
    edit->change.lazy = lazy;
    index_commit(edit->worker->master->index, &edit->change);
}

void edit_publish(struct edit *edit, enum changes_event event, const struct meta *meta,
                  void (*committed)(void *edit, enum status st))
{
    begin_change(edit, committed);
    if (meta)
        index_change_meta(&edit->change, &edit->key, &edit->rec, meta);
    if (!key_is_internal(edit->key.bytes, edit->key.len))
        index_change_event(&edit->change, event, &edit->key, meta ? meta->size : 0, edit->rec.md5);
    index_commit(edit->worker->master->index, &edit->change);
}

void edit_yield(struct edit *edit)
{
    keylock_release(edit->worker->master->locks, &edit->key);
    edit->locked = false;
    buf_clear(&edit->conditions);
    record_free(&edit->rec);
}

/* Unlocked before the answer: who has it may change the key again at once. */
void edit_end(struct edit *edit, enum status st, const char *why)
{
    struct master *master = edit->worker->master;
    char text[HEALTH_TEXT];
    if (edit->locked)
        keylock_release(master->locks, &edit->key);
    if (!st)
        shards_note_write(master->shards);
    /* The verdict would begin with the volumes that are down, though the rest might be enough. */
    bool no_quorum = st == ST_UNAVAILABLE && shards_doubt(master->shards) == DOUBT_NO_QUORUM;
    if (!why && (no_quorum || st == ST_LAGGING))
        why = shards_why_untrusted(master->shards, text);
    if (st && !why)
        why = health_explain(master, st, text);
    edit->op.done(edit->op.arg, st, why, edit->rec.md5);
    if (edit->flow->free)
        edit->flow->free(edit);
    loop_timer_free(edit->timer);
    buf_free(&edit->conditions);
    index_change_free(&edit->change);
    record_free(&edit->rec);
    free(edit);
}
