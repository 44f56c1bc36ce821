/* The names of an off-site copy's nights, and the choice of nights to keep. */
#include "tests/unit/rows.h"
#include "tools/larder/offsite/copy/night_rules.h"

/* Nights are kept for 30 days, and the gaps between them must add up to that too. At any age, the
 * newest complete night stays, and so does the last night of each of the 7 latest days that have
 * one. Nights in the future stay too, but displace no others. An incomplete night that is neither
 * the first nor the last of its day is dropped once 7 nights follow it. */
TEST(pruning_drops_only_old_or_redundant_nights)
{
    enum { TODAY = 1000, KEEP_SECONDS = 30 * 86400, NIGHTS_MAX = 20 };
    static const struct {
        const char *name;
        struct {
            int age_days;
            enum { COMPLETE = 1, INCOMPLETE } kind; /* The list ends at an entry without a kind. */
            enum { KEPT, DROPPED } fate;
        } nights[NIGHTS_MAX];
    } rows[] = {
        {.name = "usual",
         .nights = {{31, COMPLETE, DROPPED},
                    {29, COMPLETE, KEPT},
                    {22, COMPLETE, KEPT},
                    {15, COMPLETE, KEPT},
                    {7, COMPLETE, KEPT},
                    {6, COMPLETE, KEPT},
                    {5, COMPLETE, KEPT},
                    {4, COMPLETE, KEPT},
                    {3, COMPLETE, KEPT},
                    {2, COMPLETE, KEPT},
                    {1, COMPLETE, KEPT},
                    {1, COMPLETE, KEPT}}},
        {.name = "a disk that was unused for 90 days",
         .nights = {{113, COMPLETE, DROPPED},
                    {105, COMPLETE, KEPT},
                    {97, COMPLETE, KEPT},
                    {96, COMPLETE, KEPT},
                    {95, COMPLETE, KEPT},
                    {94, COMPLETE, KEPT},
                    {93, COMPLETE, KEPT},
                    {92, COMPLETE, KEPT},
                    {91, COMPLETE, KEPT},
                    {91, COMPLETE, KEPT},
                    {0, COMPLETE, KEPT}}},
        {.name = "long incomplete",
         .nights = {{122, COMPLETE, DROPPED},
                    {114, COMPLETE, KEPT},
                    {106, COMPLETE, KEPT},
                    {98, COMPLETE, KEPT},
                    {90, COMPLETE, KEPT},
                    {80, INCOMPLETE, KEPT},
                    {7, INCOMPLETE, KEPT},
                    {6, INCOMPLETE, KEPT},
                    {5, INCOMPLETE, KEPT},
                    {4, INCOMPLETE, KEPT},
                    {3, INCOMPLETE, KEPT},
                    {2, INCOMPLETE, KEPT},
                    {1, INCOMPLETE, KEPT}}},
        {.name = "retries",
         .nights = {{90, COMPLETE, KEPT},
                    {80, COMPLETE, KEPT},
                    {1, INCOMPLETE, KEPT},
                    {1, INCOMPLETE, DROPPED},
                    {1, COMPLETE, KEPT},
                    {1, INCOMPLETE, DROPPED},
                    {1, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, DROPPED},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT},
                    {0, INCOMPLETE, KEPT}}},
        {.name = "wrong clock",
         .nights = {{91, COMPLETE, KEPT},
                    {90, COMPLETE, KEPT},
                    {-1, COMPLETE, KEPT},
                    {-2, COMPLETE, KEPT},
                    {-3, COMPLETE, KEPT},
                    {-4, COMPLETE, KEPT},
                    {-5, COMPLETE, KEPT},
                    {-6, COMPLETE, KEPT},
                    {-7, COMPLETE, KEPT}}},
    };
    const uint64_t now_ms = (uint64_t)TODAY * NIGHT_DAY_MS + 60000; /* A minute into the day. */

    FOR_EACH (row, rows) {
        struct night items[NIGHTS_MAX];
        struct nights nights = {.items = items};
        for (size_t i = 0; row->nights[i].kind; i++) {
            /* The nights of one day are a second apart. */
            uint64_t day = (uint64_t)(TODAY - row->nights[i].age_days);
            items[i] = night_of(day * NIGHT_DAY_MS + i * 1000, row->nights[i].kind == COMPLETE);
            nights.count++;
        }
        nights_measure(&nights);

        for (size_t i = 0; i < nights.count; i++) {
            bool is_kept = night_is_kept(&nights, i, now_ms, KEEP_SECONDS);
            ck_row(is_kept == (row->nights[i].fate == KEPT));
        }
    }
}

TEST(the_name_of_a_night_says_whether_it_is_complete)
{
    struct night night;
    ck_assert(night_parse("2030-01-30T03:00:05Z", &night));
    ck_assert(night.is_complete);

    ck_assert(night_parse("2030-01-31T03:00:05Z-incomplete", &night));
    ck_assert(!night.is_complete);
}

TEST(other_names_are_not_nights)
{
    struct night night;
    ck_assert(!night_parse("2030-01-31T03:00:05Z.mine", &night));
    ck_assert(!night_parse(".unfinished", &night));
}

TEST(a_time_selects_the_newest_night_that_is_not_later)
{
    struct night items[2];
    struct night *older = &items[0];
    struct night *newer = &items[1];
    ck_assert(night_parse("2030-01-30T03:00:05Z", older));
    ck_assert(night_parse("2030-01-31T03:00:05Z-incomplete", newer));
    const struct nights nights = {.items = items, .count = 2};

    ck_assert_ptr_null(night_before(&nights, older->time_ms - 1));
    ck_assert_ptr_eq(night_before(&nights, newer->time_ms - 1), older);
    ck_assert_ptr_eq(night_before(&nights, newer->time_ms), newer);
}

int main(void)
{
    return run_tests();
}
