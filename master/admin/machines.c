/*
 * Handles /admin/machines, where `larder server` keeps its roster (common/format/roster.h).
 *
 * A GET reads this master's own index, so it works without a leader. A PUT is a compare-and-swap:
 * `log` and `revision` must be those of the stored roster, or 0 if there is none. Neither depends
 * on whether the index is trusted, because the roster is needed to recover from that state.
 *
 * With ?resolve, a GET looks up a host name instead (common/protocol/resolved_name.h).
 */
#include <netdb.h>
#include <stdlib.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "common/format/roster.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/resolved_name.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/http/input.h"
#include "master/index/index.h"

struct exchange {
    struct worker *worker;
    struct http_request *req;
    struct pool_job job;
    enum status st;
    struct buf stored; /* The stored roster, or the response for a resolved name. */
    struct buf given;  /* The body of a PUT, or the name to resolve. */
    /* The remaining members are for a PUT. */
    uint64_t term; /* The term in which the roster was read. The commit fails in any other term. */
    struct index_change change;
};

/* Only one PUT at a time may be between its read and its commit. */
static atomic_flag is_changing = ATOMIC_FLAG_INIT;

static void finish(struct exchange *exchange)
{
    buf_free(&exchange->stored);
    buf_free(&exchange->given);
    index_change_free(&exchange->change);
    free(exchange);
}

static void read_stored(void *arg)
{
    struct exchange *exchange = arg;
    exchange->st = index_get_roster(exchange->worker->master->index, &exchange->stored);
    if (!exchange->st)
        health_note_roster();
}

/* Calls `run` on the thread pool, and then calls `done`. */
static void begin(struct exchange *exchange, void (*run)(void *arg), void (*done)(void *arg))
{
    struct worker *worker = exchange->worker;
    exchange->job =
        (struct pool_job){.run = run, .done = done, .arg = exchange, .loop = worker->loop};
    if (!pool_submit(worker->master->pool, &exchange->job)) {
        exchange->st = ST_BUSY;
        done(exchange);
    }
}

static struct exchange *exchange_new(struct worker *worker, struct http_request *req)
{
    struct exchange *exchange = xmalloc(sizeof *exchange);
    *exchange = (struct exchange){.worker = worker, .req = req};
    return exchange;
}

/* --- GET --- */

static void show(void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->st)
        http_reply_status(exchange->req, exchange->st,
                          exchange->st == ST_NOT_FOUND ? "this index has no roster" : NULL);
    else
        http_text_reply(exchange->req, 200, HTTP_TEXT_JSON, &exchange->stored);
    finish(exchange);
}

/* Looks up the given name. Only one name is resolved at a time, so that a dead name server cannot
 * occupy the whole pool. */
static void resolve(void *arg)
{
    static atomic_flag is_resolving = ATOMIC_FLAG_INIT;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct exchange *exchange = arg;
    struct addrinfo *list;
    char address[NI_MAXHOST] = "";

    if (atomic_flag_test_and_set(&is_resolving)) {
        exchange->st = ST_BUSY;
        return;
    }

    if (getaddrinfo(buf_text(&exchange->given), NULL, &hints, &list) == 0) {
        (void)getnameinfo(list->ai_addr, list->ai_addrlen, address, sizeof address, NULL, 0,
                          NI_NUMERICHOST);
        freeaddrinfo(list);
    }
    atomic_flag_clear(&is_resolving);

    resolved_name_write(&exchange->stored, address);
}

void machines_show(struct worker *worker, struct http_request *req)
{
    struct exchange *exchange = exchange_new(worker, req);
    exchange->st = input_text(req, RESOLVE_PARAMETER, &exchange->given);
    if (exchange->st)
        show(exchange);
    else
        begin(exchange, exchange->given.len ? resolve : read_stored, show);
}

/* --- PUT --- */

static void respond(void *arg, enum status st)
{
    struct exchange *exchange = arg;
    atomic_flag_clear(&is_changing);
    if (st)
        http_reply_status(exchange->req, st,
                          st == ST_CONFLICT ? "the roster has changed; read it again" : NULL);
    else
        http_reply(exchange->req, 204, NULL, 0);
    finish(exchange);
}

/* Returns true if the request's ?log and ?revision are those of the stored roster. */
static bool is_expected(const struct exchange *exchange)
{
    uint64_t log = 0, revision = 0;
    struct roster *stored = roster_parse(buf_text(&exchange->stored), exchange->stored.len);
    bool matches = input_number(exchange->req, "log", &log) &&
                   input_number(exchange->req, "revision", &revision) &&
                   log == (stored ? stored->log : 0) && revision == (stored ? stored->revision : 0);
    roster_free(stored);
    return matches;
}

/* Stores the new roster if the stored one is the roster that the client expects. */
static void compare(void *arg)
{
    struct exchange *exchange = arg;
    enum status st = exchange->st == ST_NOT_FOUND ? ST_OK : exchange->st;
    if (st || !is_expected(exchange)) {
        respond(exchange, st ? st : ST_CONFLICT);
        return;
    }

    index_change_begin(&exchange->change, exchange->worker->loop, respond, exchange);
    index_change_roster(&exchange->change, buf_text(&exchange->given));
    exchange->change.term = exchange->term;
    exchange->change.uses_reserve = true;
    index_commit(exchange->worker->master->index, &exchange->change);
}

static void body_read(struct worker *worker, struct http_request *req, enum status st,
                      const struct buf *text, int)
{
    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }

    /* The body is parsed only to check it, and is stored as it is. */
    struct roster *roster = roster_parse(buf_text(text), text->len);
    if (!roster) {
        http_reply_status(req, ST_BAD_REQUEST, "the body is not a roster");
        return;
    }
    roster_free(roster);

    if (atomic_flag_test_and_set(&is_changing)) {
        http_reply_status(req, ST_BUSY, NULL);
        return;
    }

    struct exchange *exchange = exchange_new(worker, req);
    buf_add(&exchange->given, text->data, text->len);
    exchange->term = index_reading_term(worker->master->index);
    begin(exchange, read_stored, compare);
}

void machines_change(struct worker *worker, struct http_request *req)
{
    /* The roster decides where the machines send their requests, so no access key may change it. */
    if (secret_has_signed(http_request_head(req)))
        input_body(worker, req, ROSTER_TEXT_MAX, body_read, 0, "send the new roster as the body");
    else
        http_reply_status(req, ST_DENIED, "only the cluster secret may change the roster");
}
