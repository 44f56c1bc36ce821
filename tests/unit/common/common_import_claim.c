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
#include "tests/unit/rows.h"

#define MD5 "0123456789abcdef0123456789abcdef"

static const struct {
    const char *name, *text;
    uint64_t object_size, modified_ms;
    const char *etag, *runs;
} valid[] = {
    {"only the stamp", "STAMP", .object_size = 9, .modified_ms = 0, .etag = "", .runs = ""},
    {"the time 0", "STAMP 0", .object_size = 9, .modified_ms = 0, .etag = "", .runs = ""},
    {"a time", "STAMP 1577934245678", .object_size = 9, .modified_ms = 1577934245678, .etag = "",
     .runs = ""},
    {"an empty part", "STAMP 5 " MD5 "-1 1x0", .object_size = 0, .modified_ms = 5, .etag = MD5 "-1",
     .runs = " 1x0"},
    {"two runs", "STAMP 0 " MD5 "-4 3x10 1x7", .object_size = 37, .modified_ms = 0,
     .etag = MD5 "-4", .runs = " 3x10 1x7"},
    {"unknown sizes", "- 5 " MD5 "-3 ?", .object_size = 9, .modified_ms = 5, .etag = MD5 "-3",
     .runs = ""},
    {"the most parts", "STAMP 5 " MD5 "-10000 10000x2", .object_size = 20000, .modified_ms = 5,
     .etag = MD5 "-10000", .runs = " 10000x2"},
};

LOOP_TEST(a_valid_claim_is_read, ROW_COUNT(valid))
{
    struct import_claim claim;
    ck_assert_msg(import_claim_parse(&claim, valid[_i].text, valid[_i].object_size), "%s",
                  valid[_i].name);
    ck_assert_uint_eq(claim.modified_ms, valid[_i].modified_ms);
    ck_assert_str_eq(claim.etag, valid[_i].etag);
    ck_assert_str_eq(claim.runs, valid[_i].runs);
}

/* Each invalid claim is for an object of this size. */
enum { OBJECT_SIZE = 10 };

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
    "STAMP 5 " MD5 " ?",                       /* unknown sizes, but no number of parts */
    "STAMP 5 " MD5 "-2 1x5 ?",                 /* some unknown sizes */
    "STAMP 5 " MD5 "-1 1x9",                   /* too few bytes */
    "STAMP 5 " MD5 "-1 1x11",                  /* too many bytes */
    "STAMP 5 " MD5 "-1 2x5",                   /* more parts than the ETag has */
    "STAMP 5 " MD5 "-3 2x5",                   /* fewer parts than the ETag has */
    "STAMP 5 " MD5 "-1 0x5 1x10",              /* an empty run */
    "STAMP 5 " MD5 "-1 1x10 more",             /* trailing text */
    "STAMP 5 " MD5 "-2 2x9223372036854775813", /* a size that wraps around to 10 */
};

LOOP_TEST(an_invalid_claim_is_refused, ROW_COUNT(invalid))
{
    struct import_claim claim;
    ck_assert_msg(!import_claim_parse(&claim, invalid[_i], OBJECT_SIZE), "%s", invalid[_i]);
}

static const struct {
    const char *etag;
    uint64_t ends[4]; /* The offset at which each part ends. */
    const char *text;
} parts[] = {
    {.etag = MD5 "-1", .ends = {7}, .text = " " MD5 "-1 1x7"},
    {.etag = MD5 "-3", .ends = {5, 10, 15}, .text = " " MD5 "-3 3x5"},
    {.etag = MD5 "-4", .ends = {6, 11, 16, 17}, .text = " " MD5 "-4 1x6 2x5 1x1"},
    {.etag = "other-2", .ends = {5, 10}, .text = ""}, /* An ETag without an MD5 is not claimed. */
};

LOOP_TEST(equal_parts_form_a_run, ROW_COUNT(parts))
{
    SCOPED_BUF text = {};
    import_claim_add_parts(&text, parts[_i].etag, parts[_i].ends);
    ck_assert_str_eq(buf_text(&text), parts[_i].text);
}

/* Every part has another size, so the runs would be too long for a header. */
TEST(too_many_runs_claim_no_etag)
{
    SCOPED_BUF text = {};
    uint64_t ends[1000];
    for (uint64_t i = 0; i < 1000; i++)
        ends[i] = i * i;

    buf_adds(&text, "STAMP 5");
    import_claim_add_parts(&text, MD5 "-1000", ends);
    ck_assert_str_eq(buf_text(&text), "STAMP 5");
}

enum { STORED_MS = 9000 };

static const struct {
    const char *name, *headers;
    uint64_t client_ms;
} times[] = {
    {"no header", "", STORED_MS},
    {"a kept time", "Larder-Modified: 1234\n", 1234},
    {"more headers and words", "Expires: 0\nLarder-Modified: 1234 later words\n", 1234},
    {"no number", "Larder-Modified: soon\n", STORED_MS},
    {"the text in a user's header", "x-amz-meta-a: Larder-Modified: 1234\n", STORED_MS},
};

LOOP_TEST(clients_see_a_kept_time, ROW_COUNT(times))
{
    const struct meta meta = {.time_ms = STORED_MS, .headers = times[_i].headers};
    ck_assert_msg(meta_client_time_ms(&meta) == times[_i].client_ms, "%s", times[_i].name);
}

int main(void)
{
    return run_tests();
}
