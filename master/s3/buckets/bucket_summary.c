/*
 * Serves GET /admin/buckets/?summary, which describes many buckets in one JSON document.
 *
 * It lists a page of buckets, adds the census's totals to them, and reports what the sender could
 * also learn through S3. It reads no objects. larder-protocol(7) describes the response.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json_writer.h"
#include "common/http/server/allow_list.h"
#include "common/http/server/http_text.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/policy.h"
#include "master/buckets/quota.h"
#include "master/context.h"
#include "master/repair/census/folder_totals.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/list_buckets.h"
#include "master/s3/dispatch.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/broadcast.h"
#include "master/shards/totals.h"

enum { PAGE = 1000, PREFIX_SIZE = KEY_BUCKET_MAX + 3 };

struct row {
    struct listed_bucket bucket;
    char prefix[PREFIX_SIZE]; /* "/NAME/" */
    bool is_in_totals;
    uint64_t figures[TOTAL_FIGURES];
};

struct summary {
    struct s3 *s3;
    struct row *rows;
    size_t count;
    bool truncated;
    const char *last_prefix;           /* The greatest of the rows. "/a-b/" sorts before "/a/". */
    char start[TOTALS_PREFIX_MAX + 1]; /* The `start` of the next page of totals. */
    struct totals_page page;
    /* These members describe all pages of totals so far. */
    bool complete, listed, current;
    uint64_t age_ms;
};

static void summary_clear(void *state)
{
    struct summary *summary = state;
    free(summary->rows);
    free(summary->page.rows);
}

/* --- Writing the response --- */

static bool allows(const struct summary *summary, enum action action, const struct row *row)
{
    return s3_allows(summary->s3, action, row->prefix, strlen(row->prefix));
}

/*
 * Returns true if the bucket's figures are known well enough to report. A bucket that was empty or
 * absent in outdated totals may have been filled since, and must not look empty.
 */
static bool is_counted(const struct summary *summary, const struct row *row)
{
    bool had_data = false;
    for (size_t i = 0; i < TOTAL_FIGURES; i++)
        had_data = had_data || row->figures[i];
    return summary->complete &&
           (had_data || (summary->current && (row->is_in_totals || summary->listed)));
}

static void write_figures(const struct summary *summary, const struct row *row, struct buf *out)
{
    const uint64_t *figures = row->figures;
    uint64_t unsized = 0;

    if (allows(summary, ACTION_ListBucket, row)) {
        json_put_uint(out, "objects", figures[TOTAL_OBJECTS]);
        json_put_uint(out, "bytes", figures[TOTAL_BYTES]);
        unsized += figures[TOTAL_UNSIZED];
    }

    if (allows(summary, ACTION_ListBucketVersions, row)) {
        json_put_uint(out, "version_bytes", figures[TOTAL_VERSION_BYTES]);
        unsized += figures[TOTAL_UNSIZED_VERSIONS];
    }

    if (allows(summary, ACTION_ListBucketMultipartUploads, row)) {
        json_put_uint(out, "upload_bytes", figures[TOTAL_PART_BYTES]);
        unsized += figures[TOTAL_UNSIZED_PARTS];
    }

    if (unsized)
        json_put_uint(out, "unsized", unsized);
}

/* Adds the reason if the account "anonymous" opens the bucket. Returns whether it may write. */
static bool write_anonymous(struct credentials *credentials, const char *prefix, struct buf *out)
{
    struct account *anonymous;
    size_t len = strlen(prefix);
    if (!credentials_find(credentials, NULL, &anonymous))
        return false;

    bool sees = account_may_see(anonymous, prefix, len);
    bool covers = account_may(anonymous, RIGHT_DOWNLOAD, prefix, len) ||
                  account_may(anonymous, RIGHT_WRITE, prefix, len);
    bool writes = sees && account_permissions(anonymous) & RIGHT_WRITE;
    if (sees)
        json_put_text(out, NULL, covers ? "anonymous" : "anonymous-prefix");
    account_release(anonymous);
    return writes;
}

/*
 * Lists the reasons why the bucket is public, and says whether everyone may write to it. This
 * follows access_decide(), but a Deny does not count, because it may cover only some keys.
 */
static void write_public(struct credentials *credentials, const struct bucket_settings *settings,
                         const char *prefix, struct buf *out)
{
    const struct policy *policy = settings->parsed[SETTING_POLICY];
    bool restricted = public_access_has(settings, RESTRICT_PUBLIC_BUCKETS);
    bool writes = !credentials;
    json_open_array(out, "public");

    if (!restricted || !policy_is_public(policy)) {
        if (policy_is_public(policy))
            json_put_text(out, NULL, "policy");
        if (policy_admits_networks(policy))
            json_put_text(out, NULL, "policy-addresses");
        writes |= policy_lets_everyone_write(policy);
    }

    if (!public_access_has(settings, IGNORE_PUBLIC_ACLS) && acl_is_public(bucket_acl(settings))) {
        json_put_text(out, NULL, "acl");
        writes |= (acl_granted(bucket_acl(settings), "", true) & (ACL_WRITE | ACL_WRITE_ACP)) != 0;
    }

    if (!credentials)
        json_put_text(out, NULL, "open");
    else if (!restricted)
        writes |= write_anonymous(credentials, prefix, out);

    json_close_array(out);
    json_put_bool(out, "public_writes", writes);
    json_put_bool(out, "ignores_object_acls",
                  bucket_acl_use(settings) == ACLS_OFF ||
                      public_access_has(settings, IGNORE_PUBLIC_ACLS));
}

static void write_settings(const struct summary *summary, const struct row *row, struct buf *out)
{
    static const char *const states[] = {[VERSIONING_NEVER] = "off",
                                         [VERSIONING_ENABLED] = "on",
                                         [VERSIONING_SUSPENDED] = "suspended"};
    const struct master *master = summary->s3->worker->master;
    const struct bucket_settings *settings =
        bucket_settings_of(master, row->prefix, strlen(row->prefix));
    if (settings->unknown)
        return;

    if (allows(summary, ACTION_GetBucketVersioning, row))
        json_put_text(out, "versioning", states[settings->versioning]);
    if (allows(summary, ACTION_GetBucketQuota, row))
        json_put_uint(out, "quota", quota_bytes(settings));
    if (allows(summary, ACTION_GetBucketPolicyStatus, row))
        write_public(master->credentials, settings, row->prefix, out);
}

static void respond(const struct summary *summary)
{
    SCOPED_BUF out = {};
    json_begin(&out);
    json_put_bool(&out, "whole", summary->complete);
    json_put_bool(&out, "current", summary->complete && summary->current);
    json_put_uint(&out, "age_seconds", summary->age_ms / 1000);
    json_put_bool(&out, "truncated", summary->truncated);

    json_open_array(&out, "buckets");
    for (const struct row *row = summary->rows; row < summary->rows + summary->count; row++) {
        json_break(&out);
        json_open_object(&out, NULL);
        json_put_text(&out, "name", row->bucket.name);
        if (is_counted(summary, row))
            write_figures(summary, row, &out);
        write_settings(summary, row, &out);
        json_close_object(&out);
    }
    json_close_array(&out);
    json_close_object(&out);
    json_break(&out);

    http_text_reply(summary->s3->req, 200, HTTP_TEXT_JSON, &out);
    s3_free(summary->s3);
}

/* --- Reading the totals --- */

static int compare_prefixes(const void *prefix, const void *row)
{
    return strcmp(prefix, ((const struct totals_row *)row)->prefix);
}

/* Copies the figures from a page of totals. Returns whether a later page may have more. */
static bool add_totals(struct summary *summary)
{
    const struct totals_page *page = &summary->page;
    for (struct row *row = summary->rows; row < summary->rows + summary->count; row++) {
        const struct totals_row *found =
            bsearch(row->prefix, page->rows, page->count, sizeof *found, compare_prefixes);
        if (found)
            memcpy(row->figures, found->figures, sizeof row->figures);
        row->is_in_totals |= found != NULL;
    }

    summary->complete &= page->complete;
    summary->listed &= page->listed;
    summary->current &= page->current;
    summary->age_ms = page->age_ms > summary->age_ms ? page->age_ms : summary->age_ms;
    memcpy(summary->start, page->next, sizeof summary->start);
    return summary->complete && *page->next && strcmp(page->next, summary->last_prefix) <= 0;
}

static void read_totals(struct summary *summary);

/* `all` is NULL to read the totals of this master. */
static void totals_arrived(struct summary *summary, const struct shard_responses *all)
{
    totals_page_read(summary->s3->worker->master, all, &summary->page);
    if (add_totals(summary))
        read_totals(summary);
    else
        respond(summary);
}

static void shards_responded(void *arg, const struct shard_responses *all)
{
    struct summary *summary = arg;
    totals_arrived(summary, all->map->self ? all : NULL);
}

/* The census has at most 66 pages, which bounds the recursion. */
static void read_totals(struct summary *summary)
{
    struct worker *worker = summary->s3->worker;
    summary->page = (struct totals_page){.prefix = "/",
                                         .start = summary->start,
                                         .shown = TOTAL_FIGURES,
                                         .limit = PAGE,
                                         .rows = summary->page.rows};
    if (shards_active(worker->master->shards))
        totals_page_ask_shards(worker, &summary->page, shards_responded, summary);
    else
        totals_arrived(summary, NULL);
}

/* --- Listing the buckets --- */

static void buckets_found(struct s3 *s3, const struct listed_bucket *buckets, size_t count,
                          bool truncated)
{
    struct summary first = {.s3 = s3,
                            .rows = xcalloc(count + 1, sizeof *first.rows),
                            .count = count,
                            .truncated = truncated,
                            .last_prefix = "",
                            .page.rows = xmalloc(PAGE * sizeof *first.page.rows),
                            .complete = true,
                            .listed = true,
                            .current = true};

    for (size_t i = 0; i < count; i++) {
        struct row *row = &first.rows[i];
        row->bucket = buckets[i];
        (void)snprintf(row->prefix, sizeof row->prefix, "/%s/", buckets[i].name);
        if (strcmp(row->prefix, first.last_prefix) > 0)
            first.last_prefix = row->prefix;
    }
    (void)snprintf(first.start, sizeof first.start, "/%s", count ? buckets[0].name : "");

    /* This frees `buckets`, which belong to the previous state. */
    struct summary *summary = s3_state(s3, sizeof *summary, summary_clear);
    *summary = first;
    read_totals(summary);
}

/*
 * Refuses all other parameters, and lists the buckets. A policy's conditions would take a parameter
 * such as "prefix" for that of a listing, and might then reveal the totals of the whole bucket.
 */
static void start(struct s3 *s3)
{
    struct parameter parameter;
    for (size_t at = 0; query_next(s3->head->query, s3->head->query_len, &at, &parameter);) {
        if (!allow_parameter(s3->operation->parameters, &parameter)) {
            s3_refuse(s3, S3_InvalidArgument, "A summary accepts only 'name' and 'after'");
            return;
        }
    }

    /*
     * With ?name, only one bucket is wanted. It is the first of those whose names start with that
     * name.
     */
    s3_find_buckets_eager(s3, "name", "after", s3_has_parameter(s3, "name") ? 1 : PAGE,
                          buckets_found);
}

const struct s3_operation s3_bucket_summary = {.target = ON_STORE,
                                               .method = HTTP_GET,
                                               .needs = NO_BUCKET,
                                               .action = S3_NO_ACTION,
                                               .start = start,
                                               .parameters = "summary name after ",
                                               .headers = ""};
