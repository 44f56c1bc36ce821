/*
 * The counts of requests are exact, bounded, and safe from invented names.
 *
 * The master counts requests per access key and per bucket, in two tables with a row for each of
 * TRAFFIC_NAMES names. Any other name counts in the extra row TRAFFIC_OTHERS. A bucket gets a row
 * only if it exists. The master also keeps the latest TRAFFIC_REFUSALS refusals, newest first.
 */
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "master/access_log/access_log.h"
#include "master/access_log/traffic.h"
#include "tests/unit/suite.h"

#define MINUTE UINT64_C(60000)

static uint64_t now = 30000000 * MINUTE;
static struct traffic_report report;

/* Counts one request that receives 10 bytes and sends 20. It is an error unless the bucket
 * exists. */
static void count(const char *access_key, const char *bucket, bool exists)
{
    traffic_count(
        &(struct traffic_request){access_key, bucket, strlen(bucket), exists, {1, !exists, 10, 20}},
        now);
}

static void refuse(const char *claimed, const char *client, const char *key)
{
    traffic_note_refusal(
        &(struct access_entry){
            .claimed_access_key = claimed, .client = client, .key = key, .key_len = strlen(key)},
        now);
}

/* The report goes through its JSON, as it does between masters. */
static void read_report(unsigned minutes)
{
    SCOPED_BUF text = BUF_INIT;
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

/* Counts a request for each of the buckets with these numbers. If they exist, each has an access
 * key of the same name. Also notes a refusal for each of the first 1,000 names, and for every 100th
 * after them. */
static void flood(unsigned from, unsigned to, bool exists)
{
    for (unsigned i = from; i < to; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%07u", i);
        count(exists ? name : "nobody", name, exists);
        if (i < 1000 || i % 100 == 0)
            refuse(name, "192.0.2.1:1", "/b/k");
    }
}

static size_t allocated(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

/* The static tables use memory for each row, and everything else is on the heap. In the second
 * round, the names are real, so that they fill the tables. */
START_TEST(a_million_names_cost_no_more_than_a_thousand)
{
    count("gallery", "photos", true);

    flood(0, 1000, _i);
    size_t before = allocated();
    flood(1000, 1000000, _i);
    size_t after = allocated();
    ck_assert_uint_le(after, before);

    /* A known name is still counted, and a new name only if the table has a free row. With invented
     * names, the three rows are "photos", "later" and the others, or "gallery", "backup" and
     * "nobody". */
    count("gallery", "photos", false);
    count("backup", "later", true);
    read_report(5);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_BUCKET].count, _i ? TRAFFIC_NAMES + 1 : 3);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_ACCESS_KEY].count, _i ? TRAFFIC_NAMES + 1 : 3);
    ck_assert_uint_eq(report.refusal_count, TRAFFIC_REFUSALS);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "photos"), 2);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "later"), !_i);
    ck_assert_uint_eq(report.minutes[TRAFFIC_MINUTES - 1][TRAFFIC_REQUESTS], 1000003);
}
END_TEST

START_TEST(unused_names_give_up_their_rows)
{
    flood(0, TRAFFIC_NAMES, true);

    /* After an hour, a new name still counts among the others. */
    now += 60 * MINUTE;
    flood(500, 510, true);
    count("early", "early", true);

    /* Five minutes later, the unused rows are free. */
    now += 5 * MINUTE;
    count("late", "late", true);
    flood(500, 510, true);

    /* The rows are those of the ten names in use, of "late", and of the others, which has
     * "early". */
    read_report(60);
    ck_assert_uint_eq(report.groups[TRAFFIC_BY_BUCKET].count, 12);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, TRAFFIC_OTHERS), 1);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, "late"), 1);
    ck_assert_uint_eq(requests(TRAFFIC_BY_ACCESS_KEY, "0000505"), 2);
}
END_TEST

/* There is one request in each of 200 minutes. A report is read `later` minutes after the last, and
 * covers the current minute and `minutes` before it. A negative `later` is a clock that was set
 * back. */
START_TEST(a_report_covers_its_minutes)
{
    static const struct {
        int later;
        unsigned minutes, requests;
    } cases[] = {{0, 0, 1}, {0, 5, 6},   {0, 60, 61},   {5, 5, 1},
                 {6, 5, 0}, {64, 60, 0}, {-1000, 60, 0}};

    char name[129] = "";
    memset(name, 'k', sizeof name - 1);
    for (int i = 0; i < 200; i++) {
        now += MINUTE;
        count(name, "a \"b\"", true);
    }

    uint64_t last = now;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        now = last + (uint64_t)cases[i].later * MINUTE;
        read_report(cases[i].minutes);
        ck_assert_uint_eq(requests(TRAFFIC_BY_ACCESS_KEY, name), cases[i].requests);
        ck_assert_uint_eq(report.minutes[TRAFFIC_MINUTES - 1][TRAFFIC_REQUESTS], !cases[i].later);
    }

    /* The metrics escape the bucket's name, and never show an access key. They count all 200
     * responses of 20 bytes. */
    SCOPED_BUF text = BUF_INIT;
    traffic_metrics(&text);
    ck_assert(strstr(text.data, "\nlarder_bucket_sent_bytes_total{bucket=\"a%20%22b%22\"} 4000\n"));
    ck_assert(!strstr(text.data, name));
}
END_TEST

START_TEST(a_persistent_client_hides_no_other_refusal)
{
    /* The first refusal has control characters and invalid UTF-8, which the report must not show.
     * The next 1,000 differ only in their port and object, so they share one entry. */
    refuse("é\n\033\xff\xc2\x9b", NULL, "/\xff/\n");
    for (int i = 0; i < 1000; i++)
        refuse("ann", i % 2 ? "[::1]:1" : "[::1]:2", i % 2 ? "/b/last" : "/b/other");
    read_report(5);
    ck_assert_uint_eq(report.refusal_count, 2);
    ck_assert_uint_eq(report.refusals[0].count, 1000);
    ck_assert_str_eq(report.refusals[0].texts[REFUSED_CLIENT], "[::1]");
    ck_assert_str_eq(report.refusals[0].texts[REFUSED_OBJECT], "last");
    ck_assert(report.refusals[0].has_other_objects && !report.refusals[1].has_other_objects);
    ck_assert_str_eq(report.refusals[1].texts[REFUSED_CLAIMED_ACCESS_KEY], "é?????");
    ck_assert_str_eq(report.refusals[1].texts[REFUSED_BUCKET], "%FF");
}
END_TEST

START_TEST(a_refusal_has_the_address_without_its_port)
{
    static const char *const cases[][2] = {{"192.0.2.1:80", "192.0.2.1"},
                                           {"192.0.2.2", "192.0.2.2"},
                                           {"[2001:db8::1]:80", "[2001:db8::1]"},
                                           {"[2001:db8::2]", "[2001:db8::2]"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        refuse("ann", cases[i][0], "/b/k");
        read_report(5);
        ck_assert_str_eq(report.refusals[0].texts[REFUSED_CLIENT], cases[i][1]);
    }
}
END_TEST

START_TEST(adding_and_ranking_lose_no_request)
{
    struct traffic_report part;

    /* `part` has one request for each of the buckets 0 to 2. The report has those too, and one more
     * for 2, for 3, and for nine buckets that do not exist. */
    flood(0, 3, true);
    traffic_read(&part, 5, now++);
    flood(2, 4, true);
    flood(10, 19, false);
    read_report(5);

    traffic_report_add(&report, &part);
    struct traffic_rows *rows = &report.groups[TRAFFIC_BY_BUCKET];

    /* The rows after the first two are added up as the others. Bucket 2 leads with three requests,
     * and the second row has two, which leaves 12 of the 17. */
    traffic_rows_rank(rows, TRAFFIC_SENT, 2);
    ck_assert_uint_eq(rows->count, 3);
    ck_assert_str_eq(rows->list[0].name, "0000002");
    ck_assert_uint_eq(rows->list[0].figures[TRAFFIC_SENT], 60);
    ck_assert_uint_eq(requests(TRAFFIC_BY_BUCKET, TRAFFIC_OTHERS), 12);

    /* Each of the 13 names has a refusal, and the oldest is in both reports. */
    ck_assert_uint_eq(report.refusal_count, 13);
    ck_assert_uint_eq(report.refusals[12].count, 2);
    wire_memory_free(&part.memory);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {unused_names_give_up_their_rows,
                                  a_report_covers_its_minutes,
                                  a_persistent_client_hides_no_other_refusal,
                                  a_refusal_has_the_address_without_its_port,
                                  adding_and_ranking_lose_no_request,
                                  NULL};
    Suite *suite = suite_create("master_traffic");
    traffic_start();
    tcase_add_loop_test(suite_case(suite, "traffic", tests),
                        a_million_names_cost_no_more_than_a_thousand, 0, 2);
    return suite_run(suite);
}
