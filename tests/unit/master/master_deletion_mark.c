/*
 * The deletion mark among a bucket's settings.
 *
 * A DeleteBucket in progress stores a *deletion mark*, which is the Unix time in milliseconds at
 * which it was made. A mark is *stale* if its request is presumed to have died.
 */
#include <string.h>

#include "master/buckets/deletion_mark.h"
#include "master/buckets/value.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

TEST(only_a_positive_number_is_a_mark)
{
    static const struct {
        const char *name;
        const char *json;
        uint64_t mark;
        bool unknown; /* The master cannot understand the settings. */
    } cases[] = {
        {.name = "no mark", .json = "{\"number\":1}", .mark = DELETION_MARK_NONE},
        {.name = "a cancelled deletion",
         .json = "{\"number\":1,\"deleting\":\"1\"}",
         .mark = DELETION_MARK_CANCELLED},
        {.name = "a time",
         .json = "{\"number\":1,\"deleting\":\"1800000000000\"}",
         .mark = 1800000000000},
        {.name = "zero",
         .json = "{\"number\":1,\"deleting\":\"0\"}",
         .mark = DELETION_MARK_NONE,
         .unknown = true},
        {.name = "not a number",
         .json = "{\"number\":1,\"deleting\":\"yes\"}",
         .mark = DELETION_MARK_NONE,
         .unknown = true},
    };

    FOR_EACH (row, cases) {
        struct setting_error error;
        struct bucket_settings *settings =
            settings_decode("b", row->json, strlen(row->json), &error);

        ck_row(settings != NULL);
        ck_row(deletion_mark_of(settings) == row->mark);
        ck_row(settings->unknown == row->unknown);
        /* A bucket exists for as long as it has a mark. */
        if (row->mark != DELETION_MARK_NONE)
            ck_row(bucket_settings_keep_bucket(settings));
        bucket_settings_release(settings);
    }
}

TEST(a_mark_is_stale_after_its_lifetime_or_a_failover)
{
    enum { NOW = 1000000, LIFETIME = DELETION_MARK_LIFETIME_MS };
    static const struct {
        const char *name;
        uint64_t mark;
        uint64_t leader_since; /* When this master became the leader. */
        bool stale;
    } cases[] = {
        {"a new mark", .mark = NOW, .stale = false},
        {"at the end of its lifetime", .mark = NOW - LIFETIME, .stale = false},
        {"after its lifetime", .mark = NOW - LIFETIME - 1, .stale = true},
        {"another shard's clock is ahead", .mark = NOW + LIFETIME, .stale = false},
        {"that clock is too far ahead", .mark = NOW + LIFETIME + 1, .stale = true},
        {"made under this leader", .mark = NOW - 10, .leader_since = NOW - 10, .stale = false},
        {"made under an earlier leader", .mark = NOW - 10, .leader_since = NOW - 9, .stale = true},
        {"the clock was set back", .mark = NOW - 10, .leader_since = NOW + 5000, .stale = false},
    };

    FOR_EACH (row, cases)
        ck_row(deletion_mark_is_stale(row->mark, row->leader_since, NOW) == row->stale);
}

int main(void)
{
    return run_tests();
}
