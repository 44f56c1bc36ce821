/* Tests the histogram, the sizes, the objects and the URLs of `larder bench`. */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"
#include "tools/larder/bench/benchplan.h"
#include "tools/larder/bench/benchreport.h"

/* --- The histogram --- */

TEST(an_empty_histogram_says_nothing)
{
    static const struct benchhist hist;
    ck_assert_uint_eq(benchhist_quantile(&hist, 0.5), 0);
    ck_assert_uint_eq(benchhist_mean(&hist), 0);
}

TEST(every_duration_is_told_within_its_precision)
{
    for (uint64_t ns = 1; ns < (uint64_t)1 << 42; ns += ns / 100 + 1) {
        static struct benchhist hist;
        memset(&hist, 0, sizeof hist);
        benchhist_add(&hist, ns);
        benchhist_add(&hist, UINT64_MAX / 4); /* This keeps the maximum from capping the median. */
        uint64_t told = benchhist_quantile(&hist, 0.5);
        ck_assert_uint_ge(told, ns);
        ck_assert_uint_le(told, ns + ns / 128);
        if (ns < 256)
            ck_assert_uint_eq(told, ns);
    }
}

TEST(quantiles_of_a_thousand)
{
    static struct benchhist hist;
    memset(&hist, 0, sizeof hist);
    for (uint64_t i = 1; i <= 1000; i++)
        benchhist_add(&hist, i * 1000);
    ck_assert_uint_le(benchhist_quantile(&hist, 0.5) - 500000, 500000 / 128);
    ck_assert_uint_le(benchhist_quantile(&hist, 0.999) - 999000, 999000 / 128);
    ck_assert_uint_eq(benchhist_quantile(&hist, 1), 1000000);
    ck_assert_uint_eq(hist.max_ns, 1000000);
    ck_assert_uint_eq(benchhist_mean(&hist), 500500);
}

TEST(merged_is_as_if_counted_together)
{
    static struct benchstats one, two, both;
    memset(&one, 0, sizeof one);
    memset(&two, 0, sizeof two);
    memset(&both, 0, sizeof both);
    for (uint64_t i = 0; i < 1000; i++) {
        benchhist_add(i % 3 ? &one.latency : &two.latency, i * i * i);
        benchhist_add(&both.latency, i * i * i);
    }
    benchstats_merge(&one, &two);
    ck_assert_mem_eq(&one, &both, sizeof one);
}

TEST(what_lasts_for_ever_is_counted_too)
{
    static struct benchhist hist;
    memset(&hist, 0, sizeof hist);
    benchhist_add(&hist, UINT64_MAX);
    ck_assert_uint_eq(benchhist_quantile(&hist, 0.5), UINT64_MAX);
}

/* --- Sizes --- */

TEST(one_size)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } cases[] = {{"1", 1},        {"1000", 1000},   {"1k", 1024},       {"64KiB", 65536},
                 {"1M", 1 << 20}, {"2MB", 2 << 20}, {"1G", 1ULL << 30}, {"1T:5", 1ULL << 40}};
    struct benchsize size;
    for (size_t i = 0; i < countof(cases); i++) {
        ck_assert(benchsize_parse(&size, cases[i].text) == NULL);
        ck_assert_uint_eq(benchsize_of(&size, 12345), cases[i].bytes);
    }
}

TEST(what_is_no_size)
{
    static const char *const bad[] = {"",         "0",        "k",          "-1",
                                      "1K-",      "2K-1K",    "1X",         "1K:",
                                      "1K:0",     "1K:1001x", "1K,",        ",1K",
                                      "1K 2K",    "2T",       "1K:9999999", "99999999999999999999",
                                      "1K-1M-1G", "1K::1"};
    struct benchsize size;
    for (size_t i = 0; i < countof(bad); i++) {
        ck_assert_msg(benchsize_parse(&size, bad[i]) != NULL, "%s", bad[i]);
    }
}

TEST(there_are_sixteen_parts_at_most)
{
    struct buf text = {};
    struct benchsize size;
    for (int i = 0; i < BENCHSIZE_PARTS; i++)
        buf_adds(&text, i ? ",1K" : "1K");
    ck_assert(benchsize_parse(&size, buf_text(&text)) == NULL);
    buf_adds(&text, ",1K");
    ck_assert(benchsize_parse(&size, buf_text(&text)) != NULL);
    buf_free(&text);
}

TEST(a_mixture_has_its_weights)
{
    enum { DRAWN = 100000 };
    struct benchsize size;
    unsigned small = 0, middle = 0, large = 0;
    uint64_t state = 1;
    ck_assert(benchsize_parse(&size, "1K:70,64K:25,1M:5") == NULL);

    for (int i = 0; i < DRAWN; i++) {
        uint64_t bytes = benchsize_of(&size, bench_random(&state));
        small += bytes == 1 << 10;
        middle += bytes == 1 << 16;
        large += bytes == 1 << 20;
    }

    /* Each size is within one percentage point of its weight. */
    ck_assert_uint_eq(small + middle + large, DRAWN);
    ck_assert(small > DRAWN * 69 / 100 && small < DRAWN * 71 / 100);
    ck_assert(middle > DRAWN * 24 / 100 && middle < DRAWN * 26 / 100);
}

TEST(a_range_is_log_uniform)
{
    enum { DRAWN = 100000 };
    struct benchsize size;
    unsigned below = 0; /* The sizes below the range's geometric middle. */
    uint64_t state = 1;
    ck_assert(benchsize_parse(&size, "1K-1M") == NULL);

    for (int i = 0; i < DRAWN; i++) {
        uint64_t bytes = benchsize_of(&size, bench_random(&state));
        ck_assert_uint_ge(bytes, 1 << 10);
        ck_assert_uint_le(bytes, 1 << 20);
        below += bytes < 1 << 15;
    }

    /* Half of the sizes are below the middle, and both ends can be reached. */
    ck_assert(below > DRAWN * 49 / 100 && below < DRAWN * 51 / 100);
    ck_assert_uint_eq(benchsize_of(&size, 0), 1 << 10);
    ck_assert_uint_eq(benchsize_of(&size, UINT64_MAX), 1 << 20);
}

/* --- Objects --- */

/* The caller frees the plan's `sequence`. */
static struct benchplan plan_of(uint64_t seed)
{
    struct benchplan plan = {.seed = seed};
    ck_assert(benchsize_parse(&plan.size, "1K") == NULL);
    benchplan_fill(&plan);
    return plan;
}

/* Returns the first `size` bytes of an object, gathered from its pieces. */
static char *whole_value(const struct benchplan *plan, const struct benchobject *value, size_t size)
{
    char *bytes = malloc(size);
    ck_assert_ptr_nonnull(bytes);
    for (size_t have = 0; have < size;) {
        struct iovec piece = benchobject_piece(plan, value, have, size);
        ck_assert_uint_gt(piece.iov_len, 0);
        ck_assert_uint_le(piece.iov_len, size - have);
        memcpy(bytes + have, piece.iov_base, piece.iov_len);
        have += piece.iov_len;
    }
    return bytes;
}

TEST(a_value_matches_itself_in_any_pieces)
{
    enum { SIZE = 3 * 1024 * 1024 + 77 };
    struct benchplan plan = plan_of(1);
    struct benchobject value;
    benchobject_of(&plan, "/a", 2, &value);
    ck_assert_uint_eq(value.size, 1024);
    char *bytes = whole_value(&plan, &value, SIZE);

    for (size_t at = 0, len = 1; at < SIZE; at += len, len = len * 3 % 70001 + 1) {
        size_t piece = len < SIZE - at ? len : SIZE - at;
        ck_assert(benchobject_matches(&plan, &value, at, bytes + at, piece));
    }

    free(bytes);
    free(plan.sequence);
}

TEST(every_wrong_byte_is_seen)
{
    enum { SIZE = 3000 };
    struct benchplan plan = plan_of(1);
    struct benchobject value;
    benchobject_of(&plan, "/a", 2, &value);
    char *bytes = whole_value(&plan, &value, SIZE);

    for (size_t i = 0; i < SIZE; i++) {
        bytes[i] ^= 1;
        ck_assert(!benchobject_matches(&plan, &value, 0, bytes, SIZE));
        bytes[i] ^= 1;
    }

    free(bytes);
    free(plan.sequence);
}

/* These bytes are stored, so a later release must be able to check them. */
TEST(values_stay_what_they_are)
{
    struct benchplan plan = plan_of(1);
    struct benchobject value;
    char md5[MD5_HEX + 1];
    benchobject_of(&plan, "/bench/0000000000", 17, &value);
    ck_assert(benchobject_md5(&plan, &value, 2000000, md5));
    ck_assert_str_eq(md5, "c25156fcdb8e1f5adc2ba7e8ba2f4d67");
    free(plan.sequence);
}

TEST(other_keys_seeds_and_places_have_other_bytes)
{
    enum { SIZE = 2 * 1024 * 1024 };
    struct benchplan plan = plan_of(1);
    struct benchplan others = plan_of(2);
    struct benchobject value, other;
    benchobject_of(&plan, "/a", 2, &value);
    char *bytes = whole_value(&plan, &value, SIZE);

    /* Another key has other bytes, both at the front and after it. */
    benchobject_of(&plan, "/b", 2, &other);
    ck_assert(!benchobject_matches(&plan, &other, 0, bytes, BENCHOBJECT_FRONT));
    ck_assert(!benchobject_matches(&plan, &other, 8, bytes + 8, 64));

    /* So has another seed. */
    benchobject_of(&others, "/a", 2, &other);
    ck_assert(!benchobject_matches(&others, &other, 0, bytes, 64));

    /* A block at the wrong offset is noticed. */
    for (size_t block = 4096; block <= (size_t)1 << 20; block *= 2)
        ck_assert(!benchobject_matches(&plan, &value, 65536, bytes + 65536 + block, 4096));

    free(bytes);
    free(others.sequence);
    free(plan.sequence);
}

TEST(the_md5_is_that_of_the_bytes)
{
    static const size_t sizes[] = {1, 8, 9, 1000, 1048583, 2500000};
    struct benchplan plan = plan_of(7);
    struct benchobject value;
    benchobject_of(&plan, "/a", 2, &value);

    for (size_t i = 0; i < countof(sizes); i++) {
        char told[MD5_HEX + 1];
        char own[MD5_HEX + 1];
        unsigned char digest[MD5_SIZE];
        char *bytes = whole_value(&plan, &value, sizes[i]);
        ck_assert(benchobject_md5(&plan, &value, sizes[i], told));
        ck_assert_int_eq(md5_pair(bytes, sizes[i], NULL, 0, digest), ST_OK);
        md5_hex(digest, own);
        ck_assert_str_eq(told, own);
        free(bytes);
    }

    free(plan.sequence);
}

/* --- URLs and keys --- */

static void check_url(const char *url, const char *host, const char *base)
{
    struct benchplan plan = {};
    ck_assert_msg(benchplan_url(&plan, url) == NULL, "%s", url);
    ck_assert_str_eq(plan.host, host);
    ck_assert_int_eq(plan.base_len, (int)strlen(base));
    ck_assert_int_eq(strncmp(plan.base, base, strlen(base)), 0);
}

TEST(urls)
{
    static const char *const bad[] = {"",           "http://", "https://a:1", "http://a:1?x",
                                      "http://u@a", "/path",   ":80",         "http://a b/"};
    check_url("http://a:1", "a:1", "");
    check_url("a:1", "a:1", "");
    check_url("http://a:1/", "a:1", "");
    check_url("http://[::1]:80/x/y//", "[::1]:80", "/x/y");
    for (size_t i = 0; i < countof(bad); i++) {
        struct benchplan plan = {};
        ck_assert_msg(benchplan_url(&plan, bad[i]) != NULL, "%s", bad[i]);
    }
}

TEST(keys_sort_as_their_numbers)
{
    char prefix[] = "/p/";
    struct benchplan plan = {.op = BENCH_GET, .prefix = prefix};
    struct buf key = {};
    benchplan_key(&plan, 42, &key);
    ck_assert_str_eq(buf_text(&key), "/p/0000000042");
    plan.op = BENCH_MISSING;
    buf_clear(&key);
    benchplan_key(&plan, 42, &key);
    ck_assert_str_eq(buf_text(&key), "/p/0000000042-missing");
    buf_free(&key);
}

/* --- The tally --- */

TEST(tallies_add_up)
{
    struct benchstats *one = calloc(1, sizeof *one);
    struct benchstats *two = calloc(1, sizeof *two);
    ck_assert(one && two);

    benchstats_fail(one, BENCH_STATUS, 503, "first");
    benchstats_fail(one, BENCH_STATUS, 503, "second");
    benchstats_fail(two, BENCH_STATUS, 404, "third");
    benchstats_fail(two, BENCH_BYTES, 200, "fourth");
    one->operations = two->operations = 5;
    one->last_ns = 7;

    /* A merge adds the counts, and keeps the first example of each fault. */
    benchstats_merge(one, two);
    ck_assert_uint_eq(one->operations, 10);
    ck_assert_uint_eq(one->errors, 4);
    ck_assert_uint_eq(one->last_ns, 7);
    ck_assert_uint_eq(one->faults[BENCH_STATUS], 3);
    ck_assert_uint_eq(one->statuses[503], 2);
    ck_assert_uint_eq(one->statuses[404], 1);
    ck_assert_uint_eq(one->statuses[200], 0);
    ck_assert_str_eq(one->examples[BENCH_STATUS], "first");
    ck_assert_str_eq(one->examples[BENCH_BYTES], "fourth");

    free(one);
    free(two);
}

int main(void)
{
    return run_tests();
}
