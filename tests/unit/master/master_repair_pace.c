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
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { TICK_MS = 250, MIN_ALONE = 32, MIN_WITH_CLIENTS = 8, MINUTE_MS = 60000 };

/* The simulation. The disks complete one repair at a time, in the order in which they began. */
static struct {
    struct repair_pace pace;
    uint64_t now;
    double repair_rate;            /* The repairs per second that the disks can complete. */
    double free_rate, slowed_rate; /* The clients' requests per second, without and with repair. */
    /* If not 0, the clients keep this many requests in progress, and the disks divide their time
     * evenly between these and the repairs. `slowed_rate` is then unused. */
    double clients;
    unsigned quick_per_slow; /* For each repair, other disks complete this many at once. */
    bool failing;            /* Every repair fails. */
    uint64_t began[REPAIR_PACE_WINDOW_MAX];
    size_t first, count;       /* The repairs in progress, as a ring in `began`. */
    double repair_progress;    /* The completed part of the oldest repair. */
    double request_progress;   /* The requests that the pace has not been told about yet. */
    double repaired, requests; /* The rates per second during the last run(). */
    uint64_t slowest_ms;       /* The longest repair of the last run(). */
} world;

enum { SHARE = 20 }; /* The share in the tests that do not vary it. */

/* Starts a simulation without clients. */
static void create_world(unsigned share, double repair_rate)
{
    world = (typeof(world)){.pace.share = share, .now = 1700000000000, .repair_rate = repair_rate};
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

static void begin_repair(void)
{
    ck_assert_uint_lt(world.count, REPAIR_PACE_WINDOW_MAX);
    world.began[(world.first + world.count) % REPAIR_PACE_WINDOW_MAX] = world.now;
    world.count++;
    repair_pace_begin(&world.pace);
}

static void report_end(uint64_t took_ms, bool succeeded)
{
    const bool is_small_object = true;
    repair_pace_end(&world.pace, took_ms, is_small_object, succeeded);
}

static void end_oldest_repair(void)
{
    uint64_t took_ms = world.now - world.began[world.first % REPAIR_PACE_WINDOW_MAX];
    world.first++;
    world.count--;
    world.slowest_ms = MAX(world.slowest_ms, took_ms);
    report_end(took_ms, !world.failing);
}

static void run_quick_repair(void)
{
    const uint64_t took_ms = 1;
    repair_pace_begin(&world.pace);
    report_end(took_ms, true);
}

/* Simulates this many milliseconds, with an endless supply of repairs. The results cover only the
 * last call, so a test can let the pace settle in one call and measure it in the next. */
static void run(uint64_t ms)
{
    world.repaired = 0;
    world.requests = 0;
    world.slowest_ms = 0;
    for (uint64_t i = 0; i < ms; i++) {
        /* The clients and the oldest repair advance by one millisecond. */
        double request_rate = world.count ? world.slowed_rate : world.free_rate;
        double repair_rate = world.repair_rate;
        if (world.clients > 0) {
            double clients_part = world.clients / (world.clients + (double)world.count);
            request_rate = world.free_rate * clients_part;
            repair_rate *= 1 - clients_part;
        }
        world.requests += request_rate / (double)ms;
        world.request_progress += request_rate / 1000;
        world.repair_progress = world.count ? world.repair_progress + repair_rate / 1000 : 0;

        world.now++;
        if (world.now % TICK_MS == 0)
            tick();

        while (world.count && world.repair_progress >= 1) {
            world.repair_progress--;
            world.repaired += 1000 / (double)ms;
            end_oldest_repair();
        }

        /* Fill the window. */
        while (world.count < repair_pace_limit(&world.pace)) {
            for (unsigned j = 0; j < world.quick_per_slow; j++)
                run_quick_repair();
            begin_repair();
        }
    }
}

static const double repair_rates[] = {50, 400, 5000};

LOOP_TEST(the_window_follows_the_speed_of_the_disks, ROW_COUNT(repair_rates))
{
    const double repair_rate = repair_rates[_i];
    create_world(SHARE, repair_rate);

    run(MINUTE_MS);

    ck_assert_double_ge(world.repaired, 0.99 * repair_rate);
    ck_assert_uint_le(world.slowest_ms, 2000);
    /* The window holds about one second of work. */
    double expected = MIN(repair_rate, (double)REPAIR_PACE_WINDOW_MAX);
    ck_assert_double_eq_tol((double)world.count, expected, 0.2 * expected);

    /* When the disks become slow, the window shrinks to its minimum. */
    world.repair_rate = 10;
    run(5ULL * MINUTE_MS);
    ck_assert_uint_eq(world.count, MIN_ALONE);
}

/* A wide window would fill up with repairs that wait for the slow disk. */
TEST(quick_disks_do_not_widen_the_window_beyond_what_a_slow_disk_handles)
{
    const double repair_rate = 50;
    create_world(SHARE, repair_rate);
    world.quick_per_slow = 20;
    run(MINUTE_MS);

    run(MINUTE_MS);

    ck_assert_double_ge(world.repaired, 0.99 * repair_rate);
    ck_assert_uint_le(world.slowest_ms, 3000);
}

TEST(quick_failures_do_not_widen_the_window)
{
    const double repair_rate = 5000;
    create_world(SHARE, repair_rate);
    world.failing = true;

    run(2000);

    ck_assert_uint_eq(world.count, MIN_ALONE);
}

TEST(a_reset_shrinks_the_window_to_its_minimum)
{
    const double repair_rate = 5000;
    create_world(SHARE, repair_rate);
    run(2000);
    ck_assert_uint_gt(repair_pace_limit(&world.pace), MIN_ALONE);

    repair_pace_reset_window(&world.pace);

    ck_assert_uint_eq(repair_pace_limit(&world.pace), MIN_ALONE);
}

static const double request_rates[] = {1, 100, 20000};

LOOP_TEST(clients_that_lose_nothing_hardly_slow_repair, ROW_COUNT(request_rates))
{
    const double repair_rate = 200;
    create_world(SHARE, repair_rate);
    world.free_rate = request_rates[_i];
    world.slowed_rate = world.free_rate;

    run(MINUTE_MS);

    ck_assert_double_ge(world.repaired, 0.9 * repair_rate);
}

static const unsigned shares_with_busy_clients[] = {5, 20, 50, 100};

LOOP_TEST(busy_clients_lose_the_share, ROW_COUNT(shares_with_busy_clients))
{
    const unsigned percent = shares_with_busy_clients[_i];
    const double share = percent / 100.0;
    const double repair_rate = 200;
    create_world(percent, repair_rate);
    run(MINUTE_MS / 4);

    /* Clients arrive, and nearly stall whenever a repair is in progress. */
    world.free_rate = 300;
    world.slowed_rate = 15;
    run(MINUTE_MS / 4);
    run(5ULL * MINUTE_MS);
    ck_assert_double_eq_tol(world.requests / world.free_rate, 1 - share, 0.06);
    ck_assert_double_ge(world.repaired, 0.7 * share * repair_rate);

    /* After they have gone, repair returns to full speed. */
    world.free_rate = 0;
    world.slowed_rate = 0;
    run(5000);
    run(MINUTE_MS);
    ck_assert_double_ge(world.repaired, 0.99 * repair_rate);
}

static const unsigned shares_with_many_clients[] = {10, 20, 40};

/* Beside these clients, even the fewest repairs take more than a second. */
LOOP_TEST(many_clients_do_not_crowd_out_repair, ROW_COUNT(shares_with_many_clients))
{
    const unsigned percent = shares_with_many_clients[_i];
    const double share = percent / 100.0;
    const double repair_rate = 40;
    create_world(percent, repair_rate);
    world.free_rate = 400;
    world.clients = 40;
    run(MINUTE_MS / 2);

    run(5ULL * MINUTE_MS);

    ck_assert_double_eq_tol(world.requests / world.free_rate, 1 - share, 0.06);
    ck_assert_double_ge(world.repaired, 0.8 * share * repair_rate);
}

static const uint64_t arrival_seconds[] = {15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26};

/* The repairs are so slow beside these clients that a short pause never sees the last one end. */
LOOP_TEST(clients_that_arrive_during_a_repair_are_measured, ROW_COUNT(arrival_seconds))
{
    const unsigned percent = 10;
    const double repair_rate = 10;
    create_world(percent, repair_rate);
    run(arrival_seconds[_i] * 1000);
    world.free_rate = 400;
    world.clients = 32;
    run(MINUTE_MS / 2);

    run(2ULL * MINUTE_MS);

    ck_assert_double_ge(world.requests / world.free_rate, 0.8);
    ck_assert_double_ge(world.repaired, 0.05 * repair_rate);
}

static void tick_without_repair(double requests)
{
    world.now += TICK_MS;
    world.request_progress = requests;
    tick();
}

TEST(clients_that_left_before_the_repair_cause_no_pause)
{
    const double repair_rate = 200;
    create_world(SHARE, repair_rate);
    for (int i = 0; i < 10; i++)
        tick_without_repair(5000);
    tick_without_repair(0);
    tick_without_repair(0);

    run(3000);

    ck_assert_double_ge(world.repaired, 0.99 * repair_rate);
}

/* If clients send fewer requests of their own accord, the difference is not a loss. */
TEST(repair_speeds_up_when_the_load_falls)
{
    const double repair_rate = 200;
    create_world(SHARE, repair_rate);
    world.free_rate = 3000;
    world.slowed_rate = 100;
    run(MINUTE_MS);

    world.free_rate = world.slowed_rate;
    run(MINUTE_MS / 4);
    run(MINUTE_MS);

    ck_assert_double_ge(world.repaired, 0.9 * repair_rate);
}

int main(void)
{
    return run_tests();
}
