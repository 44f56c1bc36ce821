/*
 * The counts of requests are exact, bounded, and safe from invented names.
 *
 * The master counts requests per access key and per bucket, in two tables with a row for each of
 * TRAFFIC_NAMES names. Any other name counts in the extra row TRAFFIC_OTHERS. A bucket gets a row
 * only if it exists. The master also keeps the latest TRAFFIC_REFUSALS refusals, newest first.
 *
 * The tables are static, and are empty at the start of each test because Check forks for it.
 */
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "master/access_log/access_log.h"
#include "master/access_log/traffic.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

#define MINUTE UINT64_C(60000)

static uint64_t now = 30000000 * MINUTE;
static struct traffic_report report;

enum { RECEIVED_BYTES = 10, SENT_BYTES = 20, CURRENT_MINUTE = TRAFFIC_MINUTES - 1 };

/* A request either succeeds, which proves that its bucket exists, or fails. */
enum outcome { FAILS, SUCCEEDS };

static void count(const char *access_key, const char *bucket, enum outcome outcome)
{
    const struct traffic_request request = {.access_key = access_key,
                                            .bucket = bucket,
                                            .bucket_len = strlen(bucket),
                                            .proves_bucket = outcome == SUCCEEDS,
                                            .figures = {[TRAFFIC_REQUESTS] = 1,
                                                        [TRAFFIC_ERRORS] = outcome == FAILS,
                                                        [TRAFFIC_RECEIVED] = RECEIVED_BYTES,
                                                        [TRAFFIC_SENT] = SENT_BYTES}};
    traffic_count(&request, now);
}

static void refuse(const char *claimed, const char *client, const char *key)
{
    traffic_note_refusal(
        &(struct access_entry){
            .claimed_access_key = claimed, .client = client, .key = key, .key_len = strlen(key)},
        now);
}

/* Reads the last minutes into `report`, by way of its JSON, as happens between masters. */
static void read_report(unsigned minutes)
{
    SCOPED_BUF text = {};
    wire_memory_free(&report.memory);
    traffic_read(&report, minutes, now);
    traffic_report_write(&report, &text);
    wire_memory_free(&report.memory);
    ck_assert(traffic_report_take(&report, json_parse(text.data, text.len, NULL)));
}

static uint64_t requests(enum traffic_group group, const char *name)
{
    for (size_t i = 0; i < report.groups[group].count; i++)
        if (!strcmp(report.groups[group].list[i].name, name))
            return report.groups[group].list[i].figures[TRAFFIC_REQUESTS];
    return 0;
}

/* Counts a request for each bucket from the number `from` up to, but not including, `to`. Bucket 2
 * is called "0000002". A request that succeeds has an access key of the same name, and one that
 * fails has "nobody". Also notes a refusal for each of the first 1,000 names, and for every 100th
 * after. */
static void count_and_refuse_names(unsigned from, unsigned to, enum outcome outcome)
{
    for (unsigned i = from; i < to; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%07u", i);
        count(outcome == SUCCEEDS ? name : "nobody", name, outcome);
        if (i < 1000 || i % 100 == 0)
            refuse(name, "192.0.2.1:1", "/b/k");
    }
}

static size_t heap_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

enum { MILLION = 1000000 };

/* Checks that a million names need no more of the heap than the first thousand. */
static void count_a_million_names_and_check_heap(enum outcome outcome)
{
    count_and_refuse_names(0, 1000, outcome);
    size_t before = heap_bytes();
    count_and_refuse_names(1000, MILLION, outcome);
    size_t after = heap_bytes();
    ck_assert_uint_le(after, before);
}

TEST(a_million_invented_names_get_no_rows)
{
    count("gallery", "photos", SUCCEEDS);

    count_a_million_names_and_check_heap(FAILS);

    /* A new name still gets a row. The buckets' rows are "photos", "later" and the others. The
     * access keys' rows are "gallery", "backup" and "nobody". */
    count("gallery", "photos", FAILS);
    count("backup", "later", SUCCEEDS);
    read_report(5);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_BUCKET].count, 3);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_ACCESS_KEY].count, 3);
    ck_assert_uint_eq(report.refusal_count, TRAFFIC_REFUSALS);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "photos"), 2);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "later"), 1);
    ck_assert_uint_eq(report.minutes[CURRENT_MINUTE][TRAFFIC_REQUESTS], MILLION + 3);
}

TEST(a_million_real_names_only_fill_the_tables)
{
    count("gallery", "photos", SUCCEEDS);

    count_a_million_names_and_check_heap(SUCCEEDS);

    /* A known name is still counted, but a new name finds no free row. */
    count("gallery", "photos", FAILS);
    count("backup", "later", SUCCEEDS);
    read_report(5);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_BUCKET].count, TRAFFIC_NAMES + 1);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_ACCESS_KEY].count, TRAFFIC_NAMES + 1);
    ck_assert_uint_eq(report.refusal_count, TRAFFIC_REFUSALS);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "photos"), 2);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "later"), 0);
    ck_assert_uint_eq(report.minutes[CURRENT_MINUTE][TRAFFIC_REQUESTS], MILLION + 3);
}

TEST(unused_names_give_up_their_rows)
{
    count_and_refuse_names(0, TRAFFIC_NAMES, SUCCEEDS);

    /* After an hour, a new name still counts among the others. */
    now += 60 * MINUTE;
    count_and_refuse_names(500, 510, SUCCEEDS);
    count("early", "early", SUCCEEDS);

    /* Five minutes later, the unused rows are free. */
    now += 5 * MINUTE;
    count("late", "late", SUCCEEDS);
    count_and_refuse_names(500, 510, SUCCEEDS);

    /* The rows are those of the ten names in use, of "late", and of the others, which has
     * "early". */
    read_report(60);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_BUCKET].count, 12);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, TRAFFIC_OTHERS), 1);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "late"), 1);
    ck_assert_uint_eq(requests(TRAFFIC_BY_ACCESS_KEY, "0000505"), 2);
}

enum { BUSY_MINUTES = 200 };

/* Returns an access key of 128 characters. */
static const char *long_access_key(void)
{
    static char name[128 + 1];
    memset(name, 'k', sizeof name - 1);
    return name;
}

static void count_one_request_per_minute(const char *access_key, const char *bucket)
{
    for (int i = 0; i < BUSY_MINUTES; i++) {
        now += MINUTE;
        count(access_key, bucket, SUCCEEDS);
    }
}

TEST(a_report_covers_the_current_minute_and_the_requested_minutes_before_it)
{
    static const struct {
        const char *name;
        int minutes_later; /* The time between the last request and the report. */
        unsigned minutes;
        unsigned requests;
    } cases[] = {
        {"only the current minute", .minutes = 0, .requests = 1},
        {"five minutes", .minutes = 5, .requests = 6},
        {"an hour", .minutes = 60, .requests = 61},
        {"the last request is just included", .minutes_later = 5, .minutes = 5, .requests = 1},
        {"the last request is just too old", .minutes_later = 6, .minutes = 5, .requests = 0},
        {"it is older than an hour", .minutes_later = 64, .minutes = 60, .requests = 0},
        {"the clock was set back", .minutes_later = -1000, .minutes = 60, .requests = 0},
    };
    const char *access_key = long_access_key();
    count_one_request_per_minute(access_key, "a \"b\"");
    const uint64_t last_request = now;

    FOR_EACH (row, cases) {
        now = last_request + (uint64_t)row->minutes_later * MINUTE;
        read_report(row->minutes);

        ck_row(requests(TRAFFIC_BY_ACCESS_KEY, access_key) == row->requests);
        uint64_t in_current_minute = row->minutes_later == 0 ? 1 : 0;
        ck_row(report.minutes[CURRENT_MINUTE][TRAFFIC_REQUESTS] == in_current_minute);
    }
}

TEST(the_metrics_count_all_minutes_escape_the_bucket_and_show_no_access_key)
{
    const char *access_key = long_access_key();
    count_one_request_per_minute(access_key, "a \"b\"");

    SCOPED_BUF text = {};
    traffic_metrics(&text);

    SCOPED_BUF expected = {};
    buf_adds(&expected, "\nlarder_bucket_sent_bytes_total{bucket=\"a%20%22b%22\"}");
    buf_addf(&expected, " %d\n", BUSY_MINUTES * SENT_BYTES);
    ck_assert_ptr_nonnull(strstr(text.data, expected.data));
    ck_assert_ptr_null(strstr(text.data, access_key));
}

TEST(a_persistent_client_hides_no_other_refusal)
{
    /* The first refusal has control characters and invalid UTF-8, which the report must not show.
     * The next 1,000 differ only in their port and object, so they share one entry. */
    refuse("é\n\033\xff\xc2\x9b", NULL, "/\xff/\n");
    for (int i = 0; i < 500; i++) {
        refuse("ann", "[::1]:2", "/b/other");
        refuse("ann", "[::1]:1", "/b/last");
    }

    read_report(5);

    ck_assert_uint_eq(report.refusal_count, 2);
    ck_assert_uint_eq(report.refusals[0].count, 1000);
    ck_assert_str_eq(report.refusals[0].texts[REFUSED_CLIENT], "[::1]");
    ck_assert_str_eq(report.refusals[0].texts[REFUSED_OBJECT], "last");
    ck_assert(report.refusals[0].has_other_objects);
    ck_assert(!report.refusals[1].has_other_objects);
    ck_assert_str_eq(report.refusals[1].texts[REFUSED_CLAIMED_ACCESS_KEY], "é?????");
    ck_assert_str_eq(report.refusals[1].texts[REFUSED_BUCKET], "%FF");
}

TEST(a_refusal_has_the_address_without_its_port)
{
    static const struct {
        const char *client, *shown;
    } cases[] = {{"192.0.2.1:80", "192.0.2.1"},
                 {"192.0.2.2", "192.0.2.2"},
                 {"[2001:db8::1]:80", "[2001:db8::1]"},
                 {"[2001:db8::2]", "[2001:db8::2]"}};
    FOR_EACH (row, cases) {
        refuse("ann", row->client, "/b/k");
        read_report(5);
        ck_assert_str_eq(report.refusals[0].texts[REFUSED_CLIENT], row->shown);
    }
}

TEST(adding_and_ranking_lose_no_request)
{
    struct traffic_report part;

    /* `part` has one request for each of the buckets 0 to 2. The report has those too, and one more
     * for 2, for 3, and for nine buckets that do not exist. */
    count_and_refuse_names(0, 3, SUCCEEDS);
    traffic_read(&part, 5, now);
    now++;
    count_and_refuse_names(2, 4, SUCCEEDS);
    count_and_refuse_names(10, 19, FAILS);
    read_report(5);

    traffic_report_add(&report, &part);
    struct traffic_rows *rows = &report.groups[TRAFFIC_BY_BUCKET];

    /* The rows after the first two are added up as the others. Bucket 2 leads with three requests,
     * and the second row has two, which leaves 12 of the 17. */
    traffic_rows_rank(rows, TRAFFIC_SENT, 2);
    ck_assert_uint_eq(rows->count, 3);
    ck_assert_str_eq(rows->list[0].name, "0000002");
    ck_assert_uint_eq(rows->list[0].figures[TRAFFIC_SENT], 3ULL * SENT_BYTES);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, TRAFFIC_OTHERS), 12);

    /* Each of the 13 names has a refusal, and the oldest is in both reports. */
    ck_assert_uint_eq(report.refusal_count, 13);
    ck_assert_uint_eq(report.refusals[12].count, 2);
    wire_memory_free(&part.memory);
}

int main(void)
{
    traffic_start();
    return run_tests();
}
