/*
 * Merges sorted rows from all shards (merge.h). The scan runs in rounds, each of which requests a
 * share of the rows from every shard:
 *
 * 1. begin_round() takes the list of shards from the current shard map.
 * 2. send_requests() queries the shards. While keys are moving, it queries the source shards first,
 *    and the destination shards after those have responded. A key that has left its source is at
 *    its destination by then, so no key is missed. That argument holds only within a round, so
 *    leftover rows are never reused in the next one.
 * 3. request_done() collects the responses. If a shard has a newer shard map, the round restarts as
 *    soon as this master has that map too.
 * 4. merge_rows() runs on the thread pool. It merges the rows until it has used up the response of
 *    a shard that has more rows. The next round starts at that shard's next key.
 */
#include "master/shards/merge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "master/context.h"

enum {
    ROUND_ROWS = 8000,
    RESPONSE_MAX = 64 * 1024 * 1024,
    /* The timeout of a request. It is long because a shard may scan all its keys to find a few
     * rows. */
    RESPONSE_MS = 3600 * 1000,
    /* How often to check that the shards with pending requests are still available. */
    POLL_MS = 250,
    MAP_POLL_MS = 5,
    MAP_WAIT_MS = 5000 /* How long to wait for a newer shard map to reach this master. */
};

struct response {
    struct scan *scan;
    unsigned shard;
    bool second; /* True if this shard is queried after the first group has responded. */
    char address[SHARD_ADDRESS];
    struct http_call *call;
    struct buf body;
    struct entry_op row; /* The first row that has not been merged. */
    const char *rest;    /* The part of `body` that follows `row`. */
};

struct scan {
    struct merge *merge;
    struct shards *shards;
    struct buf start;
    struct loop_timer *timer;
    struct pool_job job;
    /* The lowest shard map number that the next round may use, and the deadline for that map to
     * arrive. */
    uint64_t needed_map, deadline_ms;
    enum status st;
    char why[SHARDS_WHY];
    /* These members describe the current round. `number` identifies its shard map. */
    uint64_t number;
    struct response *responses;
    size_t count, pending;
    bool second; /* True once the second group of shards is being queried. */
};

static void send_requests(struct scan *scan, bool second);

/* Returns how many of the bytes need to be sent. One byte more than any key can have is enough to
 * sort and match as the full text would. */
static size_t significant_length(const struct buf *bytes)
{
    return bytes->len <= KEY_CAPACITY ? bytes->len : KEY_CAPACITY + 1;
}

void merge_add_key(struct buf *path, const char *name, const struct buf *bytes)
{
    url_put_bytes(path, name, buf_text(bytes), significant_length(bytes));
}

static void end_round(struct scan *scan)
{
    for (size_t i = 0; i < scan->count; i++) {
        if (scan->responses[i].call)
            http_call_cancel(scan->responses[i].call);
        buf_free(&scan->responses[i].body);
    }
    free(scan->responses);
    scan->responses = NULL;
    scan->count = scan->pending = 0;
}

static void finish(struct scan *scan, enum status st, const char *why)
{
    end_round(scan);
    loop_timer_free(scan->timer);
    buf_free(&scan->merge->path);
    buf_free(&scan->start);
    scan->merge->done(scan->merge->arg, st, why);
    free(scan);
}

/* Abandons the current round, and starts a new one once this master has the given shard map. */
static void await_map(struct scan *scan, uint64_t number)
{
    end_round(scan);
    scan->needed_map = number;
    scan->deadline_ms = loop_now_ms() + MAP_WAIT_MS;
    loop_timer_set(scan->timer, 0);
}

/* Handles a shard that is unavailable. If the shard map has changed, the shard may have left the
 * store, so the round restarts. Otherwise the scan fails. */
static void shard_failed(struct scan *scan, unsigned shard)
{
    uint64_t number = shards_hold(scan->shards)->number;
    shards_release(scan->shards);
    if (number > scan->number)
        await_map(scan, number);
    else
        finish(scan, ST_SHARD_UNAVAILABLE, shards_why(scan->shards, shard, scan->why));
}

static void begin_round(struct scan *scan)
{
    end_round(scan);

    const struct shard_map *map = shards_hold(scan->shards);
    scan->number = map->number;
    scan->merge->last = map->last;
    scan->merge->leaving = map->leaves;

    /* `responses` stays NULL while the shard map on this master is too old. */
    if (map->number >= scan->needed_map)
        scan->responses = xcalloc(map->count, sizeof *scan->responses);
    scan->count = scan->responses ? map->count : 0;
    for (size_t i = 0; i < scan->count; i++) {
        unsigned name = map->shards[i].name;
        bool is_destination = shard_map_receives(map, name);
        scan->responses[i] =
            (struct response){.scan = scan,
                              .shard = name,
                              .second = is_destination != scan->merge->destinations_first};
    }
    shards_release(scan->shards);

    if (scan->count)
        send_requests(scan, false);
    else if (loop_now_ms() < scan->deadline_ms)
        loop_timer_set(scan->timer, MAP_POLL_MS);
    else
        finish(scan, ST_SHARD_UNAVAILABLE,
               scan->number ? NULL : shards_why(scan->shards, 0, scan->why));
}

/* --- Merging the responses --- */

/* Moves to the response's next row. A response always ends with a row that has no value, so running
 * out of rows means that it is malformed, and fails the scan. */
static void next_row(struct response *response)
{
    if (!entry_next_op(&response->rest, buf_text(&response->body) + response->body.len,
                       &response->row))
        response->scan->st = ST_SHARD_UNAVAILABLE;
}

/* Compares the keys of two rows. An empty key sorts after all others. */
static int compare(const struct entry_op *a, const struct entry_op *b)
{
    if (!a->key_len || !b->key_len)
        return !a->key_len - !b->key_len;
    return key_order(a->key, a->key_len, b->key, b->key_len);
}

/*
 * Returns the row with the lowest key. If several rows have that key, it chooses as follows:
 *
 * 1. It prefers the last row of a response, which has no value. That row's shard has not sent its
 *    entry for the key yet, so the key must wait for the next round.
 * 2. Otherwise it prefers a row from the shards that were queried second, because that row was read
 *    later.
 */
static struct entry_op least_row(const struct scan *scan)
{
    struct entry_op least = scan->responses[0].row;
    for (const struct response *response = scan->responses + 1;
         response < scan->responses + scan->count; response++) {
        int order = compare(&response->row, &least);
        bool wins_tie = least.value && (!response->row.value || response->second);
        if (order < 0 || (!order && wins_tie))
            least = response->row;
    }
    return least;
}

/* Passes rows to the caller in key order. If another round is needed, sets `start` to the key
 * at which it begins; otherwise leaves `start` empty. */
static void merge_rows(void *arg)
{
    struct scan *scan = arg;
    buf_clear(&scan->start);
    while (!scan->st) {
        struct entry_op row = least_row(scan);
        if (!row.value && row.key_len)
            buf_add(&scan->start, row.key, row.key_len);
        if (!row.value)
            break;
        if (!scan->merge->add_row(scan->merge->arg, &row))
            break;

        for (size_t i = 0; i < scan->count; i++)
            if (!compare(&scan->responses[i].row, &row))
                next_row(&scan->responses[i]);
    }
}

static void merged(void *arg)
{
    struct scan *scan = arg;
    if (scan->st || !scan->start.len)
        finish(scan, scan->st, NULL);
    else
        begin_round(scan);
}

/* --- Querying the shards --- */

/* Once all pending requests have ended, queries the second group of shards, or merges the rows if
 * that has been done. */
static void continue_round(struct scan *scan)
{
    if (scan->pending)
        return;
    loop_timer_clear(scan->timer);
    if (scan->second)
        pool_continue(scan->merge->worker->master->pool, &scan->job);
    else
        send_requests(scan, true);
}

static bool received(void *arg, const char *data, size_t len)
{
    struct response *response = arg;
    buf_add(&response->body, data, len);
    return response->body.len <= RESPONSE_MAX;
}

static void request_done(void *arg, struct http_call *call, enum status st)
{
    struct response *response = arg;
    struct scan *scan = response->scan;
    const char *body = buf_text(&response->body);
    uint64_t number = st ? 0 : shards_response_version(call, response->shard);

    response->call = NULL;
    if (!number) {
        shard_failed(scan, response->shard);
    } else if (number > scan->number) {
        await_map(scan, number);
    } else if (http_call_status(call) != 200) {
        /* Pass on the shard's error, and name the shard unless the message does so. */
        int len = 0;
        if (strncmp(body, "shard ", strlen("shard ")) != 0)
            len = snprintf(scan->why, SHARDS_WHY, "shard %u (%s): ", response->shard,
                           response->address);
        (void)snprintf(scan->why + len, SHARDS_WHY - (size_t)len, "%.*s",
                       (int)strcspn(body, "\r\n"), body);
        finish(scan, ST_SHARD_UNAVAILABLE, scan->why);
    } else {
        response->rest = body;
        next_row(response);
        scan->pending--;
        continue_round(scan);
    }
}

/* Returns the number of rows to request from each shard. It is slightly more than an even share, so
 * that one round is usually enough. */
static uint64_t rows_per_shard(const struct scan *scan)
{
    uint64_t rows = scan->merge->expected < ROUND_ROWS ? scan->merge->expected + 1 : ROUND_ROWS;
    uint64_t share = rows * 9 / 8 / scan->count + 8;
    return share < rows ? share : rows;
}

/* Queries the first group of shards, or the second if `second` is set. */
static void send_requests(struct scan *scan, bool second)
{
    SCOPED_BUF url = {};
    buf_adds(&url, buf_text(&scan->merge->path));
    url_put_flag(&url, "own");
    url_put_flag(&url, "rows");
    if (scan->start.len || scan->merge->start)
        url_put_bytes(&url, "start", buf_text(&scan->start), scan->start.len);
    url_put_uint(&url, "limit", rows_per_shard(scan));

    scan->second = second;
    loop_timer_set(scan->timer, POLL_MS);
    for (struct response *response = scan->responses; response < scan->responses + scan->count;
         response++) {
        if (response->second != second)
            continue;
        const struct http_call_spec spec = {.method = "GET",
                                            .url = url.data,
                                            .write = received,
                                            .done = request_done,
                                            .arg = response,
                                            .timeout_ms = RESPONSE_MS};
        (void)shards_address(scan->shards, response->shard, response->address);
        response->call = shards_call(scan->merge->worker, response->shard, &spec);
        if (!response->call) {
            shard_failed(scan, response->shard);
            return;
        }
        scan->pending++;
    }
    continue_round(scan);
}

/* Runs on the timer. During a round, checks that each shard with a pending request is still
 * available at the same address. Between rounds, tries to start the next one. */
static void poll_shards(void *arg)
{
    struct scan *scan = arg;
    char address[SHARD_ADDRESS];
    for (size_t i = 0; i < scan->count; i++) {
        const struct response *response = &scan->responses[i];
        if (response->call && (!shards_address(scan->shards, response->shard, address) ||
                               strcmp(address, response->address) != 0)) {
            shard_failed(scan, response->shard);
            return;
        }
    }

    if (scan->count)
        loop_timer_set(scan->timer, POLL_MS);
    else
        begin_round(scan);
}

static void begin_scan(void *arg)
{
    struct merge *merge = arg;
    struct worker *worker = merge->worker;
    struct scan *scan = xmalloc(sizeof *scan);

    /* A master whose shard list has version 0 has not joined yet, so the first round waits for
     * version 1. */
    *scan =
        (struct scan){.merge = merge,
                      .shards = worker->master->shards,
                      .timer = loop_timer_new(worker->loop, poll_shards, scan),
                      .job = {.run = merge_rows, .done = merged, .arg = scan, .loop = worker->loop},
                      .needed_map = 1,
                      .deadline_ms = loop_now_ms() + SHARDS_WAIT_MS};
    if (merge->start)
        buf_add(&scan->start, buf_text(merge->start), significant_length(merge->start));

    begin_round(scan);
}

void merge_start(struct merge *merge)
{
    merge->message = (struct loop_message){.fn = begin_scan, .arg = merge};
    loop_post(merge->worker->loop, &merge->message);
}
