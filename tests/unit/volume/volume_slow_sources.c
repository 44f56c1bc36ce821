/*
 * Which waits make a source slow. Each source's address is its position, as a digit.
 *
 * A source is a server from which a fragment of a coded object is read. It is slow if it has caused
 * two long waits in a row, of at least 250 ms each, and if most other sources are four times as
 * fast. Sets of sources are bit masks, in which bit N stands for source N.
 */
#include "common/format/erasure/gather_plan.h"
#include "common/gather/slow_sources.h"
#include "tests/unit/rows.h"

#define SOURCE(n) (1U << (n))
enum { ALL_SIX = 0x3f, NO_SOURCE = 0 }; /* The code 4+2 has six sources. */
enum { LONG_WAIT_MS = 250, FORGET_AFTER_MS = 30000 };

static const struct code four_plus_two = {.data = 4, .parity = 2};

static struct slow_sources *slow;
static struct gather_plan plan;
static uint64_t now_ms;

/* Forgets all waits, and makes a plan with one source for each fragment of the code. */
static void start_with_code(struct code code)
{
    slow_sources_free(slow);
    slow = slow_sources_new();
    now_ms = 1000;
    plan = (struct gather_plan){.manifest.code = code};
    for (unsigned i = 0; i < code_fragments(code); i++) {
        static const char digits[] = "0123456789";
        unsigned fragment = i + 1;
        gather_plan_add(&plan, fragment, &digits[i], /* address length */ 1);
    }
}

/* The sources in the set all keep a reader waiting at the same time, and the clock advances. */
static void keep_reader_waiting(unsigned sources, uint64_t wait_ms)
{
    now_ms += wait_ms;
    for (size_t i = 0; i < plan.count; i++)
        if (sources & SOURCE(i))
            slow_sources_note_wait(slow, plan.sources[i].address, wait_ms, now_ms);
}

static unsigned find_slow_sources(void)
{
    return slow_sources_find(slow, &plan, now_ms);
}

TEST(two_long_waits_make_a_source_slow_for_a_while)
{
    start_with_code(four_plus_two);
    keep_reader_waiting(ALL_SIX, 100);

    /* A source is slow after its second long wait. */
    keep_reader_waiting(SOURCE(1), 600);
    ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);
    keep_reader_waiting(SOURCE(1) | SOURCE(4), 600);
    ck_assert_uint_eq(find_slow_sources(), SOURCE(1));
    keep_reader_waiting(SOURCE(4), 600);
    ck_assert_uint_eq(find_slow_sources(), SOURCE(1) | SOURCE(4));

    /* After 30 seconds, its waits are forgotten. */
    now_ms += FORGET_AFTER_MS;
    ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);
    keep_reader_waiting(SOURCE(1), 600);
    ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);
}

/* Waits that overlap count once. A wait of 249 ms is not long, and a response without a long wait
 * ends the series. */
TEST(single_delays_make_no_source_slow)
{
    start_with_code(four_plus_two);
    for (int delay = 0; delay < 5; delay++) {
        keep_reader_waiting(SOURCE(0), 900);
        slow_sources_note_wait(slow, "0", 700, now_ms + 5); /* Another reader has met it too. */
        keep_reader_waiting(SOURCE(0), LONG_WAIT_MS - 1);
        ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);
        slow_sources_note_response(slow, "0", LONG_WAIT_MS - 1);
    }
}

TEST(a_past_delay_of_the_others_does_not_hide_a_slow_source)
{
    start_with_code(four_plus_two);
    keep_reader_waiting(ALL_SIX, 500);
    keep_reader_waiting(SOURCE(0), 600);
    ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);

    /* Two fast responses from each of the other five sources lower their average waits. */
    for (int round = 0; round < 2; round++)
        for (size_t source = 1; source < plan.count; source++)
            slow_sources_note_response(slow, plan.sources[source].address, /* longest_ms */ 5);
    ck_assert_uint_eq(find_slow_sources(), SOURCE(0));
}

/* Source 0 has long waits, but the other data sources are not four times as fast. */
TEST(an_even_load_makes_no_source_slow)
{
    static const struct code codes[] = {{.data = 2, .parity = 1},
                                        {.data = 2, .parity = 2},
                                        {.data = 4, .parity = 2},
                                        {.data = 4, .parity = 4},
                                        {.data = 8, .parity = 2}};

    FOR_EACH (code, codes) {
        start_with_code(*code);
        unsigned data_sources = SOURCE(code->data) - 1;
        for (int read = 0; read < 5; read++) {
            keep_reader_waiting(data_sources, 200); /* Nobody reads the parity. */
            keep_reader_waiting(SOURCE(0), 600);
            ck_assert_uint_eq(find_slow_sources(), NO_SOURCE);
        }
    }
}

int main(void)
{
    return run_tests();
}
