/* Reports what an access key can do, or what an edit would gain. The event loop only collects the
 * accounts and the buckets' settings, and a thread of the pool examines them. */
#include "master/admin/access_route.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/pool.h"
#include "common/base/table.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_request.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/accounts/gains.h"
#include "master/buckets/condition.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/clock.h"

enum { REPORT_MS = 20 * 1000 };

struct inquiry {
    struct pool_job job;
    struct http_request *req;
    report_sender *send;
    struct access_question question;
    struct wire_memory memory;
    struct reach reach;
    struct account *account, *anonymous;
    struct account_table table; /* Only an edit needs it. */
    enum status st;
    struct buf out; /* The report, or the reason for a failure. */
};

/* --- On a thread of the pool --- */

/* Fills in all of the report except the buckets. */
static void describe_account(const struct inquiry *inquiry, struct access_report *report)
{
    const struct account *account = inquiry->account;
    const struct account *user = account_parent(account) ? account_parent(account) : account;
    char time[ISO_TIME_TEXT];
    report->access_key = account_name(account);
    report->state = reach_state(&inquiry->reach, account);
    report->parent = account_detail(account, DETAIL_PARENT);
    report->policies = account_detail(user, DETAIL_POLICIES);
    report->groups = account_detail(user, DETAIL_GROUPS);
    report->disabled_group = reach_disabled_group(account);
    report->has_own_policy = account_detail(account, DETAIL_DOCUMENT) != NULL;
    for (enum power power = 0; power < POWER_COUNT; power++)
        report->powers[power] = reach_has_power(&inquiry->reach, account, power);
    if (account_expires_ms(account))
        report->expires =
            wire_copy(&report->memory, account_text_time(account_expires_ms(account), time));

    SCOPED_BUF permissions = {}, prefixes = {};
    if (!account_detail(user, DETAIL_POLICIES)) {
        credentials_add_permissions(&permissions, account_permissions(account));
        credentials_add_prefixes(&prefixes, account);
    }
    report->permissions = wire_copy(&report->memory, buf_text(&permissions));
    report->prefixes = wire_copy(&report->memory, prefixes.len ? prefixes.data + strlen(" ") : "");
}

static enum status add_row(const struct inquiry *inquiry, struct access_report *report,
                           const char *bucket)
{
    struct bucket_uses *uses = &report->buckets[report->count++];
    SCOPED_BUF label = {};
    reach_add_label(&label, bucket);
    uses->bucket = wire_copy(&report->memory, buf_text(&label));

    struct reach_result result;
    enum status st = reach_measure(&inquiry->reach, bucket, NULL, inquiry->account, &result);
    memcpy(uses->extents, result.extents, sizeof uses->extents);
    return st;
}

/* Adds a row for the buckets that a pattern names, because they may be created later. */
static enum status add_row_if_missing(const struct inquiry *inquiry, struct access_report *report,
                                      const char *pattern)
{
    SCOPED_BUF bucket = {}, label = {};
    reach_add_sample(&bucket, pattern, strcspn(pattern, "/"));
    reach_add_label(&label, buf_text(&bucket));

    bool is_missing = label.len && strcmp(label.data, ANY_BUCKET) != 0;
    for (size_t i = 0; is_missing && i < report->count; i++)
        is_missing = strcmp(report->buckets[i].bucket, label.data) != 0;
    return is_missing ? add_row(inquiry, report, bucket.data) : ST_OK;
}

static enum status describe_buckets(const struct inquiry *inquiry, struct access_report *report)
{
    const struct access_question *question = &inquiry->question;
    SCOPED_BUF patterns = {};
    reach_add_patterns(&patterns, inquiry->account, NULL);

    size_t rows = question->bucket_count + 1;
    for (const char *at = NULL; (at = strings_next(&patterns, at));)
        rows++;
    report->buckets = wire_allocate(&report->memory, rows, sizeof *report->buckets);

    enum status st = ST_OK;
    for (size_t i = 0; !st && i < question->bucket_count; i++) {
        char name[KEY_BUCKET_MAX + 1] = "";
        long len =
            key_decode(name, KEY_BUCKET_MAX, question->buckets[i], strlen(question->buckets[i]));
        if (len <= 0 || strcspn(name, "/") != (size_t)len)
            return ST_BAD_REQUEST;
        st = add_row(inquiry, report, name);
    }
    for (const char *at = NULL; !st && (at = strings_next(&patterns, at));)
        st = add_row_if_missing(inquiry, report, at);
    return st ? st : add_row(inquiry, report, SAMPLE_TEXT);
}

static void examine(void *arg)
{
    struct inquiry *inquiry = arg;
    struct access_report report = {};
    if (inquiry->account) {
        describe_account(inquiry, &report);
        inquiry->st = describe_buckets(inquiry, &report);
    } else {
        inquiry->st = gains_find(inquiry->reach, &inquiry->table, &inquiry->question, &report);
    }

    if (!inquiry->st) {
        struct wire wire = wire_writer(&inquiry->out);
        wire_access_report(&wire, &report);
        wire_end_line(&wire);
    }
    wire_memory_free(&report.memory);
}

/* --- On the event loop --- */

static void finish(void *arg)
{
    struct inquiry *inquiry = arg;
    if (!inquiry->st)
        inquiry->send(inquiry->req, &inquiry->out);
    else if (inquiry->st == ST_TIMEOUT || inquiry->st == ST_TOO_LARGE)
        http_reply_status(inquiry->req, ST_CONDITION,
                          "the policies are too large to examine in time");
    else if (inquiry->st == ST_LAGGING && !inquiry->out.len)
        http_reply_status(inquiry->req, ST_LAGGING, SETTINGS_UNKNOWN);
    else
        http_reply_status(inquiry->req, inquiry->st, inquiry->out.data);

    for (size_t i = 0; i < inquiry->reach.count; i++)
        bucket_settings_release(inquiry->reach.settings[i]);
    free((void *)inquiry->reach.settings);
    account_release(inquiry->account);
    account_release(inquiry->anonymous);
    account_table_free(&inquiry->table);
    wire_memory_free(&inquiry->memory);
    buf_free(&inquiry->out);
    free(inquiry);
}

static enum status refuse(struct inquiry *inquiry, enum status st, const char *why)
{
    buf_adds(&inquiry->out, why);
    return st;
}

/* Finds the access key, or for an edit, copies all accounts. */
static enum status collect_accounts(struct inquiry *inquiry, struct master *master)
{
    const char *name = inquiry->question.access_key;
    accounts_refresh(master);
    if (!master->credentials)
        return refuse(inquiry, ST_CONDITION,
                      "the store has no access keys, so everyone can do everything");
    if (credentials_find(master->credentials, NULL, &inquiry->anonymous))
        inquiry->reach.anonymous = inquiry->anonymous;

    if (!*name) {
        const char *why = accounts_read_all(master, &inquiry->table);
        return why ? refuse(inquiry, ST_LAGGING, why) : ST_OK;
    }

    bool is_anonymous = strcasecmp(name, ANONYMOUS) == 0;
    if (credentials_find(master->credentials, is_anonymous ? NULL : name, &inquiry->account))
        return ST_OK;
    const char *why = credentials_why_incomplete(master->credentials);
    if (why)
        return refuse(inquiry, ST_LAGGING, why);
    if (is_anonymous) {
        inquiry->account = account_nobody();
        return ST_OK;
    }

    buf_addf(&inquiry->out, "the store has no access key '%.200s'; see 'larder key list'", name);
    return ST_CONDITION;
}

static enum status hold_settings(struct reach *reach)
{
    size_t capacity = 0;
    for (const struct bucket_settings *at = bucket_settings_next(reach->master, ""); at;
         at = bucket_settings_next(reach->master, at->bucket)) {
        void *grown = grow_list((void *)reach->settings, reach->count, &capacity, sizeof(void *));
        reach->settings = (const struct bucket_settings **)grown;
        reach->settings[reach->count++] = bucket_settings_hold(at);
    }
    return bucket_settings_incomplete(reach->master) ? ST_LAGGING : ST_OK;
}

static enum status prepare(struct inquiry *inquiry, struct master *master, const struct buf *body)
{
    static const struct bucket_settings none;
    struct access_question *question = &inquiry->question;

    /* The parsed question and the report, which has a row per named bucket, dwarf the body. */
    enum { MEMORY_PER_BYTE = 100 };
    if (!http_memory_reserve(inquiry->req, body->len * MEMORY_PER_BYTE))
        return ST_BUSY;

    inquiry->memory.json = json_parse(buf_text(body), body->len, NULL);
    struct wire wire = wire_reader(inquiry->memory.json, &inquiry->memory);
    wire_access_question(&wire, question);
    if (!!*question->access_key + !!*question->edit + !!*question->group_edit != 1)
        return refuse(inquiry, ST_BAD_REQUEST, "name either an access key or an edit");

    inquiry->reach = (struct reach){.master = master,
                                    .fallback = &none,
                                    .now_ms = clock_latest_ms(master),
                                    .deadline_ms = loop_now_ms() + REPORT_MS};
    enum status st = collect_accounts(inquiry, master);
    return st ? st : hold_settings(&inquiry->reach);
}

void access_route_start(struct worker *worker, struct http_request *req, const struct buf *body,
                        report_sender *send)
{
    struct inquiry *inquiry = xcalloc(1, sizeof *inquiry);
    inquiry->req = req;
    inquiry->send = send;
    inquiry->job =
        (struct pool_job){.run = examine, .done = finish, .arg = inquiry, .loop = worker->loop};

    enum status st = prepare(inquiry, worker->master, body);
    if (!st && pool_submit(worker->master->pool, &inquiry->job))
        return;
    inquiry->st = st ? st : ST_BUSY;
    finish(inquiry);
}
