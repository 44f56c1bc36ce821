/*
 * Chooses the sources for a read, and combines their bytes (gatherer.h).
 *
 * The range is divided into *pieces*, one for each fragment that it overlaps. A piece's *inputs*
 * are either one stream of the fragment that contains the piece, or streams of K other fragments.
 * All streams of a piece are at the piece's offset.
 *
 * If an input stalls, further streams are opened, and the first complete set of inputs that has
 * bytes is used. The stalled stream stays open until then, because it may be the only way to
 * continue. A source that is known to be slow (slow_sources.h) is tried last, and counts as stalled
 * much sooner.
 *
 * When an object is read, the inputs of all pieces are opened before the first byte is delivered,
 * so that the read survives the removal of the files. An open stream fills its sockets, which
 * speeds up the read but takes memory. Later pieces therefore get held streams (stream.h) if the
 * memory budget is used up. If the receiver stalls, the read is *parked*: each stream gets a held
 * successor, and is closed once the successor has opened the file.
 *
 * Each held stream occupies a connection, so their number is limited too. If both the memory budget
 * and that limit are used up, each piece is opened only when its turn comes, and is closed again
 * while the receiver stalls.
 *
 * In a vote (vote.h), the inputs are all sources that have not failed.
 *
 * A set of sources is a bit mask, in which bit N stands for source N of the plan. A loop visits its
 * members with first_of(), and `rest &= rest - 1` removes that first member.
 */
#include "common/gather/gatherer.h"

#include <assert.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/gather/parity.h"
#include "common/gather/slow_sources.h"
#include "common/gather/stream.h"
#include "common/gather/vote.h"

enum {
    STREAM_BYTES = 256 * 1024, /* The memory of a stream on a busy server, including libcurl's. */
    DECODE_MAX = 256 * 1024,
    CHECK_MS = 125, /* How often the streams are checked for stalls. */
    /* A source that is known to be slow counts as stalled after this wait. With a shorter limit, a
     * source that has recovered would cause K streams to be opened and cancelled whenever its
     * socket is empty for a moment. */
    SLOW_STALL_MS = 60,
    /* How long the receiver must stall before the read is parked. Parking discards the bytes in the
     * sockets, so the delay doubles each time. Otherwise, a client that reads in bursts would cause
     * each byte to be fetched repeatedly. */
    PARK_AFTER_MS = 1000,
    PARK_AFTER_MAX_MS = 32000
};

struct piece {
    unsigned number;      /* The number of the fragment. */
    uint64_t offset, end; /* The part of the fragment that has yet to be delivered. */
    struct stream *streams[GATHER_SOURCES_MAX];
    struct stream *successors[GATHER_SOURCES_MAX]; /* These exist only while the read is paused. */
    unsigned open;                                 /* The sources that have a stream. */
    unsigned funded;  /* The open sources whose streams have memory from the budget. */
    unsigned failed;  /* The sources that have failed at this offset. */
    unsigned retried; /* The sources that begin_salvaging() has let try again at this offset. */
    struct parity parity;
    unsigned parity_inputs; /* The sources for which `parity` was prepared. */
};

enum phase { OPENING, DELIVERING, PAUSED };

struct gatherer {
    struct stream_context context;
    struct loop_later step;
    struct loop_timer *timer;
    const struct gatherer_sink *sink;
    void *arg;
    enum phase phase;
    unsigned allowed; /* The sources that may be used. */
    unsigned doubted; /* The sources that have failed or stalled, and are tried last. */
    bool opens_ahead; /* All pieces are opened before the first byte is delivered. */
    unsigned park_after_ms;
    struct piece pieces[CODE_DATA_MAX];
    size_t current, count; /* The piece that is being delivered, and the number of pieces. */
    struct buf decoded;    /* The bytes that were last computed or voted on. */
    struct vote vote;
};

/* --- Sets of sources --- */

static size_t first_of(unsigned sources)
{
    return (size_t)__builtin_ctz(sources);
}

static unsigned number_of(const struct gatherer *gatherer, size_t source)
{
    return gatherer->context.plan.sources[source].number;
}

static unsigned sources_of(const struct gatherer *gatherer, unsigned number)
{
    unsigned sources = 0;
    for (size_t i = 0; i < gatherer->context.plan.count; i++)
        if (number_of(gatherer, i) == number)
            sources |= 1U << i;
    return sources;
}

static unsigned in_state(const struct piece *piece, enum stream_state state)
{
    unsigned sources = 0;
    for (unsigned rest = piece->open; rest; rest &= rest - 1)
        if (stream_state(piece->streams[first_of(rest)]) == state)
            sources |= 1U << first_of(rest);
    return sources;
}

static unsigned flowing(const struct piece *piece)
{
    unsigned sources = 0;
    for (unsigned rest = piece->open; rest; rest &= rest - 1)
        if (stream_is_flowing(piece->streams[first_of(rest)]))
            sources |= 1U << first_of(rest);
    return sources;
}

/* Chooses inputs for the piece from `sets`, which are sets of sources in order of preference.
 * Returns one source of the piece's fragment or K sources of different other fragments, whichever
 * it finds first. Returns 0 if there are too few sources. */
static unsigned choose(const struct gatherer *gatherer, const struct piece *piece,
                       const unsigned *sets, size_t count)
{
    unsigned inputs = 0, numbers = 0;
    for (size_t i = 0; i < count; i++)
        for (unsigned rest = sets[i]; rest; rest &= rest - 1) {
            unsigned source = 1U << first_of(rest), number = number_of(gatherer, first_of(rest));
            if (number == piece->number)
                return source;

            if (!(numbers & 1U << number))
                inputs |= source;
            numbers |= 1U << number;
            if (__builtin_popcount(inputs) == gatherer->context.plan.manifest.code.data)
                return inputs;
        }
    return 0;
}

/* Returns inputs that all have bytes, or 0. */
static unsigned ready_inputs(const struct gatherer *gatherer, const struct piece *piece)
{
    unsigned ready = in_state(piece, STREAM_READY);
    if (gatherer->context.plan.vote)
        return ready == (gatherer->allowed & ~piece->failed) ? ready : 0;

    const unsigned sets[] = {ready & sources_of(gatherer, piece->number), ready};
    return choose(gatherer, piece, sets, countof(sets));
}

/* --- Opening and closing streams --- */

static void close_streams(struct gatherer *gatherer, struct piece *piece, unsigned sources)
{
    const struct gather_host *host = &gatherer->context.host;
    for (unsigned rest = sources & piece->open; rest; rest &= rest - 1) {
        size_t source = first_of(rest);
        stream_close(piece->streams[source]);
        stream_close(piece->successors[source]);
        piece->streams[source] = piece->successors[source] = NULL;
        if (piece->funded & 1U << source && host->release_memory)
            host->release_memory(host->arg, STREAM_BYTES);
    }

    piece->open &= ~sources;
    piece->funded &= ~sources;
}

static void close_pieces(struct gatherer *gatherer, size_t first)
{
    for (size_t i = first; i < gatherer->count; i++)
        close_streams(gatherer, &gatherer->pieces[i], ~0U);
}

/* Returns true if another held stream may be opened. */
static bool may_hold(const struct gatherer *gatherer)
{
    const struct gather_host *host = &gatherer->context.host;
    return gatherer->context.plan.goal == GATHER_OBJECT && !gatherer->context.plan.vote &&
           atomic_load(host->streams_held) < host->streams_held_max;
}

/*
 * Opens a stream for each of these sources that has none. Without memory from the budget, a later
 * piece gets a held stream if that is allowed. Otherwise the stream is opened all the same.
 */
static enum status open_streams(struct gatherer *gatherer, struct piece *piece, unsigned sources)
{
    const struct gather_host *host = &gatherer->context.host;
    for (unsigned rest = sources & ~piece->open; rest; rest &= rest - 1) {
        size_t source = first_of(rest);
        bool funded = !host->take_memory || host->take_memory(host->arg, STREAM_BYTES);
        bool held = !funded && piece != &gatherer->pieces[gatherer->current] && may_hold(gatherer);

        piece->streams[source] =
            stream_open(&gatherer->context, source, piece->offset, piece->end, held);
        piece->open |= 1U << source;
        piece->funded |= (unsigned)funded << source;
        if (!piece->streams[source])
            return ST_INTERNAL;
    }
    return ST_OK;
}

/* Allows another attempt at the failed sources that may be corrupt, which asks only for their
 * intact blocks. Returns false if there are no such sources. A proof never salvages, because it
 * must show that its sources are intact. A vote salvages from the start. */
static bool begin_salvaging(struct gatherer *gatherer, struct piece *piece)
{
    struct stream_context *context = &gatherer->context;
    unsigned sources = piece->failed & context->may_be_corrupt & ~piece->retried;
    if (context->plan.goal == GATHER_PROOF || context->plan.vote)
        return false;

    context->salvaged |= sources;
    piece->retried |= sources;
    piece->failed &= ~sources;
    return sources;
}

/* Returns the most promising inputs among the sources that have not failed, or 0. */
static unsigned best_inputs(const struct gatherer *gatherer, const struct piece *piece,
                            unsigned stalled, unsigned slow)
{
    if (gatherer->context.plan.vote)
        return gatherer->allowed & ~piece->failed;

    unsigned untried = gatherer->allowed & ~piece->open & ~piece->failed;
    unsigned trusted = untried & ~gatherer->doubted & ~slow;

    /* If the goal is a fragment, prefer copying it to computing it, even if it is late in the
     * plan. */
    unsigned copies =
        gatherer->context.plan.goal == GATHER_FRAGMENT ? sources_of(gatherer, piece->number) : 0;
    const unsigned sets[] = {piece->open & ~stalled, trusted & copies, trusted, untried, stalled};
    return choose(gatherer, piece, sets, countof(sets));
}

/* Returns the slow sources to avoid, or 0 unless K other sources are likely to work. Avoiding a
 * source costs K times as many reads, so it is done only when the goal is an object, for which a
 * client may be waiting. */
static unsigned avoidable_slow_sources(const struct gatherer *gatherer)
{
    const struct gather_plan *plan = &gatherer->context.plan;
    if (plan->goal != GATHER_OBJECT)
        return 0;
    unsigned slow = slow_sources_find(gatherer->context.host.slow, plan, loop_coarse_ms());
    unsigned others = gatherer->allowed & ~gatherer->doubted & ~slow;
    return __builtin_popcount(others) >= plan->manifest.code.data ? slow : 0;
}

/* Opens the streams that the piece needs, in place of those that have failed, ended or stalled. A
 * source that ended after yielding bytes is asked again, because it may only have timed out on a
 * slow receiver. */
static enum status supply(struct gatherer *gatherer, struct piece *piece)
{
    unsigned failed = in_state(piece, STREAM_FAILED), stalled = in_state(piece, STREAM_STALLED);
    close_streams(gatherer, piece, failed | in_state(piece, STREAM_ENDED));
    piece->failed |= failed;
    gatherer->doubted |= failed | stalled;

    for (unsigned rest = piece->open; rest; rest &= rest - 1)
        stream_release(piece->streams[first_of(rest)]);

    unsigned slow = avoidable_slow_sources(gatherer);
    for (unsigned rest = slow & piece->open; rest; rest &= rest - 1)
        if (stream_wait_ms(piece->streams[first_of(rest)]) >= SLOW_STALL_MS)
            stalled |= 1U << first_of(rest);

    unsigned inputs = best_inputs(gatherer, piece, stalled, slow);
    if (!inputs && begin_salvaging(gatherer, piece))
        inputs = best_inputs(gatherer, piece, stalled, slow);
    if (!inputs)
        return ST_UNAVAILABLE;
    return open_streams(gatherer, piece, inputs);
}

/* --- Parking --- */

/*
 * Frees the memory of a read whose receiver has stalled. Each flowing stream gets a held successor.
 * If it cannot have one, it is closed, unless it has memory from the budget.
 */
static void park(struct gatherer *gatherer)
{
    for (size_t i = gatherer->current; i < gatherer->count; i++) {
        struct piece *piece = &gatherer->pieces[i];
        for (unsigned rest = flowing(piece); rest; rest &= rest - 1) {
            size_t source = first_of(rest);
            if (may_hold(gatherer))
                piece->successors[source] =
                    stream_open(&gatherer->context, source, piece->offset, piece->end, true);
            if (!piece->successors[source])
                close_streams(gatherer, piece, 1U << source & ~piece->funded);
        }
    }

    buf_free(&gatherer->decoded);
    if (gatherer->park_after_ms < PARK_AFTER_MAX_MS)
        gatherer->park_after_ms *= 2;
}

/* Replaces each stream whose successor is ready. If the successor has failed, the old stream is
 * kept, because the file may have been removed. A successor that is still waiting is closed when
 * the pause ends. */
static void adopt_successors(struct gatherer *gatherer, struct piece *piece)
{
    for (unsigned rest = piece->open; rest; rest &= rest - 1) {
        size_t source = first_of(rest);
        struct stream *successor = piece->successors[source];
        if (!successor)
            continue;

        if (stream_state(successor) == STREAM_READY) {
            piece->successors[source] = NULL;
            close_streams(gatherer, piece, 1U << source);
            piece->streams[source] = successor;
            piece->open |= 1U << source;
        } else if (stream_state(successor) == STREAM_FAILED || gatherer->phase != PAUSED) {
            piece->successors[source] = NULL;
            stream_close(successor);
        }
    }
}

static void step_parking(struct gatherer *gatherer)
{
    for (size_t i = gatherer->current; i < gatherer->count; i++)
        adopt_successors(gatherer, &gatherer->pieces[i]);
}

/* --- Delivering --- */

static void schedule(void *arg)
{
    struct gatherer *gatherer = arg;
    loop_later(gatherer->context.host.loop, &gatherer->step);
}

static void deliver(struct gatherer *gatherer, struct piece *piece, const void *data, size_t len)
{
    assert(len && len <= piece->end - piece->offset);
    piece->offset += len;

    /* Let the failed sources be tried again at the new offset. A vote waits for every source that
     * it tries, so it retries only the sources that may have a bad sector. */
    piece->failed &= gatherer->context.plan.vote ? ~gatherer->context.may_be_corrupt : 0;
    piece->retried = 0;

    if (!gatherer->sink->data(gatherer->arg, data, len)) {
        gatherer->phase = PAUSED;
        loop_timer_set(gatherer->timer, gatherer->park_after_ms);
    }
}

/* Passes bytes straight from the HTTP client to the receiver, if they need no decoding. Returns
 * false if the stream must buffer them instead. */
static bool deliver_at_once(void *arg, const struct stream *stream, const char *data, size_t len)
{
    struct gatherer *gatherer = arg;
    struct piece *piece = &gatherer->pieces[gatherer->current];
    if (gatherer->phase != DELIVERING || gatherer->current == gatherer->count ||
        __builtin_popcount(piece->open) != 1 || gatherer->context.plan.vote)
        return false;

    size_t source = first_of(piece->open);
    if (piece->streams[source] != stream || number_of(gatherer, source) != piece->number)
        return false;

    deliver(gatherer, piece, data, len);
    if (gatherer->phase == PAUSED)
        stream_pause(piece->streams[source]);
    return true;
}

/* Delivers the bytes that have arrived in every stream of the piece, decoding them if necessary. */
static enum status deliver_unread(struct gatherer *gatherer, struct piece *piece)
{
    unsigned char *inputs[GATHER_SOURCES_MAX] = {NULL};
    unsigned numbers[GATHER_SOURCES_MAX] = {};
    struct code code = gatherer->context.plan.manifest.code;
    size_t len = DECODE_MAX, count = 0;

    for (unsigned rest = piece->open; rest; rest &= rest - 1) {
        numbers[count] = number_of(gatherer, first_of(rest));
        inputs[count++] = stream_peek(piece->streams[first_of(rest)], piece->offset, &len);
    }

    unsigned char *bytes = inputs[0];
    if (gatherer->context.plan.vote) {
        const struct vote_inputs all = {piece->offset, len, count, numbers, inputs};
        buf_clear(&gatherer->decoded);
        bytes = (unsigned char *)buf_extend(&gatherer->decoded, len);

        enum status st = vote_count(&gatherer->vote, &gatherer->context.plan, &all, bytes);
        if (st)
            return st;
    } else if (numbers[0] != piece->number) {
        assert(count == code.data);
        if (piece->parity_inputs != piece->open &&
            !parity_prepare(&piece->parity, code, numbers, piece->number))
            return ST_INTERNAL;

        piece->parity_inputs = piece->open;
        buf_clear(&gatherer->decoded);
        bytes = (unsigned char *)buf_extend(&gatherer->decoded, len);
        parity_compute(&piece->parity, inputs, bytes, len);
        atomic_fetch_add(gatherer->context.host.bytes_computed, len);
    }

    deliver(gatherer, piece, bytes, len);
    for (unsigned rest = piece->open; rest; rest &= rest - 1)
        stream_consume(piece->streams[first_of(rest)], len);
    return ST_OK;
}

/* --- Steps --- */

static void stop(struct gatherer *gatherer)
{
    close_pieces(gatherer, 0);
    loop_later_clear(gatherer->context.host.loop, &gatherer->step);
    loop_timer_clear(gatherer->timer);
}

static void end(struct gatherer *gatherer, enum status st)
{
    stop(gatherer);
    gatherer->sink->ended(gatherer->arg, st);
}

/* If the piece has inputs with bytes, closes its other streams and returns true. */
static bool settle(struct gatherer *gatherer, struct piece *piece)
{
    unsigned inputs = ready_inputs(gatherer, piece);
    if (inputs)
        close_streams(gatherer, piece, ~inputs);
    return inputs;
}

/*
 * Opens the inputs of the first piece, or of all pieces if the read opens ahead. Calls `opened`
 * once they all have bytes.
 */
static void step_opening(struct gatherer *gatherer)
{
    bool is_open = true;
    for (size_t i = 0; i < gatherer->count && (i == 0 || gatherer->opens_ahead); i++) {
        struct piece *piece = &gatherer->pieces[i];
        if (settle(gatherer, piece))
            continue;

        is_open = false;
        enum status st = supply(gatherer, piece);
        if (st) {
            end(gatherer, st);
            return;
        }

        /* The memory budget is used up, so open each later piece only when its turn comes. */
        if (i > 0 && (flowing(piece) & ~piece->funded)) {
            gatherer->opens_ahead = false;
            close_pieces(gatherer, 1);
            schedule(gatherer);
        }
    }

    if (is_open) {
        gatherer->phase = DELIVERING;
        schedule(gatherer);
        gatherer->sink->opened(gatherer->arg);
    }
}

/* Delivers the pieces in order, until it must wait for a source or the receiver, or the read
 * ends. */
static void step_delivering(struct gatherer *gatherer)
{
    enum status st = ST_OK;
    while (!st && gatherer->current < gatherer->count) {
        struct piece *piece = &gatherer->pieces[gatherer->current];
        if (gatherer->phase == PAUSED)
            return;

        if (piece->offset == piece->end) {
            if (in_state(piece, STREAM_WAITING)) /* Let responses end, to reuse connections. */
                return;
            close_streams(gatherer, piece, ~0U);
            gatherer->current++;
        } else if (settle(gatherer, piece)) {
            st = deliver_unread(gatherer, piece);
        } else {
            st = supply(gatherer, piece);
            if (!st && !ready_inputs(gatherer, piece))
                return;
        }
    }

    end(gatherer, st);
}

static void step(void *arg)
{
    struct gatherer *gatherer = arg;
    if (gatherer->phase == OPENING)
        step_opening(gatherer);
    else if (gatherer->phase == PAUSED)
        step_parking(gatherer);
    else
        step_delivering(gatherer);
}

/*
 * Parks a read that is paused. In the other phases, it schedules a step, which also notices stalls.
 * Reads call it directly to start these steps.
 */
static void timer_fired(void *arg)
{
    struct gatherer *gatherer = arg;
    if (gatherer->phase == PAUSED) {
        park(gatherer);
    } else {
        loop_timer_set(gatherer->timer, CHECK_MS);
        schedule(gatherer);
    }
}

/* --- The interface --- */

/*
 * Sets the sources that may be used, which excludes those that the host refuses. A proof also
 * leaves out the first M data fragments, so that it has to use all the parity.
 */
static void allow_sources(struct gatherer *gatherer)
{
    struct stream_context *context = &gatherer->context;
    const struct gather_plan *plan = &context->plan;
    const struct gather_host *host = &context->host;
    for (size_t i = 0; i < plan->count; i++) {
        if (plan->goal == GATHER_PROOF && plan->sources[i].number <= plan->manifest.code.parity)
            continue;
        const char *why = host->refuse ? host->refuse(host->arg, plan->sources[i].address) : NULL;
        if (why) {
            (void)snprintf(context->failures[i], sizeof *context->failures, "%s", why);
            context->unavailable |= 1U << i;
        } else {
            gatherer->allowed |= 1U << i;
        }
    }
}

struct gatherer *gatherer_new(const struct gather_host *host, const struct gather_plan *plan,
                              const struct key *key, uint64_t generation, enum naming naming)
{
    struct gatherer *new = xcalloc(1, sizeof *new);
    new->timer = loop_timer_new(host->loop, timer_fired, new);
    new->step = (struct loop_later){.fn = step, .arg = new};
    new->park_after_ms = PARK_AFTER_MS;

    new->context.plan = *plan;
    new->context.key = *key;
    new->context.generation = generation;
    new->context.naming = naming;
    new->context.host = *host;
    new->context.offer = deliver_at_once;
    new->context.changed = schedule;
    new->context.arg = new;

    allow_sources(new);
    return new;
}

void gatherer_free(struct gatherer *gatherer)
{
    if (!gatherer)
        return;

    stop(gatherer);
    loop_timer_free(gatherer->timer);
    buf_free(&gatherer->decoded);
    free(gatherer);
}

void gatherer_read(struct gatherer *gatherer, uint64_t offset, uint64_t length,
                   const struct gatherer_sink *sink, void *arg)
{
    const struct gather_plan *plan = &gatherer->context.plan;
    uint64_t width = fragment_width(plan->manifest.code, plan->manifest.size);
    unsigned first = plan->goal == GATHER_FRAGMENT ? plan->fragment : 1;
    assert(offset + length <= (plan->goal == GATHER_FRAGMENT ? width : plan->manifest.size));

    stop(gatherer);
    gatherer->current = gatherer->count = 0;

    while (length) {
        uint64_t from = offset % width, len = length < width - from ? length : width - from;
        gatherer->pieces[gatherer->count++] = (struct piece){
            .number = first + (unsigned)(offset / width), .offset = from, .end = from + len};
        offset += len;
        length -= len;
    }

    gatherer->sink = sink;
    gatherer->arg = arg;
    gatherer->phase = OPENING;
    gatherer->opens_ahead = plan->goal == GATHER_OBJECT;
    timer_fired(gatherer);
}

void gatherer_resume(struct gatherer *gatherer)
{
    assert(gatherer->phase == PAUSED);
    gatherer->phase = DELIVERING;
    step_parking(gatherer);

    struct piece *piece = &gatherer->pieces[gatherer->current];
    for (unsigned rest = piece->open; rest; rest &= rest - 1)
        stream_resume(piece->streams[first_of(rest)]);
    timer_fired(gatherer);
}

void gatherer_explain(const struct gatherer *gatherer, enum status st, struct buf *out)
{
    const struct stream_context *context = &gatherer->context;
    if (st != ST_UNAVAILABLE) {
        buf_adds(out, status_text(st));
        return;
    }

    bool has_replicas = code_equal(context->plan.manifest.code, REPLICAS_AS_CODE);
    if (has_replicas)
        buf_adds(out, "a part of the object is intact in no replica");
    else
        buf_addf(out, "fewer than %u fragments of the object can be read",
                 context->plan.manifest.code.data);

    for (size_t i = 0; i < context->plan.count; i++) {
        const char *address = context->plan.sources[i].address, *failure = context->failures[i];
        if (*failure && has_replicas)
            buf_addf(out, "; replica at %s: %s", address, failure);
        else if (*failure)
            buf_addf(out, "; fragment %u at %s: %s", number_of(gatherer, i), address, failure);
    }

    buf_adds(out, context->unreachable ? ". Check that the volume servers can reach each other"
                                       : ". See 'larder status'");
}

const char *gatherer_unreachable(const struct gatherer *gatherer)
{
    return gatherer->context.unreachable;
}

bool gatherer_missed_source(const struct gatherer *gatherer)
{
    return gatherer->context.unavailable != 0;
}

bool gatherer_found_missing(const struct gatherer *gatherer)
{
    return gatherer->context.found_missing;
}
