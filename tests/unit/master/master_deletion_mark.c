/*
 * The deletion mark among a bucket's settings.
 *
 * A DeleteBucket in progress stores a *deletion mark*, which is the Unix time in milliseconds at
 * which it was made. A mark is *stale* if its request is presumed to have died.
 */
#include <string.h>

#include "master/buckets/deletion_mark.h"
#include "master/buckets/value.h"
#include "tests/unit/suite.h"

START_TEST(only_a_positive_number_is_a_mark)
{
    static const struct {
        const char *json;
        uint64_t mark;
        bool unknown; /* The master cannot understand the settings. */
    } cases[] = {
        {"{\"number\":1}", DELETION_MARK_NONE, false},
        {"{\"number\":1,\"deleting\":\"1\"}", DELETION_MARK_CANCELLED, false},
        {"{\"number\":1,\"deleting\":\"1800000000000\"}", 1800000000000, false},
        {"{\"number\":1,\"deleting\":\"0\"}", DELETION_MARK_NONE, true},
        {"{\"number\":1,\"deleting\":\"yes\"}", DELETION_MARK_NONE, true},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct setting_error error;
        struct bucket_settings *settings =
            settings_decode("b", cases[i].json, strlen(cases[i].json), &error);
        ck_assert_ptr_nonnull(settings);
        ck_assert_uint_eq(deletion_mark_of(settings), cases[i].mark);
        ck_assert(settings->unknown == cases[i].unknown);
        /* A bucket exists for as long as it has a mark. */
        ck_assert(!cases[i].mark || bucket_settings_keep_bucket(settings));
        bucket_settings_release(settings);
    }
}
END_TEST

START_TEST(a_mark_is_stale_after_its_lifetime_or_a_failover)
{
    enum { NOW = 1000000, LIFETIME = DELETION_MARK_LIFETIME_MS };
    static const struct {
        uint64_t mark;
        uint64_t leading_ms; /* When this master became the leader. */
        bool stale;
    } cases[] = {
        {NOW, 0, false},
        {NOW - LIFETIME, 0, false},
        {NOW - LIFETIME - 1, 0, true},
        {NOW + LIFETIME, 0, false}, /* Another shard's clock is ahead. */
        {NOW + LIFETIME + 1, 0, true},
        {NOW - 10, NOW - 10, false},
        {NOW - 10, NOW - 9, true},     /* The mark was made under an earlier leader. */
        {NOW - 10, NOW + 5000, false}, /* The clock has been set back. */
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(deletion_mark_is_stale(cases[i].mark, cases[i].leading_ms, NOW) ==
                          cases[i].stale,
                      "case %zu", i);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_a_positive_number_is_a_mark,
                                  a_mark_is_stale_after_its_lifetime_or_a_failover, NULL};
    Suite *suite = suite_create("master_deletion_mark");
    suite_case(suite, "marks", tests);
    return suite_run(suite);
}
