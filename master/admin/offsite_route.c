/*
 * Keeps the list of offsite copies in the index entry INDEX_OFFSITE. Followers of every release get
 * that entry through the log. Unlike a change of a bucket's settings, a report writes no object, so
 * it wakes no disk. It starts no background scan either (index_version.h).
 *
 * Every shard has a list of its own, so that any shard can leave or be rebuilt. A request goes to
 * all shards, and the readers merge the lists.
 */
#include "master/admin/offsite_route.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/pool.h"
#include "common/format/network/url.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "master/accounts/exports.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/broadcast.h"

enum { BROADCAST_MS = 4000 };

/* REGISTER announces a copy and its schedule. REPORT also says, with ?age, when it last
 * succeeded. */
enum operation { LIST, REGISTER, REPORT, FORGET };

struct offsite_request {
    struct worker *worker;
    struct http_request *req;
    enum operation operation;
    struct offsite_copy given; /* The copy that the query describes. */
    bool is_changing;          /* This request has set `change_in_progress`. */
    uint64_t term; /* The term in which the list was read. The commit fails in any other term. */
    struct pool_job job;
    enum status st; /* The result of the job. */
    struct offsite_copies copies;
    struct index_change change;
};

/* Only one change at a time may be between its read and its commit. */
static atomic_flag change_in_progress = ATOMIC_FLAG_INIT;

static uint64_t now_seconds(void)
{
    return loop_wall_ms() / 1000;
}

enum status offsite_route_read(struct master *master, struct offsite_copies *copies)
{
    SCOPED_BUF text = {};
    copies->count = 0;

    enum status st = index_get_offsite(master->index, &text);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    if (!offsite_copies_read(copies, json))
        return ST_CORRUPT;

    offsite_copies_assess(copies, now_seconds());
    return ST_OK;
}

void offsite_route_add_metrics(const struct offsite_copies *copies, struct buf *out)
{
    if (!copies->count)
        return;

    buf_adds(out, "# HELP larder_offsite_age_seconds Time since an offsite copy last succeeded, or "
                  "was set up.\n# TYPE larder_offsite_age_seconds gauge\n");
    for (size_t i = 0; i < copies->count; i++)
        buf_addf(out, "larder_offsite_age_seconds{copy=\"%s\"} %" PRIu64 "\n", copies->list[i].name,
                 copies->list[i].age_seconds);

    buf_adds(out, "# HELP larder_offsite_overdue 1 if an offsite copy has missed its schedule.\n"
                  "# TYPE larder_offsite_overdue gauge\n");
    for (size_t i = 0; i < copies->count; i++)
        buf_addf(out, "larder_offsite_overdue{copy=\"%s\"} %d\n", copies->list[i].name,
                 copies->list[i].overdue);

    buf_adds(out, "# HELP larder_offsite_failing 1 if an offsite copy's last attempt has failed.\n"
                  "# TYPE larder_offsite_failing gauge\n");
    for (size_t i = 0; i < copies->count; i++)
        buf_addf(out, "larder_offsite_failing{copy=\"%s\"} %d\n", copies->list[i].name,
                 copies->list[i].failing);
}

/* Responds with the list or with an error, and frees the request. */
static void finish(struct offsite_request *request, enum status st, const char *why)
{
    if (request->is_changing)
        atomic_flag_clear(&change_in_progress);

    if (st) {
        http_reply_status(request->req, st, why);
    } else {
        SCOPED_BUF text = {};
        offsite_copies_write(&request->copies, &text);
        http_text_reply(request->req, 200, HTTP_TEXT_JSON, &text);
    }

    index_change_free(&request->change);
    free(request);
}

/* --- This master's index --- */

static void committed(void *request, enum status st)
{
    finish(request, st, NULL);
}

static void commit_list(struct offsite_request *request)
{
    SCOPED_BUF text = {};
    offsite_copies_assess(&request->copies, now_seconds());
    offsite_copies_write(&request->copies, &text);

    index_change_begin(&request->change, request->worker->loop, committed, request);
    index_change_offsite(&request->change, text.data);
    request->change.term = request->term;
    index_commit(request->worker->master->index, &request->change);
}

static void read_list(void *arg)
{
    struct offsite_request *request = arg;
    request->st = offsite_route_read(request->worker->master, &request->copies);
}

static void list_read(void *arg)
{
    struct offsite_request *request = arg;

    if (request->st || request->operation == LIST) {
        finish(request, request->st, NULL);
    } else if (request->operation == FORGET) {
        offsite_copies_remove(&request->copies, request->given.name);
        commit_list(request);
    } else if (offsite_copies_put(&request->copies, &request->given)) {
        commit_list(request);
    } else {
        finish(request, ST_CONDITION,
               "the store already knows 16 offsite copies, which is the limit. Remove one with "
               "'larder offsite remove NAME'");
    }
}

static void use_index(struct offsite_request *request)
{
    struct worker *worker = request->worker;

    if (request->operation != LIST) {
        if (!trust_may_maintain(worker->master)) {
            finish(request, ST_BUSY, "the index has not been verified yet; see 'larder status'");
            return;
        }
        request->is_changing = !atomic_flag_test_and_set(&change_in_progress);
        if (!request->is_changing) {
            finish(request, ST_BUSY, NULL);
            return;
        }
    }

    request->term = index_reading_term(worker->master->index);
    request->job = (struct pool_job){
        .run = read_list, .done = list_read, .arg = request, .loop = worker->loop};
    if (!pool_submit(worker->master->pool, &request->job))
        finish(request, ST_BUSY, NULL);
}

/* --- All shards --- */

/* One shard is enough to remember a copy, but all shards must forget it. */
static void shards_responded(void *arg, const struct shard_responses *responses)
{
    struct offsite_request *request = arg;

    size_t succeeded = 0;
    for (size_t i = 0; i < responses->map->count; i++) {
        struct offsite_copies copies;
        if (offsite_copies_read(&copies, responses->list[i].json)) {
            offsite_copies_merge(&request->copies, &copies);
            succeeded++;
        }
    }

    size_t needed = request->operation == FORGET ? responses->map->count : 1;
    finish(request, succeeded >= needed ? ST_OK : ST_SHARD_UNAVAILABLE, responses->why);
}

static void ask_shards(struct offsite_request *request)
{
    enum operation operation = request->operation;
    SCOPED_BUF path = {};

    buf_adds(&path, ROUTE_OFFSITE "?own");
    if (operation != LIST)
        url_put_text(&path, "name", request->given.name);
    if (operation == REGISTER || operation == REPORT)
        url_put_text(&path, "schedule", offsite_schedule_names[request->given.schedule]);
    if (operation == REPORT)
        url_put_uint(&path, "age", request->given.age_seconds);
    if (request->given.failing)
        url_put_flag(&path, "failing");
    if (operation == FORGET)
        url_put_flag(&path, "forget");

    shards_broadcast(request->worker, operation == LIST ? "GET" : "PUT", path.data, BROADCAST_MS,
                     shards_responded, request);
}

/* --- The request --- */

static bool parse_schedule(const struct http_request *req, enum offsite_schedule *schedule)
{
    SCOPED_BUF word = {};
    if (input_text(req, "schedule", &word))
        return false;

    for (unsigned i = 0; offsite_schedule_names[i]; i++) {
        if (strcmp(buf_text(&word), offsite_schedule_names[i]) == 0) {
            *schedule = i;
            return true;
        }
    }
    return false;
}

/* Returns NULL, or what is wrong with the query. */
static const char *parse_change(struct offsite_request *request)
{
    const struct http_request *req = request->req;
    struct offsite_copy *given = &request->given;
    SCOPED_BUF name = {};

    if (input_text(req, "name", &name) || strlen(buf_text(&name)) != name.len ||
        !offsite_name_is_valid(buf_text(&name)))
        return OFFSITE_NAME_RULE;
    (void)snprintf(given->name, sizeof given->name, "%s", buf_text(&name));

    if (http_request_has(req, "forget")) {
        request->operation = FORGET;
        return NULL;
    }

    if (!parse_schedule(req, &given->schedule))
        return "'schedule' must be nightly or continuous";
    given->failing = http_request_has(req, "failing");
    given->registered = now_seconds();
    if (!http_request_has(req, "age")) {
        request->operation = REGISTER;
        return NULL;
    }

    /* An empty parameter leaves this value in place, which is then refused as too large. */
    given->age_seconds = UINT64_MAX;
    if (!input_number(req, "age", &given->age_seconds) || given->age_seconds >= given->registered)
        return "'age' must be the number of seconds since the copy was complete";
    given->last_success = given->registered - given->age_seconds;
    given->lacks_keys = accounts_lack_backup_password(request->worker->master);
    request->operation = REPORT;
    return NULL;
}

void offsite_route_start(struct worker *worker, struct http_request *req)
{
    struct offsite_request *request = xmalloc(sizeof *request);
    *request = (struct offsite_request){.worker = worker, .req = req, .operation = LIST};

    enum http_method method = http_request_method(req);
    const char *fault = method == HTTP_GET || method == HTTP_HEAD ? NULL : parse_change(request);
    if (fault)
        finish(request, ST_BAD_REQUEST, fault);
    else if (shards_should_broadcast(worker, req))
        ask_shards(request);
    else
        use_index(request);
}
