/*
 * Counts requests per access key and per bucket, and keeps the latest refusals. The tables are
 * static, and take physical memory only for the rows that are in use.
 */
#include "master/access_log/traffic.h"

#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/control_characters.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "master/access_log/access_log.h"

enum { MINUTE_MS = 60000, RING = 64, SLOTS = 2048, NAME_BYTES = 128, TEXT_MAX = 512 };
static_assert(RING > (int)TRAFFIC_MINUTES && SLOTS > (int)TRAFFIC_NAMES, "both need spare places");

/*
 * The figures of one access key or bucket. The ring has its recent minutes, each at the index
 * `number % RING`. Minutes are numbered from 1970 on.
 */
struct row {
    size_t len;
    char name[NAME_BYTES];
    uint64_t last_minute, total[TRAFFIC_FIGURES];
    struct minute {
        uint64_t number, figures[TRAFFIC_FIGURES];
    } ring[RING];
};

struct table {
    size_t count;          /* The rows that have a name. Their indexes are 1 to `count`. */
    size_t latest;         /* The row that was found last. Trying it first often saves the hash. */
    uint64_t swept_minute; /* The last minute in which drop_unused_rows() ran. */
    uint16_t slots[SLOTS]; /* A hash table of indexes into `rows`, in which 0 marks a free slot. */
    struct row rows[1 + TRAFFIC_NAMES]; /* The first row is TRAFFIC_OTHERS. */
};

struct kept_refusal {
    struct traffic_refusal refusal;
    struct wire_memory memory; /* It owns the refusal's texts. */
};

static uint64_t seed, process; /* For `process`, see struct traffic_report. */
static pthread_mutex_t tables_lock = PTHREAD_MUTEX_INITIALIZER;
static struct table tables[TRAFFIC_GROUPS];
static pthread_mutex_t refusals_lock = PTHREAD_MUTEX_INITIALIZER;
static struct kept_refusal refusals[TRAFFIC_REFUSALS]; /* The newest comes first. */

void traffic_start(void)
{
    seed = hash_seed();
    process = hash_seed() >> 12 | 1; /* It must be exact as a JSON number. */
}

/* --- Counting --- */

/* Returns the slot of a name, or the free slot where it belongs. */
static inline uint16_t *find_slot(struct table *table, const char *name, size_t len)
{
    for (uint64_t at = hash_bytes(seed, name, len);; at++) {
        uint16_t *slot = &table->slots[at % SLOTS];
        const struct row *row = &table->rows[*slot];
        if (!*slot || (row->len == len && !memcmp(row->name, name, len)))
            return slot;
    }
}

/* Removes the rows that have had no request for RING minutes. */
static void drop_unused_rows(struct table *table, uint64_t minute)
{
    table->swept_minute = minute;
    table->latest = 0;

    /* The last row takes the place of each dropped row. */
    for (size_t i = table->count; i > 0; i--)
        if (minute + 1 - table->rows[i].last_minute > RING)
            memmove(&table->rows[i], &table->rows[table->count--], sizeof(struct row));

    /* Rebuild the hash table, because rows have moved. */
    memset(table->slots, 0, sizeof table->slots);
    for (size_t i = 1; i <= table->count; i++)
        *find_slot(table, table->rows[i].name, table->rows[i].len) = (uint16_t)i;
}

/* Returns the index of the new row, or 0 if there is no space for it. */
static size_t add_row(struct table *table, const char *name, size_t len, uint64_t minute)
{
    if (table->count == TRAFFIC_NAMES && table->swept_minute != minute)
        drop_unused_rows(table, minute);
    if (table->count == TRAFFIC_NAMES || !len || len > NAME_BYTES)
        return 0;

    struct row *row = &table->rows[++table->count];
    *row = (struct row){.len = len};
    memcpy(row->name, name, len);
    *find_slot(table, name, len) = (uint16_t)table->count;
    return table->count;
}

/* Adds a request's figures to the row of a name. A name without a row is counted in the first row,
 * which is TRAFFIC_OTHERS. */
static inline void count_in(struct table *table, const char *name, size_t len, bool may_add_row,
                            const uint64_t *figures, uint64_t minute)
{
    const struct row *latest = &table->rows[table->latest];
    if (len && (latest->len != len || memcmp(latest->name, name, len) != 0))
        table->latest = *find_slot(table, name, len);
    size_t index = len ? table->latest : 0;
    if (!index && may_add_row)
        index = add_row(table, name, len, minute);

    struct row *row = &table->rows[index];
    struct minute *current = &row->ring[minute % RING];
    if (current->number != minute)
        *current = (struct minute){.number = minute};
    row->last_minute = minute;

    traffic_figures_add(current->figures, figures);
    traffic_figures_add(row->total, figures);
}

void traffic_count(const struct traffic_request *request, uint64_t now_ms)
{
    size_t len = strnlen(request->access_key, NAME_BYTES);
    uint64_t minute = now_ms / MINUTE_MS;

    SCOPED_LOCK(&tables_lock);
    count_in(&tables[TRAFFIC_BY_ACCESS_KEY], request->access_key, len, true, request->figures,
             minute);
    count_in(&tables[TRAFFIC_BY_BUCKET], request->bucket, request->bucket_len,
             request->proves_bucket, request->figures, minute);
}

/* --- Copying texts for a report --- */

/* Replaces control characters and invalid UTF-8, which would make the JSON unreadable, with '?'. */
static const char *copy_printable(struct wire_memory *memory, const char *text, size_t len)
{
    if (!len)
        return "";

    char *copy = wire_allocate(memory, len + 1, 1);
    for (size_t at = 0; at < len;) {
        size_t size = text_utf8(text + at, len - at);
        if (size && control_code(text + at) < 0) {
            memcpy(copy + at, text + at, size);
            at += size;
        } else {
            copy[at++] = '?';
        }
    }
    return copy;
}

static const char *copy_encoded(struct wire_memory *memory, const char *name, size_t len)
{
    SCOPED_BUF text = {};
    key_encode(&text, name, len);
    return wire_copy(memory, buf_text(&text));
}

/* --- Refusals --- */

static struct kept_refusal describe_refusal(const struct access_entry *entry, uint64_t now_ms)
{
    struct kept_refusal kept = {
        .refusal = {.time_ms = now_ms,
                    .count = 1,
                    .texts = {[REFUSED_ACCESS_KEY] = entry->access_key,
                              [REFUSED_CLAIMED_ACCESS_KEY] = entry->claimed_access_key,
                              [REFUSED_CLIENT] = entry->client,
                              [REFUSED_OPERATION] = entry->operation,
                              [REFUSED_ERROR] = entry->error,
                              [REFUSED_REASON] = entry->reason,
                              [REFUSED_ACTION] = entry->action,
                              [REFUSED_POLICY] = entry->policy,
                              [REFUSED_STATEMENT] = entry->statement}}};

    /* Replace each text with a copy, and leave out the client's port. */
    const char **texts = kept.refusal.texts;
    for (size_t i = 0; i < REFUSED_TEXTS; i++) {
        size_t len = texts[i] ? strnlen(texts[i], TEXT_MAX) : 0;
        /* An address from a proxy has no port. If it ends with ']', its colons belong to IPv6. */
        bool may_have_port = len && i == REFUSED_CLIENT && texts[i][len - 1] != ']';
        const char *port = may_have_port ? memrchr(texts[i], ':', len) : NULL;
        texts[i] = copy_printable(&kept.memory, texts[i], port ? (size_t)(port - texts[i]) : len);
    }

    struct access_target target = access_log_target(entry);
    texts[REFUSED_BUCKET] = copy_encoded(&kept.memory, target.bucket, target.bucket_len);
    texts[REFUSED_OBJECT] = copy_encoded(&kept.memory, target.object, target.object_len);
    return kept;
}

/* A refusal replaces one that is alike, so that a client that keeps trying hides no other. */
void traffic_note_refusal(const struct access_entry *entry, uint64_t now_ms)
{
    struct kept_refusal newest = describe_refusal(entry, now_ms);
    size_t at = TRAFFIC_REFUSALS - 1;

    /* Without a refusal that is alike, the last place in the list is replaced. */
    (void)pthread_mutex_lock(&refusals_lock);
    for (size_t i = 0; i <= at && refusals[i].refusal.count; i++)
        if (traffic_refusals_alike(&refusals[i].refusal, &newest.refusal)) {
            traffic_refusal_add(&newest.refusal, &refusals[i].refusal);
            at = i;
        }

    struct wire_memory replaced = refusals[at].memory;
    memmove(refusals + 1, refusals, at * sizeof *refusals);
    refusals[0] = newest;
    (void)pthread_mutex_unlock(&refusals_lock);

    wire_memory_free(&replaced);
}

static void read_refusals(struct traffic_report *report)
{
    report->refusals = wire_allocate(&report->memory, TRAFFIC_REFUSALS, sizeof *report->refusals);
    SCOPED_LOCK(&refusals_lock);
    for (size_t i = 0; i < TRAFFIC_REFUSALS && refusals[i].refusal.count; i++) {
        struct traffic_refusal *copy = &report->refusals[report->refusal_count++];
        *copy = refusals[i].refusal;
        for (size_t n = 0; n < REFUSED_TEXTS; n++)
            copy->texts[n] = wire_copy(&report->memory, copy->texts[n]);
    }
}

/* --- Reports --- */

/* Adds a row's minutes to `sum` if they are from `report->since_ms` on, and to the report's last
 * hour if `for_hour` is set. `now` is the number of the current minute. */
static void sum_minutes(const struct row *row, uint64_t now, bool for_hour, uint64_t *sum,
                        struct traffic_report *report)
{
    for (const struct minute *at = row->ring; at < row->ring + RING; at++) {
        if (at->number <= now && at->number * MINUTE_MS >= report->since_ms)
            traffic_figures_add(sum, at->figures);
        if (for_hour && now - at->number < TRAFFIC_MINUTES)
            traffic_figures_add(report->minutes[TRAFFIC_MINUTES - 1 - (now - at->number)],
                                at->figures);
    }
}

/* Fills in the report's rows for one group. If `report->since_ms` is 0, they get the totals since
 * each row was added. Every request counts in both groups, so only the buckets' rows are added to
 * the report's last hour. */
static void read_rows(struct traffic_report *report, enum traffic_group group, uint64_t now_ms)
{
    const struct table *table = &tables[group];
    struct traffic_rows *rows = &report->groups[group];
    bool is_bucket = group == TRAFFIC_BY_BUCKET;

    SCOPED_LOCK(&tables_lock);
    rows->list = wire_allocate(&report->memory, table->count + 1, sizeof *rows->list);
    for (size_t i = 0; i <= table->count; i++) {
        const struct row *row = &table->rows[i];

        struct traffic_row sum = {.name = TRAFFIC_OTHERS};
        if (report->since_ms)
            sum_minutes(row, now_ms / MINUTE_MS, is_bucket, sum.figures, report);
        else
            traffic_figures_add(sum.figures, row->total);

        if (!sum.figures[TRAFFIC_REQUESTS])
            continue;
        if (i && is_bucket)
            sum.name = copy_encoded(&report->memory, row->name, row->len);
        else if (i)
            sum.name = copy_printable(&report->memory, row->name, row->len);
        rows->list[rows->count++] = sum;
    }
}

void traffic_read(struct traffic_report *report, unsigned minutes, uint64_t now_ms)
{
    *report = (struct traffic_report){.process = process,
                                      .since_ms = (now_ms / MINUTE_MS - minutes) * MINUTE_MS};
    for (enum traffic_group group = 0; group < TRAFFIC_GROUPS; group++)
        read_rows(report, group, now_ms);
    read_refusals(report);
}

void traffic_metrics(struct buf *out)
{
    static const char *const metrics[TRAFFIC_FIGURES][2] = {
        {"larder_bucket_requests_total", "Requests for the bucket that this master has handled."},
        {"larder_bucket_errors_total", "Requests for the bucket that failed or were refused."},
        {"larder_bucket_received_bytes_total", "Bytes that clients have uploaded to the bucket."},
        {"larder_bucket_sent_bytes_total", "Bytes that this master has sent from the bucket."}};

    struct traffic_report report = {};
    const struct traffic_rows *rows = &report.groups[TRAFFIC_BY_BUCKET];
    read_rows(&report, TRAFFIC_BY_BUCKET, 0);

    for (size_t figure = 0; rows->count && figure < TRAFFIC_FIGURES; figure++) {
        const char *name = metrics[figure][0];
        buf_addf(out, "# HELP %s %s\n# TYPE %s counter\n", name, metrics[figure][1], name);
        /* TRAFFIC_OTHERS gets an empty label, because simple parsers split a line at spaces. */
        for (const struct traffic_row *row = rows->list; row < rows->list + rows->count; row++)
            buf_addf(out, "%s{bucket=\"%s\"} %" PRIu64 "\n", name,
                     strcmp(row->name, TRAFFIC_OTHERS) != 0 ? row->name : "", row->figures[figure]);
    }

    wire_memory_free(&report.memory);
}
