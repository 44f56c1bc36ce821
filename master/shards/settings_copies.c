/*
 * Sends copies of bucket settings to other shards, and adopts those that arrive.
 *
 * The shard that stores a bucket's settings sends each change to all others. Heartbeats carry a
 * digest of all copies, and two shards whose digests differ send each other everything. The copy
 * with the higher number wins, so the order of arrival does not matter.
 *
 * The body of PUT /admin/settings/BUCKET is a JSON object with the new document of each setting
 * that changes, or "" to remove it. ?clear removes all settings first. The response is 204 once
 * every shard has the change, and otherwise JSON with `code` and `message`. The body of PUT
 * /admin/settings-copies has the lines of settings_copies.h, and the response is 204.
 */
#include "master/shards/settings_copies.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/buckets/table.h"
#include "master/repair/flush_loops.h"
#include "master/shards/map/state.h"

enum { RESPONSE_MS = 5000, ADOPT_POLL_MS = 2 };

bool settings_can_spread(struct shards *shards, char why[SHARDS_WHY])
{
    unsigned down = 0;
    if (!shards_active(shards))
        return true;

    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name != map->self && shards->peers[i].down)
            down = map->shards[i].name;
    shards_release(shards);

    if (down)
        (void)shards_why(shards, down, why);
    return !down;
}

void settings_add_line(struct buf *lines, const char *bucket, const char *copy)
{
    key_encode(lines, bucket, strlen(bucket));
    buf_addf(lines, " %s\n", copy);
}

/* The state of any of this file's operations. */
struct transfer {
    struct worker *worker;
    struct buf lines;
    settings_copied *done;
    void *arg;
    enum status st;
    struct flush_loops flush;
    /* These members are for sending. */
    unsigned shard;                /* The shard that receives all copies, or 0. */
    char last[KEY_BUCKET_MAX + 1]; /* The last bucket that has been added to `lines`. */
    size_t pending;                /* The number of steps in progress. */
    uint64_t map_number;           /* The version of the shard list when the sending began. */
    /* These members are for adopting. */
    struct loop_timer *timer;
    uint64_t until_ms;
    struct index_change change;
};

static struct transfer *transfer_new(struct worker *worker, settings_copied *done, void *arg)
{
    struct transfer *transfer = xmalloc(sizeof *transfer);
    *transfer = (struct transfer){.worker = worker, .done = done, .arg = arg};
    return transfer;
}

static void transfer_free(struct transfer *transfer)
{
    buf_free(&transfer->lines);
    flush_loops_free(&transfer->flush);
    loop_timer_free(transfer->timer);
    index_change_free(&transfer->change);
    free(transfer);
}

static void transfer_end(void *arg, enum status st)
{
    struct transfer *transfer = arg;
    transfer->done(transfer->arg, st);
    transfer_free(transfer);
}

/* --- Sending --- */

static enum status send_lines(struct transfer *transfer, unsigned shard,
                              void (*done)(void *arg, struct http_call *call, enum status st))
{
    const struct http_call_spec spec = {.method = "PUT",
                                        .url = ROUTE_SETTINGS_COPIES,
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = buf_text(&transfer->lines),
                                        .body_length = (int64_t)transfer->lines.len,
                                        .done = done,
                                        .arg = transfer,
                                        .timeout_ms = RESPONSE_MS};
    struct http_call *call = shards_call(transfer->worker, shard, &spec);
    return call ? ST_OK : ST_SHARD_UNAVAILABLE;
}

static void step_ended(void *arg, enum status st)
{
    struct transfer *transfer = arg;
    if (st)
        transfer->st = st;
    if (!--transfer->pending)
        transfer_end(transfer, transfer->st);
}

/* Handles a shard's response to a change. It counts as a failure if the shard has a newer list,
 * because that may have a new shard, to which this master has sent nothing. */
static void change_sent(void *arg, struct http_call *call, enum status st)
{
    const struct transfer *transfer = arg;
    const char *header = st ? NULL : http_call_header(call, HEADER_SHARD);
    const char *version = header ? strchr(header, ' ') : NULL;
    bool adopted = version && http_call_status(call) == 204 &&
                   strtoull(version, NULL, 10) <= transfer->map_number;
    step_ended(arg, adopted ? ST_OK : ST_SHARD_UNAVAILABLE);
}

static void send_to_others(struct transfer *transfer)
{
    struct shards *shards = transfer->worker->master->shards;
    unsigned others[SHARDS_MAX];
    size_t count = 0;

    const struct shard_map *map = shards_hold(shards);
    transfer->map_number = map->number;
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name != map->self)
            others[count++] = map->shards[i].name;
    shards_release(shards);

    for (size_t i = 0; i < count; i++) {
        enum status st = send_lines(transfer, others[i], change_sent);
        if (st)
            transfer->st = st;
        else
            transfer->pending++;
    }
}

void settings_spread(struct worker *worker, const char *bucket, settings_copied *done, void *arg)
{
    struct master *master = worker->master;
    const struct bucket_settings *settings = buckets_find(master->buckets, bucket, strlen(bucket));
    struct transfer *transfer = transfer_new(worker, done, arg);

    if (settings && settings->copy && shards_active(master->shards)) {
        settings_add_line(&transfer->lines, bucket, settings->copy);
        send_to_others(transfer);
    }

    /* The last step waits for this shard's own commits that were decided under the older
     * settings. */
    transfer->pending++;
    flush_loops_start(&transfer->flush, master, worker->loop, step_ended, transfer);
}

static void page_sent(void *arg, struct http_call *call, enum status st);

/* Sends the copies that follow `last`, up to about SETTINGS_BYTES_MAX but at least one. Returns
 * ST_NOT_FOUND if there are none. */
static enum status send_page(struct transfer *transfer)
{
    const struct bucket_settings *next;
    buf_clear(&transfer->lines);
    while ((next = bucket_settings_next(transfer->worker->master, transfer->last))) {
        size_t len = transfer->lines.len;
        if (next->copy)
            settings_add_line(&transfer->lines, next->bucket, next->copy);
        if (len && transfer->lines.len > SETTINGS_BYTES_MAX) {
            buf_truncate(&transfer->lines, len);
            break;
        }
        memcpy(transfer->last, next->bucket, sizeof transfer->last);
    }

    if (!transfer->lines.len)
        return ST_NOT_FOUND;
    return send_lines(transfer, transfer->shard, page_sent);
}

static void page_sent(void *arg, struct http_call *call, enum status st)
{
    if (st || http_call_status(call) != 204)
        st = ST_SHARD_UNAVAILABLE;
    else
        st = send_page(arg);
    if (st)
        transfer_end(arg, st == ST_NOT_FOUND ? ST_OK : st);
}

enum status settings_send_all(struct worker *worker, unsigned shard, settings_copied *done,
                              void *arg)
{
    struct transfer *transfer = transfer_new(worker, done, arg);
    transfer->shard = shard;
    enum status st = send_page(transfer);
    if (st)
        transfer_free(transfer);
    return st;
}

/* --- Adopting --- */

/* Adds the copy in a line to the change if it is newer. A copy with the same number replaces an
 * outdated one, because it may have the right generation. Returns false if the line is invalid. */
static bool adopt_line(struct transfer *transfer, const char *line)
{
    char bucket[KEY_BUCKET_MAX + 1];
    uint64_t generation;
    const char *space = strchr(line, ' ');
    long len = space ? key_decode(bucket, KEY_BUCKET_MAX, line, (size_t)(space - line)) : -1;
    if (len <= 0)
        return false;
    bucket[len] = '\0';

    const char *json = settings_in_copy(space + 1, &generation);
    uint64_t number = settings_number(json, strlen(json));
    if (!number || strcspn(bucket, "/") != (size_t)len)
        return false;

    const struct bucket_settings *known =
        buckets_find(transfer->worker->master->buckets, bucket, (size_t)len);
    if (!known || number > known->number || (number == known->number && known->outdated))
        buckets_change_copy(&transfer->change, bucket, generation, json);
    return true;
}

static void adopted(void *arg, enum status st)
{
    struct transfer *transfer = arg;
    struct worker *worker = transfer->worker;
    worker->master->buckets->adopting = false;
    if (st)
        transfer_end(transfer, st);
    else
        flush_loops_start(&transfer->flush, worker->master, worker->loop, transfer_end, transfer);
}

/* Commits the copies that are newer than this index's. Adoptions run one at a time, so that an
 * older copy cannot be committed after a newer one. This one polls until it has its turn. */
static void adopt(void *arg)
{
    struct transfer *transfer = arg;
    struct master *master = transfer->worker->master;
    if (atomic_exchange(&master->buckets->adopting, true)) {
        if (loop_now_ms() < transfer->until_ms)
            loop_timer_set(transfer->timer, ADOPT_POLL_MS);
        else
            transfer_end(transfer, ST_BUSY);
        return;
    }

    index_change_begin(&transfer->change, transfer->worker->loop, adopted, transfer);
    transfer->change.uses_reserve = true;
    transfer->change.term = index_reading_term(master->index);

    enum status st = master->buckets->list->unreadable ? ST_IO : ST_OK;
    char *rest = transfer->lines.data;
    for (const char *line; !st && (line = strsep(&rest, "\n"));) {
        if (!*line)
            continue;
        if (!adopt_line(transfer, line))
            st = ST_BAD_REQUEST;
    }

    if (st || !transfer->change.ops.len)
        adopted(transfer, st);
    else
        index_commit(master->index, &transfer->change);
}

void settings_adopt(struct worker *worker, const char *lines, settings_copied *done, void *arg)
{
    struct transfer *transfer = transfer_new(worker, done, arg);

    buf_adds(&transfer->lines, lines);
    transfer->timer = loop_timer_new(worker->loop, adopt, transfer);
    transfer->until_ms = loop_now_ms() + RESPONSE_MS;
    loop_timer_set(transfer->timer, 0);
}
