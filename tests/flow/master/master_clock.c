/*
 * The trusted time (index/clock.h): how it follows the system clock and the volume servers, and how
 * it is saved.
 *
 * The trusted time advances with the monotonic clock, so it does not jump with the system clock.
 * Expiry uses the earlier of the two times, earliest(), and new objects are dated with the later
 * time, latest(). The trusted time drifts towards a system clock that is at most an hour away, by 5
 * ms in each tick of 500 ms.
 */
#include <stdint.h>
#include <time.h>

static uint64_t wall_ms;
#define WALL_MS wall_ms

#include "common/http/client/http_client.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/index/clock.h"
#include "master/index/index_cursor.h"
#include "master/repair/clock_job.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"
#include "master/volumes/checks/check_state.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

/* 2027-01-01. The times in the tables are relative to it. */
#define ORIGIN INT64_C(1798761600000)
#define HOUR   INT64_C(3600000)
#define DAY    (24 * HOUR)

enum { VOLUME_COUNT = 5, REMOVED_VOLUME = 4 };

/* The fake index. It notes "saved" or "synced" in the trace when the time is written to it. */
static struct store {
    char saved[48];
    const char *keys[3];
    bool has_shards, is_full;
    enum status read_error;
    uint64_t sequence;
} store;

/* --- Other modules --- */

int __real_clock_gettime(clockid_t id, struct timespec *now);

FAKE(int, clock_gettime, clockid_t id, struct timespec *now)
{
    if (id != CLOCK_BOOTTIME)
        return __real_clock_gettime(id, now);
    *now = (struct timespec){(time_t)(fake_now / 1000), (long)(fake_now % 1000) * 1000000};
    return 0;
}

void index_cursor_begin(struct index_cursor *cursor, struct index *, const char *prefix, size_t,
                        const struct buf *)
{
    *cursor = (struct index_cursor){.value = !strcmp(prefix, INDEX_CLOCK) ? store.saved : NULL};
}

bool index_cursor_next(struct index_cursor *cursor)
{
    if (cursor->value)
        return *cursor->value;
    cursor->key = store.keys[cursor->at++];
    cursor->key_len = cursor->key ? strlen(cursor->key) : 0;
    return cursor->key != NULL;
}

enum status index_cursor_end(struct index_cursor *)
{
    return store.read_error;
}

enum status index_save_local(struct index *, const char *prefix, const char *, const char *value,
                             bool sync)
{
    ck_assert_str_eq(prefix, INDEX_CLOCK);
    (void)snprintf(store.saved, sizeof store.saved, "%s", value);
    note(sync ? "synced" : "saved");
    return ST_OK;
}

bool index_has_spare(const struct index *, uint64_t)
{
    return !store.is_full;
}

uint64_t index_sequence(struct index *)
{
    return store.sequence;
}

bool shards_active(struct shards *)
{
    return store.has_shards;
}

const char *volumes_name(struct volumes *, size_t i)
{
    return i == REMOVED_VOLUME ? "removed" : "present";
}

bool volumes_is_removed(struct volumes *, const char *location)
{
    return !strcmp(location, "removed");
}

struct http_call {
    char date[40];
};

const char *http_call_header(const struct http_call *call, const char *name)
{
    return !strcmp(name, "Date") ? call->date : NULL;
}

/* --- Tests --- */

static void set_system_clock(int64_t ms)
{
    wall_ms += (uint64_t)(ORIGIN + ms) - loop_wall_ms();
}

static int64_t earliest(void)
{
    return (int64_t)clock_earliest_ms(&fake_master) - ORIGIN;
}

static int64_t latest(void)
{
    return (int64_t)clock_latest_ms(&fake_master) - ORIGIN;
}

static void start_master(int64_t system_ms)
{
    memset(&fake_master.clock, 0, sizeof fake_master.clock);
    set_system_clock(system_ms);
    ck_assert_int_eq(clock_load(&fake_master), ST_OK);
}

/* The store has one key, and the system clock and the trusted time are both at 0. */
static void setup(void)
{
    master_is_new();
    store = (struct store){.keys = {"/k"}};
    fake_master.cluster = NULL;
    start_master(0);
}

/* In each row, the master stops at the trusted time 0 and starts again. One tick follows. */
TEST(a_wrong_clock_never_hastens_expiry)
{
    enum { LATER_MS = 1234 }; /* Both times must keep advancing during this arbitrary pause. */
    static const struct row {
        const char *name;
        int64_t clock_at_stop, clock_at_start; /* The system clock shows these times. */
        int64_t jump;        /* The system clock jumps by this much after the start. */
        int64_t volume_time; /* The time on the volume servers, or 0 if none has responded. */

        /* The other members are the expected results. */
        int64_t earliest, latest;
        enum clock_state state;
        bool refuses_retention;
    } rows[] = {
        {.name = "a correct clock", .state = CLOCK_AGREES},
        {.name = "a tiny step ahead", .jump = 3, .earliest = 3, .latest = 3},
        {.name = "a tiny step back", .jump = -3, .earliest = -3, .latest = -3},
        {.name = "an hour ahead is followed by 1%", .jump = HOUR, .earliest = 5, .latest = HOUR},
        {.name = "an hour back is followed by 1%", .jump = -HOUR, .earliest = -HOUR, .latest = -5},
        {.name = "a jump ahead", .jump = HOUR + 1, .latest = HOUR + 1, .state = CLOCK_AHEAD},
        {.name = "a jump back", .jump = -HOUR - 1, .earliest = -HOUR - 1, .state = CLOCK_BEHIND},
        {.name = "a jump to 1970",
         .jump = 1 - ORIGIN,
         .earliest = 1 - ORIGIN,
         .state = CLOCK_BEHIND},

        /* At a start, up to 31 days count as downtime. */
        {.name = "a month of downtime",
         .clock_at_start = 31 * DAY - 1,
         .earliest = 31 * DAY - 1,
         .latest = 31 * DAY - 1},
        {.name = "longer downtime",
         .clock_at_start = 31 * DAY + 1,
         .latest = 31 * DAY + 1,
         .state = CLOCK_AHEAD},
        {.name = "downtime counts once",
         .clock_at_start = DAY,
         .jump = DAY,
         .earliest = DAY,
         .latest = 2 * DAY,
         .state = CLOCK_AHEAD},
        {.name = "a jump is no downtime after a restart",
         .clock_at_stop = 10 * DAY,
         .clock_at_start = 10 * DAY,
         .latest = 10 * DAY,
         .state = CLOCK_AHEAD},
        {.name = "half of the jump remains",
         .clock_at_stop = 10 * DAY,
         .clock_at_start = 5 * DAY,
         .latest = 5 * DAY,
         .state = CLOCK_AHEAD},
        {.name = "the jump was corrected",
         .clock_at_stop = 10 * DAY,
         .clock_at_start = 4 * DAY,
         .earliest = 4 * DAY,
         .latest = 4 * DAY},
        {.name = "a jump of 40 days, half corrected",
         .clock_at_stop = 40 * DAY,
         .clock_at_start = 25 * DAY,
         .latest = 25 * DAY,
         .state = CLOCK_AHEAD},
        {.name = "a large jump allows no more downtime",
         .clock_at_stop = 100 * DAY,
         .clock_at_start = 40 * DAY,
         .latest = 40 * DAY,
         .state = CLOCK_AHEAD},
        {.name = "an hour ahead before the stop",
         .clock_at_stop = HOUR,
         .clock_at_start = DAY,
         .earliest = DAY,
         .latest = DAY},
        {.name = "behind before the stop",
         .clock_at_stop = -DAY,
         .clock_at_start = DAY,
         .earliest = DAY,
         .latest = DAY},

        /* If the clock is behind at a start, the master adds 2000 ms to the saved time, because
         * objects may be dated that much later. In the second row, two ticks then subtract 10
         * ms. */
        {.name = "behind since the start",
         .clock_at_start = -DAY,
         .earliest = -DAY,
         .latest = 2000,
         .state = CLOCK_BEHIND,
         .refuses_retention = true},
        {.name = "slightly behind since the start",
         .clock_at_start = -9000,
         .earliest = -9000,
         .latest = 1990},
        {.name = "set after the start",
         .clock_at_start = -DAY,
         .jump = 2 * DAY,
         .earliest = DAY,
         .latest = DAY},

        /* The volume servers can hold the trusted time back, but cannot advance it. */
        {.name = "the volumes are ahead", .volume_time = DAY},
        {.name = "the volumes are an hour behind", .volume_time = -HOUR},
        {.name = "the volumes are further behind",
         .volume_time = -HOUR - 1,
         .earliest = -HOUR - 1,
         .state = CLOCK_AHEAD_OF_VOLUMES},
        {.name = "the volumes limit the trusted time",
         .jump = DAY,
         .volume_time = -DAY,
         .earliest = -DAY,
         .latest = DAY,
         .state = CLOCK_AHEAD},
    };

    FOR_EACH (row, rows) {
        setup();
        set_system_clock(row->clock_at_stop);
        ck_assert_int_eq(clock_save(&fake_master, true), ST_OK);
        ck_trace("synced ");

        start_master(row->clock_at_start);
        set_system_clock(row->clock_at_start + row->jump);
        clock_tick(&fake_master);
        clock_set_volumes(&fake_master,
                          row->volume_time ? (uint64_t)(ORIGIN + row->volume_time) : 0);
        time_passes(LATER_MS);

        int64_t earliest_ms = earliest() - LATER_MS;
        int64_t latest_ms = latest() - LATER_MS;
        ck_assert_msg(earliest_ms == row->earliest, "%s: %" PRId64, row->name, earliest_ms);
        ck_assert_msg(latest_ms == row->latest, "%s: %" PRId64, row->name, latest_ms);
        ck_row(clock_state(&fake_master) == row->state);
        if (row->refuses_retention)
            ck_row(clock_retention_start_ms(&fake_master) == 0);
        else
            ck_row(clock_retention_start_ms(&fake_master) == clock_latest_ms(&fake_master));
    }
}

TEST(only_a_clock_that_is_set_can_be_confirmed)
{
    const int64_t year_2000 = 946684800000 - ORIGIN;

    /* A clock before the year 2000 is unset. It cannot be confirmed, or start a retention. */
    start_master(year_2000 - 1);
    ck_assert(!clock_confirm(&fake_master));
    ck_assert(clock_state(&fake_master) == CLOCK_UNSET);
    ck_assert_uint_eq(clock_retention_start_ms(&fake_master), 0);
    ck_assert_int_eq(earliest(), year_2000 - 1);

    /* From the year 2000 on, the clock counts as set. */
    set_system_clock(year_2000);
    ck_assert_int_eq(clock_state(&fake_master), CLOCK_AGREES);
    clock_tick(&fake_master);

    /* A later jump is trusted only once it has been confirmed. */
    set_system_clock(0);
    ck_assert_int_eq(earliest(), year_2000);
    ck_assert(clock_confirm(&fake_master));
    ck_assert_int_eq(earliest(), 0);
}

TEST(the_median_time_of_the_volume_servers_limits_the_trusted_time)
{
    static const struct row {
        const char *name;
        /* Each volume reports this hour of the first day. The system clock is a day ahead. */
        int hours[VOLUME_COUNT]; /* 0 is a volume that does not respond. The last volume has been
                                    removed. */
        int median;
    } rows[] = {
        {.name = "one volume", .hours = {7}, .median = 7},
        {.name = "a minority is wrong", .hours = {20, 1, 8}, .median = 8},
        {.name = "a tie", .hours = {9, 3, 9, 3}, .median = 3},
        {.name = "a removed volume", .hours = {5, 0, 0, 0, 1}, .median = 5},
        {.name = "without a response, the previous row stays", .hours = {}, .median = 5},
    };

    struct check checks[VOLUME_COUNT] = {};
    struct check *list[VOLUME_COUNT];
    struct health_check health = {.worker = &fake_worker, .checks = list, .count = VOLUME_COUNT};
    start_master(DAY);

    FOR_EACH (row, rows) {
        for (size_t i = 0; i < health.count; i++) {
            struct http_call call;
            (void)snprintf(call.date, sizeof call.date, "Fri, 01 Jan 2027 %02d:00:00 GMT",
                           row->hours[i]);
            list[i] = &checks[i];
            checks[i].health = &health;
            checks[i].volume = i;
            check_note_date(&checks[i], &call, row->hours[i] ? ST_OK : ST_UNAVAILABLE);
        }

        check_report_dates(&health);
        ck_row(earliest() == row->median * HOUR);
    }
}

/* Advances the clock, and then runs the work that the clock job has given to the thread pool. */
static void run_clock_job_after(uint64_t ms)
{
    time_passes(ms);
    if (fake_pool.job)
        pool_runs();
}

TEST(only_an_empty_store_follows_a_jump)
{
    static const struct row {
        const char *name;
        struct store store;
        bool has_cluster, follows;
    } rows[] = {
        {.name = "no key", .follows = true},
        {.name = "only accounts",
         .store = {.keys = {KEY_SETTINGS ACCOUNTS_BUCKET}},
         .follows = true},
        {.name = "accounts and a key", .store.keys = {KEY_SETTINGS ACCOUNTS_BUCKET, "/k"}},
        {.name = "one key", .store.keys = {"/a"}},
        {.name = "an unreadable index", .store.read_error = ST_IO},
        {.name = "a shard", .store.has_shards = true},
        {.name = "a member of a cluster", .has_cluster = true},
    };

    static const int64_t jumps[] = {-DAY, DAY};

    FOR_EACH (row, rows)
        FOR_EACH (jump, jumps) {
            setup();
            store = row->store;
            fake_master.cluster = row->has_cluster ? (struct cluster *)&store : NULL;
            struct clock_job *job = clock_job_new(&fake_worker);

            set_system_clock(*jump);
            run_clock_job_after(0);

            bool trusted_time_has_followed = earliest() == latest();
            ck_row(trusted_time_has_followed == row->follows);
            timed_job_free(job);
        }
}

TEST(the_time_is_saved_after_a_change_and_hourly)
{
    struct clock_job *job = clock_job_new(&fake_worker);

    /* The first run saves the time. */
    run_clock_job_after(0);
    ck_trace("saved ");

    /* A small step of the clock is followed, and is not saved until an hour has passed. */
    wall_ms += 1000;
    run_clock_job_after(HOUR - 10000);
    ck_assert_int_eq(earliest(), latest());
    ck_trace("");
    run_clock_job_after(20000);
    ck_trace("saved ");

    /* A jump is saved at once. */
    set_system_clock(DAY);
    run_clock_job_after(10000);
    ck_trace("saved ");

    /* If the index is full after a change, the time is saved once there is space again. */
    store.sequence++;
    store.is_full = true;
    run_clock_job_after(10000);
    ck_trace("");

    store.is_full = false;
    run_clock_job_after(10000);
    run_clock_job_after(10000);
    ck_trace("saved "); /* The two runs have saved it only once. */

    timed_job_free(job);
}

int main(void)
{
    return run_tests_with_fixture(setup, NULL);
}
