/*
 * Tests the claim with which an import keeps a time and an ETag, and the header that stores it.
 *
 * The claim follows the import's stamp in a request header, and has this form:
 *
 *   STAMP MILLISECONDS [ETAG RUN...]
 *
 * The ETag of a multipart upload ends with its number of parts. A run is COUNTxSIZE, and describes
 * consecutive parts of one size.
 */
#include "common/base/buf.h"
#include "common/format/objects/modified_time.h"
#include "common/protocol/import_claim.h"
#include "tests/unit/suite.h"

#define MD5 "0123456789abcdef0123456789abcdef"

static const struct {
    const char *text;
    uint64_t size, modified_ms;
    const char *etag, *runs;
} valid[] = {
    {"STAMP", 9, 0, "", ""},
    {"STAMP 0", 9, 0, "", ""},
    {"STAMP 1577934245678", 9, 1577934245678, "", ""},
    {"STAMP 5 " MD5 "-1 1x0", 0, 5, MD5 "-1", " 1x0"},
    {"STAMP 0 " MD5 "-4 3x10 1x7", 37, 0, MD5 "-4", " 3x10 1x7"},
    {"STAMP 5 " MD5 "-10000 10000x2", 20000, 5, MD5 "-10000", " 10000x2"},
};

START_TEST(a_valid_claim_is_read)
{
    struct import_claim claim;
    ck_assert(import_claim_parse(&claim, valid[_i].text, valid[_i].size));
    ck_assert_uint_eq(claim.modified_ms, valid[_i].modified_ms);
    ck_assert_str_eq(claim.etag, valid[_i].etag);
    ck_assert_str_eq(claim.runs, valid[_i].runs);
}
END_TEST

/* Each is a claim for an object of 10 bytes. */
static const char *const invalid[] = {
    "STAMP ",                                  /* no time after the space */
    "STAMP -5",                                /* a negative time */
    "STAMP 5s",                                /* a time with a unit */
    "STAMP 99999999999999999999",              /* a time that overflows */
    "STAMP 5 " MD5 " 1x10",                    /* an ETag without a number of parts */
    "STAMP 5 " MD5 "-0",                       /* no parts */
    "STAMP 5 " MD5 "-01 1x10",                 /* a leading zero */
    "STAMP 5 " MD5 "-10001 10000x0 1x10",      /* more than 10,000 parts */
    "STAMP 5 " MD5 MD5 "-1 1x10",              /* an overlong ETag */
    "STAMP 5 " MD5 "-1",                       /* no runs */
    "STAMP 5 " MD5 "-1 1x9",                   /* too few bytes */
    "STAMP 5 " MD5 "-1 1x11",                  /* too many bytes */
    "STAMP 5 " MD5 "-1 2x5",                   /* more parts than the ETag has */
    "STAMP 5 " MD5 "-3 2x5",                   /* fewer parts than the ETag has */
    "STAMP 5 " MD5 "-1 0x5 1x10",              /* an empty run */
    "STAMP 5 " MD5 "-1 1x10 more",             /* trailing text */
    "STAMP 5 " MD5 "-2 2x9223372036854775813", /* a size that wraps around to 10 */
};

START_TEST(an_invalid_claim_is_refused)
{
    struct import_claim claim;
    ck_assert_msg(!import_claim_parse(&claim, invalid[_i], 10), "%s", invalid[_i]);
}
END_TEST

static const struct {
    const char *etag;
    uint64_t ends[4]; /* The offset at which each part ends. */
    const char *text;
} parts[] = {
    {MD5 "-1", {7}, " " MD5 "-1 1x7"},
    {MD5 "-3", {5, 10, 15}, " " MD5 "-3 3x5"},
    {MD5 "-4", {6, 11, 16, 17}, " " MD5 "-4 1x6 2x5 1x1"},
    {"other-2", {5, 10}, ""},
};

START_TEST(equal_parts_form_a_run)
{
    SCOPED_BUF text = BUF_INIT;
    import_claim_add_parts(&text, parts[_i].etag, parts[_i].ends);
    ck_assert_str_eq(buf_text(&text), parts[_i].text);
}
END_TEST

/* Every part has another size, so the runs would be too long for a header. */
START_TEST(too_many_runs_claim_no_etag)
{
    SCOPED_BUF text = BUF_INIT;
    uint64_t ends[1000];
    for (uint64_t i = 0; i < 1000; i++)
        ends[i] = i * i;

    buf_adds(&text, "STAMP 5");
    import_claim_add_parts(&text, MD5 "-1000", ends);
    ck_assert_str_eq(buf_text(&text), "STAMP 5");
}
END_TEST

/* Each object was stored at 9000. */
static const struct {
    const char *headers;
    uint64_t client_ms;
} times[] = {
    {"", 9000},
    {"Larder-Modified: 1234\n", 1234},
    {"Expires: 0\nLarder-Modified: 1234 later words\n", 1234},
    {"Larder-Modified: soon\n", 9000},
    {"x-amz-meta-a: Larder-Modified: 1234\n", 9000},
};

START_TEST(clients_see_a_kept_time)
{
    const struct meta meta = {.time_ms = 9000, .headers = times[_i].headers};
    ck_assert_uint_eq(meta_client_time_ms(&meta), times[_i].client_ms);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {too_many_runs_claim_no_etag, NULL};
    Suite *suite = suite_create("common/import_claim");
    TCase *claims = suite_case(suite, "claims", tests);
    tcase_add_loop_test(claims, a_valid_claim_is_read, 0, sizeof valid / sizeof *valid);
    tcase_add_loop_test(claims, an_invalid_claim_is_refused, 0, sizeof invalid / sizeof *invalid);
    tcase_add_loop_test(claims, equal_parts_form_a_run, 0, sizeof parts / sizeof *parts);
    tcase_add_loop_test(claims, clients_see_a_kept_time, 0, sizeof times / sizeof *times);
    return suite_run(suite);
}
