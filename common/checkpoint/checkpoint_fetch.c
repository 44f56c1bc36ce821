/*
 * This file downloads a checkpoint from a master. checkpoint_fetch() calls attempt(), which runs
 * one HTTP request on a private event loop. If the checkpoint is still incomplete, prepare_retry()
 * either gives up, or pauses and selects a master. The next attempt resumes after the last complete
 * block.
 */
#include "common/checkpoint/checkpoint_fetch.h"

#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"

enum {
    TIMEOUT_MS = 60 * 1000,
    TICK_MS = 500, /* The interval between checks for a stop request or a timeout. */
    PAUSE_MS = 100,
    PAUSE_MAX_MS = 2000,
    TRIES = 3, /* The number of attempts to resume from one master before the next is tried. */
    REASON_MAX = 300
};

struct fetch_state {
    const struct checkpoint_fetch *spec;
    struct loop *loop;
    struct http_client *client;
    struct loop_timer *tick;
    struct http_call *call; /* The request in progress, or NULL. */
    size_t master;          /* The position of the current master in spec->masters. */
    unsigned failures;      /* The number of failed attempts since the last block arrived. */
    uint64_t timeout_ms;
    uint64_t block_ms; /* loop_now_ms() at the last block, or at the start of the fetch. */
    uint64_t offset;   /* The reader's offset at block_ms. */
    /* The remaining members describe the current attempt. */
    int http;         /* The HTTP status code, or 0 if no response has arrived. */
    enum status sent; /* The result of the HTTP request. */
    enum status read; /* The result of the checkpoint reader. */
    bool stopped;
    struct buf reason; /* The start of the body of an error response. */
};

/* --- One request --- */

static void add_resume_query(struct buf *url, const struct checkpoint_reader *reader)
{
    const struct checkpoint_position *point = checkpoint_reader_position(reader);
    const struct buf *key = checkpoint_reader_key(reader);
    char chain[MD5_HEX + 1];
    md5_hex(point->chain, chain);

    url_put_text(url, "id", checkpoint_reader_header(reader)->id);
    url_put_uint(url, "entries", point->entries);
    url_put_uint(url, "bytes", point->bytes);
    url_put_text(url, "chain", chain);
    if (key->len)
        url_put_bytes(url, "after", key->data, key->len);
}

/* Returns true if a block has arrived since the last call, and in that case restarts the
 * timeout. */
static bool note_progress(struct fetch_state *state)
{
    uint64_t offset = checkpoint_reader_offset(state->spec->reader);
    bool moved = offset != state->offset;
    state->offset = offset;
    if (moved) {
        state->block_ms = loop_now_ms();
        state->failures = 0;
    }
    return moved;
}

/* Returns true if no block has arrived for too long. A new block restarts the timeout. */
static bool check_timeout(struct fetch_state *state)
{
    if (note_progress(state))
        return false;
    return loop_now_ms() - state->block_ms >= state->timeout_ms;
}

/* Asks the caller's `stopped` callback, and remembers if it has ever returned true. */
static bool asked_to_stop(struct fetch_state *state)
{
    const struct checkpoint_fetch *spec = state->spec;
    if (!state->stopped && spec->stopped)
        state->stopped = spec->stopped(spec->arg);
    return state->stopped;
}

static void fetch_tick(void *arg)
{
    struct fetch_state *state = arg;
    if (state->call && (asked_to_stop(state) || check_timeout(state))) {
        http_call_cancel(state->call);
        state->call = NULL;
        state->sent = ST_PEER_TIMEOUT;
        loop_stop(state->loop);
        return;
    }
    loop_timer_set(state->tick, TICK_MS);
}

static bool fetch_data(void *arg, const char *data, size_t len)
{
    struct fetch_state *state = arg;
    state->http = http_call_status(state->call);
    if (state->http != 200) {
        size_t space = REASON_MAX - state->reason.len;
        buf_add(&state->reason, data, len < space ? len : space);
        return true;
    }

    state->read = checkpoint_reader_feed(state->spec->reader, data, len);
    return !state->read && !asked_to_stop(state);
}

static void fetch_done(void *arg, struct http_call *call, enum status st)
{
    struct fetch_state *state = arg;
    state->sent = st;
    state->http = http_call_status(call);
    state->call = NULL;
    loop_stop(state->loop);
}

/* Makes one request, and returns when it has ended. The results are in `state`. */
static void attempt(struct fetch_state *state)
{
    const struct checkpoint_fetch *spec = state->spec;
    SCOPED_BUF url = {};

    checkpoint_reader_drop_partial(spec->reader);
    buf_clear(&state->reason);
    state->http = 0;
    state->read = ST_OK;

    buf_addf(&url, "%s" ROUTE_CHECKPOINT, spec->masters[state->master]);
    if (checkpoint_reader_begun(spec->reader))
        add_resume_query(&url, spec->reader);
    else if (spec->local)
        url_put_flag(&url, "own");

    const struct http_call_spec call = {.method = "GET",
                                        .url = buf_text(&url),
                                        .write = fetch_data,
                                        .done = fetch_done,
                                        .arg = state,
                                        .connect_timeout_ms = 3000};
    state->call = http_call_start(state->client, &call);

    loop_timer_set(state->tick, TICK_MS);
    loop_run(state->loop);
    loop_timer_clear(state->tick);
}

/* --- Retries and errors --- */

/* Sleeps for a time that doubles with each failure, up to PAUSE_MAX_MS. Returns true if the caller
 * asked to stop. */
static bool pause_fetch(struct fetch_state *state)
{
    unsigned shift = state->failures < 6 ? state->failures : 6;
    unsigned left = (unsigned)PAUSE_MS << shift;
    left = left < PAUSE_MAX_MS ? left : PAUSE_MAX_MS;

    for (; left >= PAUSE_MS && !asked_to_stop(state); left -= PAUSE_MS) {
        const struct timespec time = {.tv_nsec = PAUSE_MS * 1000000L};
        (void)nanosleep(&time, NULL);
    }
    return state->stopped;
}

/* Counts a failure, and switches to the next master if the download has not started or the current
 * master has failed TRIES times. Another master cannot resume a partial download, so it will return
 * 410 and the download will start over. */
static void fail_over(struct fetch_state *state)
{
    const char *const *masters = state->spec->masters;
    state->failures++;
    if (state->failures % TRIES && checkpoint_reader_begun(state->spec->reader))
        return;

    state->master = masters[state->master + 1] ? state->master + 1 : 0;
}

static void describe_failure(const struct fetch_state *state, enum status st, struct buf *why)
{
    const char *master = state->spec->masters[state->master];
    bool from_fetch = st == ST_CORRUPT || st == ST_NOT_IMPLEMENTED || !state->read;
    /* If the error came from one of the caller's callbacks, the caller writes the message. */
    if (!why || !from_fetch)
        return;

    if (st == ST_CORRUPT || st == ST_NOT_IMPLEMENTED)
        buf_addf(why, "could not read the checkpoint from %s: %s", master,
                 checkpoint_reader_error(state->spec->reader));
    else if (state->http && state->http != 200)
        buf_addf(why, "%s returned %d: %.*s", master, state->http,
                 (int)strcspn(buf_text(&state->reason), "\n"), buf_text(&state->reason));
    else if (st == ST_UNAVAILABLE)
        buf_addf(why, "no master responds at %s", master);
    else if (st == ST_CLOSED)
        buf_addf(why, "%s: stopped", master);
    else if (st == ST_PEER_TIMEOUT)
        buf_addf(why, "%s: it does not respond; check whether it is suspended or overloaded",
                 master);
    else if (st == ST_PEER)
        buf_addf(why, "%s: the connection was lost repeatedly", master);
    else
        buf_addf(why, "%s: %s", master, status_text(st));
}

static enum status restart(struct fetch_state *state)
{
    const struct checkpoint_fetch *spec = state->spec;
    checkpoint_reader_reset(spec->reader);
    state->offset = 0;
    if (!spec->restart)
        return ST_OK;
    return spec->restart(spec->arg);
}

/* Decides what to do after an attempt that did not complete the checkpoint. Returns ST_OK if
 * another attempt should be made, or the error that ends the fetch. */
static enum status prepare_retry(struct fetch_state *state)
{
    if (state->read)
        return state->read;
    if (asked_to_stop(state))
        return ST_CLOSED;

    if (state->http == 410 && checkpoint_reader_begun(state->spec->reader))
        return restart(state);

    /* A 4xx status means, for example, that the server is not a master. Retrying is
     * useful only if there is another master to ask. */
    bool refused = state->http >= 400 && state->http < 500;
    bool timed_out = check_timeout(state);
    bool only_master = !state->spec->masters[1];
    if (timed_out || (refused && only_master))
        return state->sent ? state->sent : ST_PEER;

    /* If the download has not started and even the last master is unreachable, do not wait. */
    if (state->sent == ST_UNAVAILABLE && !checkpoint_reader_begun(state->spec->reader) &&
        !state->spec->masters[state->master + 1])
        return ST_UNAVAILABLE;

    fail_over(state);
    return pause_fetch(state) ? ST_CLOSED : ST_OK;
}

enum status checkpoint_fetch(const struct checkpoint_fetch *fetch, struct buf *why)
{
    struct fetch_state state = {.spec = fetch, .block_ms = loop_now_ms()};
    state.timeout_ms = fetch->timeout_ms ? fetch->timeout_ms : TIMEOUT_MS;
    state.offset = checkpoint_reader_offset(fetch->reader);

    state.loop = loop_new();
    state.client = state.loop ? http_client_new(state.loop, 1) : NULL;
    if (!state.client) {
        if (why)
            buf_adds(why, "could not create an HTTP client; check the limit on open files");
        loop_free(state.loop);
        return ST_BUSY;
    }
    state.tick = loop_timer_new(state.loop, fetch_tick, &state);

    enum status st = ST_OK;
    while (!st && !checkpoint_reader_complete(fetch->reader)) {
        attempt(&state);
        if (!checkpoint_reader_complete(fetch->reader) || state.read)
            st = prepare_retry(&state);
    }
    if (st)
        describe_failure(&state, st, why);

    loop_timer_free(state.tick);
    http_client_free(state.client);
    loop_free(state.loop);
    buf_free(&state.reason);
    return st;
}
