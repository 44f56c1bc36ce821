/*
 * Which waits make a source slow. Each source's address is its position, as a digit.
 *
 * A source is a server from which a fragment of a coded object is read. It is slow if it has caused
 * two long waits in a row, of at least 250 ms each, and if most other sources are four times as
 * fast. Sets of sources are bit masks, in which bit N stands for source N.
 */
#include "common/format/erasure/gather_plan.h"
#include "common/gather/slow_sources.h"
#include "tests/unit/suite.h"

#define SOURCE(n) (1U << (n))
enum { ALL_SIX = 0x3f }; /* The sources of the code 4+2. */

static struct slow_sources *slow;
static struct gather_plan plan;
static uint64_t now_ms;

static void begin(struct code code)
{
    slow_sources_free(slow);
    slow = slow_sources_new();
    now_ms = 1000;
    plan = (struct gather_plan){.manifest.code = code};
    for (unsigned i = 0; i < code_fragments(code); i++)
        gather_plan_add(&plan, i + 1, &"0123456789"[i], 1);
}

/* The sources in the set all keep a reader waiting at the same time. */
static void wait_for(unsigned sources, uint64_t wait_ms)
{
    now_ms += wait_ms;
    for (size_t i = 0; i < plan.count; i++)
        if (sources >> i & 1)
            slow_sources_note_wait(slow, plan.sources[i].address, wait_ms, now_ms);
}

static unsigned slow_set(void)
{
    return slow_sources_find(slow, &plan, now_ms);
}

START_TEST(test_two_long_waits_make_a_source_slow_for_a_while)
{
    begin((struct code){4, 2});
    wait_for(ALL_SIX, 100);

    /* A source is slow after its second long wait. */
    wait_for(SOURCE(1), 600);
    ck_assert_uint_eq(slow_set(), 0);
    wait_for(SOURCE(1) | SOURCE(4), 600);
    ck_assert_uint_eq(slow_set(), SOURCE(1));
    wait_for(SOURCE(4), 600);
    ck_assert_uint_eq(slow_set(), SOURCE(1) | SOURCE(4));

    /* After 30 seconds, its waits are forgotten. */
    now_ms += 30000;
    ck_assert_uint_eq(slow_set(), 0);
    wait_for(SOURCE(1), 600);
    ck_assert_uint_eq(slow_set(), 0);
}
END_TEST

/* Waits that overlap count once. A wait of 249 ms is not long, and a response without a long wait
 * ends the series. */
START_TEST(test_single_delays_make_no_source_slow)
{
    begin((struct code){4, 2});
    for (int delay = 0; delay < 5; delay++) {
        wait_for(SOURCE(0), 900);
        slow_sources_note_wait(slow, "0", 700, now_ms + 5); /* Another reader has met it too. */
        wait_for(SOURCE(0), 249);
        ck_assert_uint_eq(slow_set(), 0);
        slow_sources_note_response(slow, "0", 249);
    }
}
END_TEST

START_TEST(test_a_past_delay_of_the_others_does_not_hide_a_slow_source)
{
    begin((struct code){4, 2});
    wait_for(ALL_SIX, 500);
    wait_for(SOURCE(0), 600);
    ck_assert_uint_eq(slow_set(), 0);
    /* Two fast responses from each of the other five sources lower their average waits. */
    for (size_t i = 0; i < 10; i++)
        slow_sources_note_response(slow, plan.sources[1 + i % 5].address, 5);
    ck_assert_uint_eq(slow_set(), SOURCE(0));
}
END_TEST

/* Source 0 has long waits, but the other data sources are not four times as fast. */
START_TEST(test_an_even_load_makes_no_source_slow)
{
    static const struct code codes[] = {{2, 1}, {2, 2}, {4, 2}, {4, 4}, {8, 2}};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        begin(codes[i]);
        for (int read = 0; read < 5; read++) {
            wait_for((1U << codes[i].data) - 1, 200); /* Nobody reads the parity. */
            wait_for(SOURCE(0), 600);
            ck_assert_uint_eq(slow_set(), 0);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slow sources");
    (void)suite_case(
        suite, "waits",
        (const TTest *const[]){test_two_long_waits_make_a_source_slow_for_a_while,
                               test_single_delays_make_no_source_slow,
                               test_a_past_delay_of_the_others_does_not_hide_a_slow_source,
                               test_an_even_load_makes_no_source_slow, NULL});
    return suite_run(suite);
}
