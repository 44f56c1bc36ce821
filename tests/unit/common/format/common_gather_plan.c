/*
 * The text of plans and proofs.
 *
 * A plan is a query that tells a volume server where the fragments of an object are:
 *
 *   gather=K-M-SIZE&md5=MD5&from=N-MD5-ADDRESS&from=...[&fragment=N | &proof]
 *
 * K and M are the numbers of data and parity fragments, and each `from` is a source of fragment N.
 * A proof is the response to `&proof`: empty lines, and then the MD5 of the gathered object.
 * check_plan() returns whether a query is a plan. If so, it also asserts that the plan is within
 * its limits and survives a round trip.
 */
#include "common/format/objects/key.h"
#include "common/http/http_head.h"
#include "tests/fuzz/gather_plan_checks.h"
#include "tests/unit/suite.h"

#define A      "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B      "0123456789abcdef0123456789abcdef"
#define OBJECT "gather=2-1-5000000000&md5=" A
#define PLAN   OBJECT "&from=3-" B "-%5B%3A%3A1%5D%3A1/sv00&from=1-" A "-a-b%3A1&fragment=2"

START_TEST(the_text_is_fixed)
{
    struct gather_plan plan;
    struct buf url = BUF_INIT;
    ck_assert(gather_plan_parse(PLAN "&avoid=x", strlen(PLAN "&avoid=x"), &plan));
    ck_assert_str_eq(plan.sources[0].address, "[::1]:1/sv00");
    ck_assert_str_eq(plan.manifest.fragments[2], B);
    gather_plan_put(&url, &plan);
    ck_assert_str_eq(buf_text(&url), "?" PLAN);
    buf_free(&url);
}
END_TEST

START_TEST(malformed_plans_are_refused)
{
    static const char *const queries[] = {
        "gather",                                 /* no value */
        "gather=2-1-5",                           /* no MD5 */
        "gather=2-3-5&md5=" A,                    /* more parity than data */
        "gather=2-1-0&md5=" A,                    /* an empty object */
        "gather=2-1-18446744073709551615&md5=" A, /* too large an object */
        OBJECT "a",                               /* an overlong MD5 */
        OBJECT "&fragment=0",                     /* fragments count from 1 */
        OBJECT "&fragment=4294967297",            /* 1 if cut to 32 bits */
        OBJECT "&from=0-" A "-a:1",               /* sources count from 1 */
        OBJECT "&from=4-" A "-a:1",               /* 2+1 has three fragments */
        OBJECT "&from=1-" A "-",                  /* no address */
        OBJECT "&from=1-" A "-a:1%00",            /* a NUL in the address */
        OBJECT "&from=1-" A "-a:1%0D%0A",         /* a line break in the address */
        OBJECT "&from=1-" A "-a:1@b:1",           /* a user in the address */
        PLAN "&from=1-" B "-c:1",                 /* two MD5s for fragment 1 */
        PLAN "&proof",                            /* both a fragment and a proof */
    };

    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++)
        ck_assert_msg(!check_plan(queries[i], strlen(queries[i])), "%s", queries[i]);
}
END_TEST

START_TEST(mutated_plans_keep_their_properties)
{
    static const char bytes[] = "0129af-&=%@? \n";
    unsigned seed = 1, accepted = 0;
    for (int i = 0; i < 10000; i++) {
        char text[] = PLAN;
        for (int j = 0; j <= i % 3; j++)
            text[(size_t)rand_r(&seed) % sizeof text] = bytes[(size_t)rand_r(&seed) % sizeof bytes];
        accepted += check_plan(text, i % 2 ? sizeof text - 1 : (size_t)rand_r(&seed) % sizeof text);
    }

    /* Both accepted and refused plans were common. */
    ck_assert(accepted > 500 && accepted < 9500);
}
END_TEST

START_TEST(the_largest_plan_has_every_fragment_and_fits_in_a_url)
{
    struct gather_plan plan = {.manifest = {.code = {8, 4}, .size = INT64_MAX, .md5 = A}};
    struct buf url = BUF_INIT;
    char address[GATHER_ADDRESS_SIZE - 1];
    memset(address, 'h', sizeof address);

    /* Offer three sources with the longest address for each fragment. */
    for (unsigned i = 0; i < 3 * FRAGMENTS_MAX; i++) {
        memcpy(plan.manifest.fragments[i / 3], B, sizeof B);
        gather_plan_add(&plan, i / 3 + 1, address, sizeof address);
    }
    ck_assert_uint_eq(plan.sources[GATHER_SOURCES_MAX - 1].number, FRAGMENTS_MAX);

    gather_plan_put(&url, &plan);
    ck_assert(check_plan(url.data + 1, url.len - 1));
    ck_assert_uint_lt(url.len, HTTP_URI_MAX - 2 * KEY_MAX);
    buf_free(&url);
}
END_TEST

START_TEST(only_a_complete_last_line_is_a_proof)
{
    static const char body[] = "\n\n" B "\nx";
    char md5[MD5_HEX + 1];

    /* Only the prefix that ends with the newline after the MD5 is accepted. */
    for (size_t len = 0; len < sizeof body; len++)
        ck_assert(gather_proof_parse(body, len, md5) == (len == MD5_HEX + 3));
    ck_assert_str_eq(md5, B);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gather_plan");
    (void)suite_case(suite, "gather_plan",
                     (const TTest *const[]){the_text_is_fixed, malformed_plans_are_refused,
                                            mutated_plans_keep_their_properties,
                                            the_largest_plan_has_every_fragment_and_fits_in_a_url,
                                            only_a_complete_last_line_is_a_proof, NULL});
    return suite_run(suite);
}
