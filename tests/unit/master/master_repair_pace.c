/*
 * The pace of repair, with a simulated clock, simulated disks and simulated clients.
 *
 * The *window* is the number of repairs in progress. It grows while repairs are quick, but is at
 * least MIN_ALONE without clients. The *share* (--repair-share) is the percentage of their
 * throughput that clients may lose. Repair pauses if they lose more, and also briefly to measure
 * their rate without it.
 */
#include <sys/param.h>

#include "master/repair/repair_pace.h"
#include "tests/unit/suite.h"

enum { TICK_MS = 250, MIN_ALONE = 32, MIN_WITH_CLIENTS = 8, MINUTE_MS = 60000 };

/* The disks complete one repair at a time, in the order in which they began. */
static struct {
    struct repair_pace pace;
    uint64_t now;
    double repair_rate;            /* The repairs per second that the disks can complete. */
    double free_rate, slowed_rate; /* Requests per second, without and with a repair. */
    /* If not 0, the clients keep this many requests in progress, and the disks divide their time
     * evenly between these and the repairs. `slowed_rate` is then unused. */
    double clients;
    unsigned quick_per_slow; /* For each repair, other disks complete this many at once. */
    bool failing;
    uint64_t began[REPAIR_PACE_WINDOW_MAX];
    size_t first, count; /* The repairs in progress, as a ring in `began`. */
    double repair_progress, request_progress;
    double repaired, requests; /* The rates per second during the last run(). */
    uint64_t slowest_ms;       /* The longest repair of the last run(). */
} world;

static void create_world(unsigned share, double repair_rate, double free_rate, double slowed_rate)
{
    world = (__typeof__(world)){.pace.share = share,
                                .now = 1700000000000,
                                .repair_rate = repair_rate,
                                .free_rate = free_rate,
                                .slowed_rate = slowed_rate};
}

static void tick(void)
{
    const struct repair_pace_tick tick = {.wall_ms = world.now,
                                          .elapsed_ms = TICK_MS,
                                          .requests = (uint64_t)world.request_progress,
                                          .min_alone = MIN_ALONE,
                                          .min_with_clients = MIN_WITH_CLIENTS};
    world.request_progress -= (double)tick.requests;
    repair_pace_tick(&world.pace, &tick);
}

static void end_repair(void)
{
    uint64_t took_ms = world.now - world.began[world.first++ % REPAIR_PACE_WINDOW_MAX];
    world.count--;
    world.slowest_ms = MAX(world.slowest_ms, took_ms);
    repair_pace_end(&world.pace, took_ms, true, !world.failing);
}

/* Simulates this many milliseconds, with an endless supply of repairs. The results cover only the
 * last call, so a test can let the pace settle in one call and measure it in the next. */
static void run(uint64_t ms)
{
    world.repaired = world.requests = 0;
    world.slowest_ms = 0;
    for (uint64_t i = 0; i < ms; i++) {
        double rate = world.count ? world.slowed_rate : world.free_rate;
        double repair_rate = world.repair_rate;
        if (world.clients > 0) {
            double clients_part = world.clients / (world.clients + (double)world.count);
            rate = world.free_rate * clients_part;
            repair_rate *= 1 - clients_part;
        }
        world.requests += rate / (double)ms;
        world.request_progress += rate / 1000;
        world.repair_progress = world.count ? world.repair_progress + repair_rate / 1000 : 0;
        if (++world.now % TICK_MS == 0)
            tick();
        while (world.count && world.repair_progress >= 1) {
            world.repair_progress--;
            world.repaired += 1000 / (double)ms;
            end_repair();
        }
        while (world.count < repair_pace_limit(&world.pace)) {
            ck_assert_uint_lt(world.count, REPAIR_PACE_WINDOW_MAX);
            world.began[(world.first + world.count++) % REPAIR_PACE_WINDOW_MAX] = world.now;
            for (unsigned j = 0; j < world.quick_per_slow; j++) {
                repair_pace_begin(&world.pace);
                repair_pace_end(&world.pace, 1, true, true);
            }
            repair_pace_begin(&world.pace);
        }
    }
}

START_TEST(the_window_follows_the_speed_of_the_disks)
{
    static const double rates[] = {50, 400, 5000};
    create_world(20, rates[_i], 0, 0);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.99 * rates[_i]);
    ck_assert_uint_le(world.slowest_ms, 2000);
    /* The window holds about one second of work. */
    double expected = MIN(rates[_i], (double)REPAIR_PACE_WINDOW_MAX);
    ck_assert_double_eq_tol((double)world.count, expected, 0.2 * expected);

    /* When the disks become slow, the window shrinks to its minimum. */
    world.repair_rate = 10;
    run(5ULL * MINUTE_MS);
    ck_assert_uint_eq(world.count, MIN_ALONE);
}
END_TEST

START_TEST(one_slow_disk_does_not_collect_a_wide_window)
{
    create_world(20, 50, 0, 0);
    world.quick_per_slow = 20;
    run(MINUTE_MS);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.99 * 50);
    ck_assert_uint_le(world.slowest_ms, 3000);
}
END_TEST

START_TEST(quick_failures_do_not_widen_the_window)
{
    create_world(20, 5000, 0, 0);
    world.failing = true;
    run(2000);
    ck_assert_uint_eq(world.count, MIN_ALONE);
}
END_TEST

START_TEST(the_next_repairs_start_with_a_narrow_window)
{
    create_world(20, 5000, 0, 0);
    run(2000);
    repair_pace_reset_window(&world.pace);
    ck_assert_uint_eq(repair_pace_limit(&world.pace), MIN_ALONE);
}
END_TEST

START_TEST(clients_that_lose_nothing_hardly_slow_repair)
{
    static const double rates[] = {1, 100, 20000};
    create_world(20, 200, rates[_i], rates[_i]);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.9 * 200);
}
END_TEST

/* The repair is at full speed before the clients come, and again after they have gone. */
START_TEST(busy_clients_lose_the_share)
{
    static const unsigned shares[] = {5, 20, 50, 100};
    double share = shares[_i] / 100.0;
    create_world(shares[_i], 200, 0, 0);
    run(MINUTE_MS / 4);
    world.free_rate = 300;
    world.slowed_rate = 15;
    run(MINUTE_MS / 4);
    run(5ULL * MINUTE_MS);
    ck_assert_double_eq_tol(world.requests / 300, 1 - share, 0.06);
    ck_assert_double_ge(world.repaired, 0.7 * share * 200);
    world.free_rate = world.slowed_rate = 0;
    run(5000);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.99 * 200);
}
END_TEST

/* Beside these clients, even the fewest repairs take more than a second. */
START_TEST(many_clients_do_not_crowd_out_repair)
{
    static const unsigned shares[] = {10, 20, 40};
    double share = shares[_i] / 100.0;
    create_world(shares[_i], 40, 400, 0);
    world.clients = 40;
    run(MINUTE_MS / 2);
    run(5ULL * MINUTE_MS);
    ck_assert_double_eq_tol(world.requests / 400, 1 - share, 0.06);
    ck_assert_double_ge(world.repaired, 0.8 * share * 40);
}
END_TEST

/* The repairs are so slow beside these clients that a short pause never sees the last one end. Each
 * run lets the clients arrive one second later. */
START_TEST(clients_that_arrive_during_a_repair_are_measured)
{
    create_world(10, 10, 0, 0);
    run(MINUTE_MS / 4 + (uint64_t)_i * 1000);
    world.free_rate = 400;
    world.clients = 32;
    run(MINUTE_MS / 2);

    run(2ULL * MINUTE_MS);

    ck_assert_double_ge(world.requests / 400, 0.8);
    ck_assert_double_ge(world.repaired, 0.05 * 10);
}
END_TEST

START_TEST(clients_that_left_before_the_repair_cause_no_pause)
{
    create_world(20, 200, 0, 0);
    /* Clients are busy for ten ticks and absent for two, before the first repair begins. */
    for (unsigned i = 0; i < 12; i++) {
        world.now += TICK_MS;
        world.request_progress = i < 10 ? 5000 : 0;
        tick();
    }
    run(3000);
    ck_assert_double_ge(world.repaired, 0.99 * 200);
}
END_TEST

/* That clients want less than before is not a loss. */
START_TEST(repair_speeds_up_when_the_load_falls)
{
    create_world(20, 200, 3000, 100);
    run(MINUTE_MS);
    world.free_rate = 100;
    run(MINUTE_MS / 4);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.9 * 200);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {clients_that_left_before_the_repair_cause_no_pause,
                                  one_slow_disk_does_not_collect_a_wide_window,
                                  quick_failures_do_not_widen_the_window,
                                  the_next_repairs_start_with_a_narrow_window,
                                  repair_speeds_up_when_the_load_falls,
                                  NULL};
    Suite *suite = suite_create("master_repair_pace");
    TCase *pace = suite_case(suite, "pace", tests);
    tcase_add_loop_test(pace, the_window_follows_the_speed_of_the_disks, 0, 3);
    tcase_add_loop_test(pace, clients_that_lose_nothing_hardly_slow_repair, 0, 3);
    tcase_add_loop_test(pace, busy_clients_lose_the_share, 0, 4);
    tcase_add_loop_test(pace, many_clients_do_not_crowd_out_repair, 0, 3);
    tcase_add_loop_test(pace, clients_that_arrive_during_a_repair_are_measured, 0, 12);
    return suite_run(suite);
}
