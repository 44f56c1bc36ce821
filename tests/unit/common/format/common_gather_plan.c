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
#include "tests/unit/rows.h"

#define MD5_A  "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B  "0123456789abcdef0123456789abcdef"
#define OBJECT "gather=2-1-5000000000&md5=" MD5_A
/* This asks for fragment 2. Fragment 3 is at [::1]:1/sv00, and fragment 1 is at a-b:1. */
#define PLAN OBJECT "&from=3-" MD5_B "-%5B%3A%3A1%5D%3A1/sv00&from=1-" MD5_A "-a-b%3A1&fragment=2"

TEST(a_plan_is_written_as_it_was_read_without_other_parameters)
{
    struct gather_plan plan;
    struct buf url = {};
    ck_assert(gather_plan_parse(PLAN "&avoid=x", strlen(PLAN "&avoid=x"), &plan));
    ck_assert_str_eq(plan.sources[0].address, "[::1]:1/sv00");
    ck_assert_str_eq(plan.manifest.fragments[2], MD5_B); /* This is fragment 3. */
    gather_plan_put(&url, &plan);
    ck_assert_str_eq(buf_text(&url), "?" PLAN);
    buf_free(&url);
}

TEST(malformed_plans_are_refused)
{
    static const char *const queries[] = {
        "gather",                                     /* no value */
        "gather=2-1-5",                               /* no MD5 */
        "gather=2-3-5&md5=" MD5_A,                    /* more parity than data */
        "gather=2-1-0&md5=" MD5_A,                    /* an empty object */
        "gather=2-1-18446744073709551615&md5=" MD5_A, /* too large an object */
        OBJECT "a",                                   /* an overlong MD5 */
        OBJECT "&fragment=0",                         /* fragments count from 1 */
        OBJECT "&fragment=4294967297",                /* 1 if cut to 32 bits */
        OBJECT "&from=0-" MD5_A "-a:1",               /* sources count from 1 */
        OBJECT "&from=4-" MD5_A "-a:1",               /* 2+1 has three fragments */
        OBJECT "&from=1-" MD5_A "-",                  /* no address */
        OBJECT "&from=1-" MD5_A "-a:1%00",            /* a NUL in the address */
        OBJECT "&from=1-" MD5_A "-a:1%0D%0A",         /* a line break in the address */
        OBJECT "&from=1-" MD5_A "-a:1@b:1",           /* a user in the address */
        PLAN "&from=1-" MD5_B "-c:1",                 /* two MD5s for fragment 1 */
        PLAN "&proof",                                /* both a fragment and a proof */
    };

    FOR_EACH (query, queries)
        ck_assert_msg(!check_plan(*query, strlen(*query)), "%s", *query);
}

TEST(a_mutated_plan_is_refused_or_within_its_limits)
{
    enum { ROUNDS = 10000 };
    static const char replacements[] = "0129af-&=%@? \n"; /* The final NUL is used too. */
    unsigned seed = 1;
    unsigned accepted = 0;

    for (int round = 0; round < ROUNDS; round++) {
        char text[] = PLAN;
        int changes = 1 + round % 3;
        for (int i = 0; i < changes; i++) {
            size_t position = (size_t)rand_r(&seed) % sizeof text;
            text[position] = replacements[(size_t)rand_r(&seed) % sizeof replacements];
        }
        bool is_truncated = round % 2 == 0;
        size_t len = is_truncated ? (size_t)rand_r(&seed) % sizeof text : strlen(PLAN);

        if (check_plan(text, len))
            accepted++;
    }

    /* Both accepted and refused plans were common. */
    unsigned refused = ROUNDS - accepted;
    ck_assert_uint_gt(accepted, 500);
    ck_assert_uint_gt(refused, 500);
}

TEST(the_largest_plan_has_every_fragment_and_fits_in_a_url)
{
    struct gather_plan plan = {
        .manifest = {.code = {.data = 8, .parity = 4}, .size = INT64_MAX, .md5 = MD5_A}};
    struct buf url = {};
    char address[GATHER_ADDRESS_SIZE - 1];
    memset(address, 'h', sizeof address);

    /* Offer three sources with the longest address for each fragment. */
    for (unsigned number = 1; number <= FRAGMENTS_MAX; number++) {
        memcpy(plan.manifest.fragments[number - 1], MD5_B, sizeof MD5_B);
        for (int source = 0; source < 3; source++)
            gather_plan_add(&plan, number, address, sizeof address);
    }
    ck_assert_uint_eq(plan.sources[GATHER_SOURCES_MAX - 1].number, FRAGMENTS_MAX);

    gather_plan_put(&url, &plan);
    ck_assert(check_plan(url.data + 1, url.len - 1)); /* This skips the '?'. */
    ck_assert_uint_lt(url.len, HTTP_URI_MAX - 2 * KEY_MAX);
    buf_free(&url);
}

TEST(only_a_complete_last_line_is_a_proof)
{
    static const char body[] = "\n\n" MD5_B "\nx";
    char md5[MD5_HEX + 1];

    /* Only the prefix that ends with the newline after the MD5 is accepted. */
    const size_t proof_len = strlen("\n\n" MD5_B "\n");
    for (size_t len = 0; len <= strlen(body); len++)
        ck_assert(gather_proof_parse(body, len, md5) == (len == proof_len));
    ck_assert_str_eq(md5, MD5_B);
}

int main(void)
{
    return run_tests();
}
