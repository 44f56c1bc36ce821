/*
 * A change of a bucket's settings takes these steps:
 *
 * 1. route() refuses the change if a shard is down, and passes it on if another shard stores the
 *    bucket's settings.
 * 2. A PUT overwrites the settings' object. Once the key is locked, merge() applies the change to
 *    the current settings and validates the result, so concurrent changes do not undo each other.
 * 3. add_copy() writes the index's copy in the commit that publishes the object.
 * 4. spread() sends the copy to the other shards. If that fails, heartbeats finish the job.
 */
#include "master/objects/settings_change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/format/index_keys.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/deletion_mark.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/objects/edit.h"
#include "master/objects/failed_write.h"
#include "master/objects/put/put.h"
#include "master/objects/shard_client.h"
#include "master/objects/text_source.h"
#include "master/shards/settings_copies.h"

enum { RESPONSE_MS = 30000 };

struct changing {
    struct worker *worker;
    char request_id[64];
    char bucket[KEY_BUCKET_MAX + 1];
    struct key key;
    struct settings_change change; /* Owns its strings. */
    settings_changed *done;
    void *arg;
    struct setting_error error;
    struct loop_timer *timer;
    void (*step)(struct changing *changing); /* What the timer runs next. */
    enum status st;                          /* The result of the PUT. */
    bool only_advances;                      /* The PUT changes nothing except the number. */
    struct edit_flow flow; /* put_flow, with check() and add_copy() from this file. */
    struct put_operation put;
    uint64_t base;    /* The number of the settings from which `value` was made. */
    struct buf value; /* The new stored form, or the body for another shard. */
};

void settings_change_copy(struct settings_change *to, const struct settings_change *from)
{
    *to = *from;
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (from->text[i])
            to->text[i] = xstrdup(from->text[i]);
}

void settings_change_free(struct settings_change *copy)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        free((char *)copy->text[i]);
}

bool settings_change_stores(const struct settings_change *change)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (change->text[i] && *change->text[i])
            return true;
    return false;
}

static void finish(void *arg, enum status st)
{
    struct changing *changing = arg;
    changing->done(changing->arg, st, &changing->error);
    settings_change_free(&changing->change);
    loop_timer_free(changing->timer);
    buf_free(&changing->value);
    free(changing);
}

static void explain(struct changing *changing, const char *why)
{
    (void)snprintf(changing->error.why, sizeof changing->error.why, "%.*s",
                   (int)sizeof changing->error.why - 1, why);
}

static void run_step(void *arg)
{
    struct changing *changing = arg;
    changing->step(changing);
}

static void schedule(struct changing *changing, void (*step)(struct changing *changing))
{
    changing->step = step;
    loop_timer_set(changing->timer, 0);
}

/* Returns the document that a setting has after the change, or NULL. */
static const char *text_after(const struct settings_change *change,
                              const struct bucket_settings *before, enum setting setting)
{
    const char *text = change->text[setting];
    if (text)
        return *text ? text : NULL;
    return change->clear ? NULL : before->text[setting];
}

bool settings_change_is_void(const struct settings_change *change,
                             const struct bucket_settings *settings)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++) {
        const char *before = settings->text[i], *after = text_after(change, settings, i);
        if (before && after ? strcmp(before, after) != 0 : before != after)
            return false;
    }
    return !settings->unknown;
}

/* Returns true if the change advances the number even if it has no other effect. */
static bool always_advances(const struct settings_change *change,
                            const struct bucket_settings *before)
{
    const char *policy = change->text[SETTING_POLICY];
    return (change->is_conditional && !settings_change_stores(change)) ||
           (before->number && (change->clear || (policy && !*policy)));
}

/* --- The PUT --- */

/* Checks the size and the content of the new settings. A change that clears the settings or
 * concerns the deletion mark gets extra space, and skips the checks of the individual settings. */
static enum status validate(struct changing *changing, const struct bucket_settings *before)
{
    struct setting_error *error = &changing->error;
    bool deletes = changing->change.clear || changing->change.text[SETTING_DELETING];
    bool is_stores_own =
        changing->change.text[SETTING_ACCOUNTS] || changing->change.text[SETTING_KEY_RING];
    size_t limit =
        is_stores_own ? SETTINGS_WITH_RESERVE_MAX + KEY_RING_WRAPPED_MAX : SETTINGS_BYTES_MAX;
    if (changing->value.len > limit + (deletes ? DELETION_MARK_BYTES : 0)) {
        (void)setting_refuse(error, "MaxMessageLengthExceeded",
                             "The settings of a bucket may not exceed %d KiB in total",
                             SETTINGS_BYTES_MAX / 1024);
        return ST_BAD_REQUEST;
    }

    struct bucket_settings *after =
        settings_decode(changing->bucket, changing->value.data, changing->value.len, error);

    bool valid = !after->unknown;
    for (enum setting i = 0; valid && !deletes && i < SETTING_COUNT; i++) {
        const struct setting_kind *kind = setting_kind(i);
        valid = !kind || !kind->check || kind->check(before, after, error);
    }

    if (valid && !deletes && !is_stores_own &&
        !buckets_have_space(changing->worker->master->buckets, before, after))
        valid = setting_refuse(error, "MaxMessageLengthExceeded",
                               "The settings of all buckets together may not exceed %d MiB. Delete "
                               "buckets, policies or rules that you no longer need",
                               BUCKETS_BYTES_MAX / 1024 / 1024);
    bucket_settings_release(after);
    return valid ? ST_OK : ST_BAD_REQUEST;
}

static const struct bucket_settings *current(const struct changing *changing)
{
    return bucket_settings_named(changing->worker->master, changing->bucket,
                                 strlen(changing->bucket));
}

static bool condition_holds(const struct settings_change *change,
                            const struct bucket_settings *before)
{
    if (change->text[SETTING_DELETING])
        return deletion_mark_of(before) == change->if_number;
    return !change->is_conditional || before->number == change->if_number;
}

static bool sets_nothing(const struct settings_change *change)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++)
        if (change->text[i])
            return false;
    return true;
}

/* Returns true if the change is meant to replace lost settings. A change of one setting is not,
 * because it would drop all the others, such as a Deny or a default retention. */
static bool accepts_loss(const struct settings_change *change)
{
    return change->text[SETTING_ACCOUNTS] ||
           (sets_nothing(change) && !change->clear && !change->is_conditional);
}

/* Builds `value`, and makes it the source of the PUT. Returns ST_EXISTS if nothing would change,
 * unless the PUT is needed to outrank a failed one. The number is at least the time, because a
 * rebuilt index may not know all earlier numbers. */
static enum status merge(struct changing *changing, const struct record *rec)
{
    const struct bucket_settings *before = current(changing);
    const char *text[SETTING_COUNT];

    /* Lost settings stay unknown until they are given up. */
    bool replaces_lost = before->outdated && record_is_lost(rec) && accepts_loss(&changing->change);
    if (before->unknown && !replaces_lost) {
        explain(changing, SETTINGS_UNKNOWN);
        return ST_LAGGING;
    }
    if (changing->value.len) /* The PUT has unlocked the key for a while. */
        return before->number == changing->base ? ST_OK : ST_CONFLICT;

    if (!condition_holds(&changing->change, before)) {
        (void)setting_refuse(&changing->error, SETTINGS_OVERTAKEN,
                             "Another request has changed the bucket's settings meanwhile");
        return ST_BAD_REQUEST;
    }

    bool is_void = settings_change_is_void(&changing->change, before);
    changing->only_advances = is_void && !failed_write_outranks(rec);
    if (changing->only_advances && !always_advances(&changing->change, before))
        return ST_EXISTS;

    for (enum setting i = 0; i < SETTING_COUNT; i++)
        text[i] = text_after(&changing->change, before, i);
    uint64_t now = clock_latest_ms(changing->worker->master);
    changing->base = before->number;
    settings_encode(&changing->value, now > before->number ? now : before->number + 1, text);
    changing->put.source =
        text_source_new(changing->worker->loop, changing->value.data, changing->value.len);
    return is_void ? ST_OK : validate(changing, before);
}

static enum status check(void *arg)
{
    const struct edit *edit = arg;
    enum status st = merge(edit->op.arg, &edit->rec);
    if (st)
        return st;
    return put_flow.check(arg);
}

static void add_copy(void *arg, struct index_change *change)
{
    const struct edit *edit = arg;
    const struct changing *changing = edit->op.arg;
    if (edit->rec.state == KEY_LIVE)
        buckets_change_copy(change, changing->bucket, edit->rec.generation, changing->value.data);
}

static bool is_overtaken(const struct changing *changing)
{
    return !strcmp(changing->error.code, SETTINGS_OVERTAKEN);
}

static void spread_ended(void *arg, enum status st)
{
    struct changing *changing = arg;
    if (is_overtaken(changing) && st)
        (void)setting_refuse(&changing->error, "", "%s",
                             "Not every shard has confirmed the current settings. Try again");
    else if (is_overtaken(changing))
        st = ST_BAD_REQUEST;
    else if (st)
        explain(arg, "The settings were saved, but not every shard has confirmed them yet. Send "
                     "the request again");
    finish(arg, st);
}

static void route(struct changing *changing);

/* Continues after the PUT, and sends the settings to the other shards. A change without effect is
 * spread too, because it may repeat one that was not. After an overtaken change, spreading tells
 * the sender the current number. */
static void spread(struct changing *changing)
{
    enum status st = changing->st;
    if (st == ST_WRONG_SHARD) {
        bool may_hop = changing->change.hops < SHARD_RPC_HOPS;
        changing->change.hops++;
        if (may_hop) {
            route(changing);
            return;
        }
    }

    if (!st || st == ST_EXISTS || is_overtaken(changing))
        settings_spread(changing->worker, changing->bucket, spread_ended, changing);
    else
        finish(changing, st);
}

static void stored(void *arg, enum status st, const char *why, const char *)
{
    struct changing *changing = arg;

    /* A failure to merely advance the number is ignored. ST_EXISTS stands for a change without
     * effect. */
    if (changing->only_advances && st && st != ST_WRONG_SHARD && st != ST_CONFLICT)
        st = ST_EXISTS;
    if (why && st != ST_EXISTS && !changing->error.why[0])
        explain(changing, why);

    changing->st = st;
    text_source_free(changing->put.source);
    schedule(changing, spread);
}

static void store(struct changing *changing)
{
    const struct edit_operation op = {
        .request_id = changing->request_id, .put = &changing->put, .done = stored, .arg = changing};
    changing->put = (struct put_operation){.type = "application/json", .overwrite = true};
    changing->flow = put_flow;
    changing->flow.check = check;
    changing->flow.publish = add_copy;
    edit_submit(changing->worker, &changing->key, &changing->flow, &op);
}

/* --- Passing the change to another shard --- */

static void passed_on(void *arg, struct http_call *call, enum status st)
{
    struct changing *changing = arg;
    size_t len = 0;
    int status = st ? 0 : http_call_status(call);
    const char *body = st ? "" : http_call_body(call, &len);
    SCOPED_JSON *json = json_parse(body, len, NULL);
    (void)setting_refuse(&changing->error, string_member(json, "code"), "%s",
                         string_member(json, "message"));

    if (status == 204)
        st = ST_OK;
    else if (changing->error.code[0])
        st = ST_BAD_REQUEST;
    else if (status == 507)
        st = ST_NO_SPACE;
    else if (http_may_have_arrived(st))
        st = ST_OUTCOME_UNKNOWN;
    else
        st = ST_SHARD_UNAVAILABLE;
    finish(changing, st);
}

static enum status pass_on(struct changing *changing, unsigned shard)
{
    SCOPED_BUF url = {};
    buf_adds(&url, ROUTE_SETTINGS);
    key_encode(&url, changing->bucket, strlen(changing->bucket));
    url_put_uint(&url, "hops", changing->change.hops + 1);
    if (changing->change.clear)
        url_put_flag(&url, "clear");

    json_begin(&changing->value);
    settings_put_members(&changing->value, changing->change.if_number, changing->change.text);
    if (changing->change.is_conditional)
        json_put_bool(&changing->value, SETTINGS_CONDITIONAL, true);
    json_close_object(&changing->value);

    const struct http_call_spec spec = {.method = "PUT",
                                        .url = buf_text(&url),
                                        .has_body = true,
                                        .body = changing->value.data,
                                        .body_length = (int64_t)changing->value.len,
                                        .done = passed_on,
                                        .arg = changing,
                                        .timeout_ms = RESPONSE_MS};
    if (!shards_call(changing->worker, shard, &spec))
        return ST_SHARD_UNAVAILABLE;
    return ST_OK;
}

static bool has_failed_write(const struct changing *changing)
{
    SCOPED_RECORD rec = {};
    return index_get_all(changing->worker->master->index, &changing->key, &rec) ||
           failed_write_outranks(&rec);
}

/* Returns true if the change has no effect, and cannot be the repetition of one that had. */
static bool is_trivial(const struct settings_change *change, const struct bucket_settings *known)
{
    return (!known->number || change->clear || sets_nothing(change)) &&
           settings_change_is_void(change, known);
}

/* Stores the change here, or passes it on to the shard that stores the settings. Removing settings
 * from a bucket that has none succeeds even while a shard is down. Otherwise the shard that stores
 * the settings decides, because only it knows about failed writes. */
static void route(struct changing *changing)
{
    struct shards *shards = changing->worker->master->shards;
    const struct bucket_settings *known = current(changing);
    unsigned other = shards_other(shards, &changing->key);
    char why[SHARDS_WHY];

    changing->error = (struct setting_error){};
    changing->only_advances = false;
    buf_clear(&changing->value);

    bool can_spread = settings_can_spread(shards, why);
    bool advances = can_spread && always_advances(&changing->change, known);
    if (is_trivial(&changing->change, known) && !changing->change.is_conditional &&
        (other ? !can_spread : !advances && !has_failed_write(changing))) {
        finish(changing, ST_OK);
        return;
    }

    if (can_spread && !other) {
        store(changing);
        return;
    }

    enum status st = ST_SHARD_UNAVAILABLE;
    if (!can_spread)
        explain(changing, why);
    else if (changing->change.hops < SHARD_RPC_HOPS)
        st = pass_on(changing, other);
    if (st)
        finish(changing, st);
}

void settings_change(struct worker *worker, const char *request_id, const char *bucket,
                     const struct settings_change *change, settings_changed *done, void *arg)
{
    struct changing *changing = xmalloc(sizeof *changing);
    *changing = (struct changing){.worker = worker,
                                  .done = done,
                                  .arg = arg,
                                  .timer = loop_timer_new(worker->loop, run_step, changing)};
    settings_change_copy(&changing->change, change);

    (void)snprintf(changing->request_id, sizeof changing->request_id, "%s", request_id);
    (void)snprintf(changing->bucket, sizeof changing->bucket, "%s", bucket);
    changing->key.len = (size_t)snprintf(changing->key.bytes, sizeof changing->key.bytes,
                                         KEY_SETTINGS "%s", changing->bucket);

    schedule(changing, route);
}

void settings_replace_mark(struct worker *worker, const char *request_id, const char *bucket,
                           uint64_t from, uint64_t to, settings_changed *done, void *arg)
{
    char text[DELETION_MARK_BYTES] = "";
    if (to != DELETION_MARK_NONE)
        (void)snprintf(text, sizeof text, "%" PRIu64, to);
    const struct settings_change change = {.text[SETTING_DELETING] = text, .if_number = from};
    settings_change(worker, request_id, bucket, &change, done, arg);
}
