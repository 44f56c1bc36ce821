/*
 * Chooses the buckets that get metrics, and prints them. The figures come from the census, and from
 * the ledger, which tracks the usage of the buckets that have quotas.
 */
#include "master/admin/status/bucket_metrics.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "master/buckets/quota.h"
#include "master/context.h"
#include "master/index/ledger.h"
#include "master/shards/totals.h"

enum { BUCKETS_MAX = 1000, PAGE_ROWS = 256 };
enum figure { BYTES, OBJECTS, QUOTA, REFUSALS, FIGURES };

static const struct {
    const char *name, *type, *help;
} metrics[FIGURES] = {
    {"larder_bucket_bytes", "gauge",
     "Bytes in one replica of the bucket's objects, old versions and open uploads."},
    {"larder_bucket_objects", "gauge", "Current objects in the bucket."},
    {"larder_bucket_quota_bytes", "gauge", "The bucket's quota, for all shards together."},
    {"larder_bucket_quota_refusals_total", "counter", "Writes that the bucket's quota refused."},
};

struct row {
    char bucket[KEY_BUCKET_MAX + 1];
    uint64_t figures[FIGURES];
    bool known[FIGURES];
};

/*
 * The buckets that have been chosen so far. `rows` is cut back to the best BUCKETS_MAX whenever it
 * is full, so the memory stays bounded however many buckets there are.
 */
struct choice {
    size_t count;
    struct row rows[2 * BUCKETS_MAX];
    struct totals_row page[PAGE_ROWS]; /* A buffer for reading the census's totals. */
};

/* --- Choosing --- */

/* Orders the buckets with quotas first, and then the largest first. */
static int by_rank(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    if (a->known[QUOTA] != b->known[QUOTA])
        return a->known[QUOTA] ? -1 : 1;
    if (a->figures[BYTES] != b->figures[BYTES])
        return a->figures[BYTES] > b->figures[BYTES] ? -1 : 1;
    return strcmp(a->bucket, b->bucket);
}

static void keep_first(struct choice *choice)
{
    qsort(choice->rows, choice->count, sizeof *choice->rows, by_rank);
    if (choice->count > BUCKETS_MAX)
        choice->count = BUCKETS_MAX;
}

static struct row *add_row(struct choice *choice, const char *bucket)
{
    if (choice->count == countof(choice->rows))
        keep_first(choice);
    struct row *row = &choice->rows[choice->count++];
    *row = (struct row){};
    (void)snprintf(row->bucket, sizeof row->bucket, "%s", bucket);
    return row;
}

static void set(struct row *row, enum figure figure, uint64_t value)
{
    row->figures[figure] = value;
    row->known[figure] = true;
}

static void set_totals(struct row *row, const uint64_t *totals)
{
    set(row, BYTES, totals[TOTAL_BYTES] + totals[TOTAL_VERSION_BYTES] + totals[TOTAL_PART_BYTES]);
    set(row, OBJECTS, totals[TOTAL_OBJECTS]);
}

/* Adds a bucket that has a quota. Its size comes from the ledger if possible, because the ledger
 * has the bytes that the quota is compared with, and is more recent than the census. */
static void add_with_quota(struct choice *choice, struct master *master,
                           const struct bucket_settings *settings)
{
    char prefix[KEY_BUCKET_MAX + 3];
    struct totals_page page = {.prefix = prefix, .start = "", .shown = TOTAL_FIGURES};
    struct usage usage = {};
    struct row *row = add_row(choice, settings->bucket);

    (void)snprintf(prefix, sizeof prefix, "/%s/", settings->bucket);
    totals_page_read(master, NULL, &page);
    if (page.complete)
        set_totals(row, page.total);
    if (ledger_get(master->ledger, settings->bucket, &usage) && usage.state == USAGE_KNOWN)
        set(row, BYTES, usage_size(usage.here.all));

    set(row, QUOTA, quota_bytes(settings));
    set(row, REFUSALS, usage.refusals);
}

static void add_without_quota(struct choice *choice, struct master *master)
{
    char start[TOTALS_PREFIX_MAX + 1] = "", bucket[KEY_BUCKET_MAX + 1];
    do {
        struct totals_page page = {.prefix = "/",
                                   .start = start,
                                   .shown = TOTAL_FIGURES,
                                   .limit = PAGE_ROWS,
                                   .rows = choice->page};
        totals_page_read(master, NULL, &page);

        for (const struct totals_row *at = page.rows; at < page.rows + page.count; at++)
            if (ledger_bucket_of(at->prefix, strlen(at->prefix), bucket) &&
                !quota_bytes(bucket_settings_named(master, bucket, strlen(bucket))))
                set_totals(add_row(choice, bucket), at->figures);
        memcpy(start, page.next, sizeof start);
    } while (*start);
}

/* --- Printing --- */

/* Prints one figure of all chosen buckets. Their names are percent-encoded, because the native API
 * allows any bytes in them. */
static void print_metric(const struct choice *choice, enum figure figure, unsigned shard,
                         struct buf *out)
{
    const char *name = metrics[figure].name;
    bool described = false;
    for (const struct row *row = choice->rows; row < choice->rows + choice->count; row++) {
        if (!row->known[figure])
            continue;

        if (!described)
            buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n", name, metrics[figure].help, name,
                     metrics[figure].type);
        described = true;

        buf_addf(out, "%s{bucket=\"", name);
        key_encode(out, row->bucket, strlen(row->bucket));
        /* The quota applies to all shards together, so it gets no shard label. */
        if (shard && figure != QUOTA)
            buf_addf(out, "\",shard=\"%u", shard);
        buf_addf(out, "\"} %" PRIu64 "\n", row->figures[figure]);
    }
}

void bucket_metrics(struct master *master, struct buf *out)
{
    struct choice *choice = xmalloc(sizeof *choice);
    choice->count = 0;

    /* If the settings are incomplete, a bucket with a quota would appear a second time. */
    for (const struct bucket_settings *settings = bucket_settings_next(master, "");
         settings && !bucket_settings_incomplete(master);
         settings = bucket_settings_next(master, settings->bucket))
        if (quota_bytes(settings))
            add_with_quota(choice, master, settings);
    add_without_quota(choice, master);
    keep_first(choice);

    unsigned shard = shards_active(master->shards) ? shards_self(master->shards) : 0;
    for (enum figure figure = 0; figure < FIGURES; figure++)
        print_metric(choice, figure, shard, out);
    free(choice);
}
