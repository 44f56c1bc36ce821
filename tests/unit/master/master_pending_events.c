/*
 * The order in which a webhook's events are sent, their retries, and when one is given up.
 *
 * The *pending set* holds the events that a webhook's receiver has yet to accept.
 * pending_events_take() returns the next event to POST. The *pace* limits the number of concurrent
 * POSTs, starts at PACE_FIRST, and is halved by overload. An event is dropped once the receiver has
 * refused its key for PENDING_REFUSED_MS, an hour, while it accepted others.
 */
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/param.h>

#include "master/webhooks/pending_events.h"
#include "tests/unit/suite.h"

enum { SECOND = 1000, MINUTE = 60 * SECOND };
/* A key is represented by its hash. */
enum { REFUSED_KEY = 0, GOOD_KEY = 1, OTHER_GOOD_KEY = 2 };

static struct pending_events pending;
static uint64_t now;   /* The simulated time, in milliseconds. */
static uint64_t added; /* The number of events so far, which is also the number of the latest. */

static void setup(void)
{
    pending_events_init(&pending);
    now = 0;
    added = 0;
}

static void teardown(void)
{
    while (pending.count)
        pending_events_remove(&pending, TAILQ_FIRST(&pending.events));
    ck_assert_uint_eq(pending.sending, 0);
    ck_assert_uint_eq(pending.failing, 0);
}

static void add(uint64_t key)
{
    struct pending_event *event = calloc(1, sizeof *event);
    event->number = ++added;
    event->key_hash = key;
    pending_events_add(&pending, event);
}

/* These record a failed POST, and return whether the event is kept for a retry. */
static bool fail_post(struct pending_event *event)
{
    const bool is_busy = false;
    return pending_events_failed(&pending, event, is_busy, now);
}

static bool fail_post_with_overload(struct pending_event *event)
{
    const bool is_busy = true;
    return pending_events_failed(&pending, event, is_busy, now);
}

/* A receiver that is up refuses only the events of REFUSED_KEY. */
enum receiver { RECEIVER_UP, RECEIVER_DOWN };

/* Sends all events that are due, and returns the number of events that were dropped. */
static unsigned send_due(enum receiver receiver)
{
    unsigned dropped = 0;
    for (struct pending_event *event; (event = pending_events_take(&pending, now));) {
        if (receiver == RECEIVER_UP && event->key_hash != REFUSED_KEY) {
            pending_events_accepted(&pending, event, now);
        } else if (!fail_post(event)) {
            pending_events_remove(&pending, event);
            dropped++;
        }
    }
    return dropped;
}

TEST(retries_back_off_from_a_second_to_a_minute)
{
    static const unsigned seconds[] = {1, 2, 4, 8, 16, 32, 60, 60};
    add(GOOD_KEY);
    for (size_t i = 0; i < countof(seconds); i++) {
        struct pending_event *event = pending_events_take(&pending, now);
        ck_assert_ptr_nonnull(event);
        ck_assert(fail_post(event));
        now += 1000ULL * seconds[i];
        ck_assert_ptr_null(pending_events_take(&pending, now - 1));
    }

    /* A forced retry does not wait for the end of the pause. */
    pending_events_retry_now(&pending);
    ck_assert_ptr_nonnull(pending_events_take(&pending, now - 1));
}

TEST(a_refused_key_is_dropped_after_an_hour_and_delays_no_other)
{
    unsigned dropped = 0;
    for (int i = 0; i < 5; i++)
        add(REFUSED_KEY);

    /* The other key's events are delivered while the refused key waits. */
    for (; !dropped; now += SECOND) {
        ck_assert_uint_eq(pending.count, 5);
        ck_assert_uint_le(now, PENDING_REFUSED_MS + 2 * MINUTE);
        add(GOOD_KEY);
        dropped = send_due(RECEIVER_UP);
    }
    ck_assert_uint_ge(now, PENDING_REFUSED_MS);
    ck_assert_uint_eq(dropped, 1);

    /* The key's later events need only one refusal each, but an outage counts for none. */
    for (int i = 0; i < 10; i++, now += MINUTE)
        dropped += send_due(RECEIVER_DOWN);
    ck_assert_uint_eq(dropped, 1);

    /* The other four are dropped once the receiver accepts other events again. */
    for (int i = 0; i < 10; i++, now += MINUTE) {
        add(GOOD_KEY);
        dropped += send_due(RECEIVER_UP);
    }
    ck_assert_uint_eq(dropped, 5);
}

TEST(a_new_event_is_sent_while_retries_hang)
{
    for (uint64_t key = 1; key <= 100; key++)
        add(key);
    ck_assert_uint_eq(send_due(RECEIVER_DOWN), 0);
    now += MINUTE;

    /* Start as many retries as possible, and never end them. A new event is still sent. */
    while (pending_events_take(&pending, now))
        continue;
    add(101);
    const struct pending_event *event = pending_events_take(&pending, now);
    ck_assert_ptr_nonnull(event);
    ck_assert_uint_eq(event->number, added);
}

TEST(an_outage_drops_nothing_even_between_two_successes)
{
    /* The receiver refuses one key and accepts another. */
    add(REFUSED_KEY);
    add(GOOD_KEY);
    ck_assert_uint_eq(send_due(RECEIVER_UP), 0);

    /* It is down for a day. */
    add(OTHER_GOOD_KEY);
    for (; now < 24ULL * PENDING_REFUSED_MS; now += MINUTE)
        ck_assert_uint_eq(send_due(RECEIVER_DOWN), 0);

    /* When it returns, the day does not count as a time of refusal. */
    for (int i = 0; i < 3; i++, now += MINUTE)
        ck_assert_uint_eq(send_due(RECEIVER_UP), 0);
    ck_assert_uint_eq(pending.count, 1); /* Only the event of REFUSED_KEY still waits. */
}

/* Drops the event at this position, unless there is none or it is being sent. Returns whether it
 * has dropped an event. */
static bool drop_event_at(int position)
{
    struct pending_event *event = TAILQ_FIRST(&pending.events);
    for (int i = 0; event && i < position; i++)
        event = TAILQ_NEXT(event, entry);
    if (!event || event->is_sending)
        return false;
    pending_events_remove(&pending, event);
    return true;
}

/* POSTs end in random order, some fail, and a limit sometimes drops any event. */
TEST(each_key_is_sent_in_order_and_one_event_at_a_time)
{
    enum { KEYS = 24, STEPS_WITH_NEW_EVENTS = 100000, BACKLOG_MAX = 200 };
    struct pending_event *sending[KEYS] = {};
    uint64_t last_accepted[KEYS] = {};
    uint64_t dropped = 0;
    size_t most_at_once = 0;
    unsigned seed = 1;

    for (int step = 0; step < STEPS_WITH_NEW_EVENTS || pending.count; step++, now += 10) {
        /* End the POST of a random key. One in 50 fails. */
        size_t key = (size_t)rand_r(&seed) % KEYS;
        struct pending_event *event = sending[key];
        sending[key] = NULL;
        if (event && rand_r(&seed) % 50 == 0) {
            ck_assert(fail_post(event));
        } else if (event) {
            last_accepted[key] = event->number;
            pending_events_accepted(&pending, event, now);
        }

        if (step < STEPS_WITH_NEW_EVENTS && pending.count < BACKLOG_MAX)
            add((uint64_t)rand_r(&seed) % KEYS);

        if (step % 50 == 0 && drop_event_at(rand_r(&seed) % BACKLOG_MAX))
            dropped++;

        /* Start every POST that is due. */
        while ((event = pending_events_take(&pending, now))) {
            ck_assert_ptr_null(sending[event->key_hash]);
            ck_assert_uint_gt(event->number, last_accepted[event->key_hash]);
            sending[event->key_hash] = event;
        }
        most_at_once = MAX(most_at_once, pending.sending);
    }

    /* The run has reached the full pace, and every event was delivered or dropped. */
    ck_assert_uint_eq(most_at_once, PACE_MAX);
    ck_assert_uint_gt(dropped, 0);
    ck_assert_uint_eq(pending.accepted + dropped, added);
}

TEST(a_full_set_slows_its_retries_and_still_delivers_the_accepted_keys)
{
    /* The pending set grows to its limit while the receiver is down. Every other event is
     * for REFUSED_KEY, and the rest each have a key of their own. */
    for (size_t room; (room = pending_events_room(&pending));) {
        for (size_t i = 0; i < room; i++)
            add(added % 2 ? added : REFUSED_KEY);
        ck_assert_uint_eq(pending_events_room(&pending), 0);
        send_due(RECEIVER_DOWN);
    }
    ck_assert_uint_eq(pending.count, PENDING_EVENTS_MAX);

    /* With so many failing events, a failed retry briefly holds back all other retries. */
    now += MINUTE;
    struct pending_event *retry = pending_events_take(&pending, now);
    ck_assert(fail_post(retry));
    ck_assert_ptr_null(pending_events_take(&pending, now));

    /* When the receiver returns, it accepts the events of all other keys. */
    now += SECOND;
    send_due(RECEIVER_UP);
    ck_assert_uint_eq(pending.accepted, PENDING_EVENTS_MAX / 2);
}

struct drain {
    size_t workers;          /* How many POSTs the receiver handles at once. */
    uint64_t post_ms;        /* How long a worker needs for one POST. */
    uint64_t within_seconds; /* The backlog must be gone by then. */
    size_t max_repeats;      /* How many POSTs may be sent in addition to one per event. */
};

/* Sends a backlog of 150 events to a receiver that works through its POSTs in order, including
 * those that have timed out. */
static void expect_drain(struct drain drain)
{
    enum { EVENTS = 150 };
    for (uint64_t key = 0; key < EVENTS; key++)
        add(key);
    struct pending_event *sending[EVENTS] = {};
    uint64_t response_ms[EVENTS] = {};
    uint64_t busy_until_ms[PACE_MAX] = {};
    size_t posts = 0;

    const uint64_t deadline = now + SECOND * drain.within_seconds;
    for (; pending.count && now <= deadline; now += 100) {
        /* End the POSTs that have timed out or have their response. */
        for (size_t key = 0; key < EVENTS; key++) {
            struct pending_event *event = sending[key];
            if (!event)
                continue;
            if (now - event->post.began_ms >= PACE_TIMEOUT_MS) {
                ck_assert(fail_post(event));
                sending[key] = NULL;
            } else if (now >= response_ms[key]) {
                pending_events_accepted(&pending, event, now);
                sending[key] = NULL;
            }
        }

        /* The workers get the new POSTs in turn. */
        for (struct pending_event *event; (event = pending_events_take(&pending, now));) {
            size_t worker = posts % drain.workers;
            busy_until_ms[worker] = MAX(busy_until_ms[worker], now) + drain.post_ms;
            response_ms[event->key_hash] = busy_until_ms[worker];
            sending[event->key_hash] = event;
            posts++;
        }
    }

    ck_assert_msg(pending.count == 0, "%zu workers, %d ms: %zu events are left", drain.workers,
                  (int)drain.post_ms, pending.count);
    ck_assert_uint_le(posts, EVENTS + drain.max_repeats);
}

/* The pace carries over from each backlog to the next. */
TEST(the_pace_follows_a_receiver_that_becomes_fast_and_then_slow_again)
{
    expect_drain(
        (struct drain){.workers = 1, .post_ms = 1000, .within_seconds = 150, .max_repeats = 0});
    expect_drain(
        (struct drain){.workers = PACE_MAX, .post_ms = 100, .within_seconds = 2, .max_repeats = 0});
    expect_drain(
        (struct drain){.workers = 1, .post_ms = 1000, .within_seconds = 175, .max_repeats = 20});
}

TEST(one_slow_worker_is_kept_busy_with_few_repeats)
{
    expect_drain(
        (struct drain){.workers = 1, .post_ms = 3000, .within_seconds = 480, .max_repeats = 8});
}

TEST(one_very_slow_worker_is_kept_busy_with_few_repeats)
{
    expect_drain(
        (struct drain){.workers = 1, .post_ms = 6000, .within_seconds = 1020, .max_repeats = 20});
}

TEST(four_slow_workers_are_kept_busy_without_repeats)
{
    expect_drain(
        (struct drain){.workers = 4, .post_ms = 3000, .within_seconds = 120, .max_repeats = 0});
}

TEST(many_very_slow_workers_are_kept_busy_without_repeats)
{
    expect_drain((struct drain){
        .workers = PACE_MAX, .post_ms = 8000, .within_seconds = 130, .max_repeats = 0});
}

TEST(only_overload_lowers_the_pace)
{
    struct pace *pace = &pending.pace;
    const bool is_busy = true;

    /* A quick failure is no sign of overload. Neither is a timeout if a later POST was quick. That
     * success raises the limit by one. */
    const struct pace_post fails_quickly = {.began_ms = 0, .sending = 1};
    const struct pace_post times_out = {.began_ms = 10, .sending = 1};
    const struct pace_post succeeds = {.began_ms = 20, .sending = 2};
    pace_failed(pace, fails_quickly, !is_busy, fails_quickly.began_ms + 10);
    pace_accepted(pace, succeeds, succeeds.began_ms + 10);
    pace_failed(pace, times_out, !is_busy, times_out.began_ms + PACE_TIMEOUT_MS);
    ck_assert_uint_eq(pace->limit, PACE_FIRST + 1);

    /* An event that meets overload again and again halves the limit only once, from 5 to 3. */
    add(GOOD_KEY);
    for (int i = 0; i < 5; i++) {
        now += MINUTE;
        struct pending_event *event = pending_events_take(&pending, now);
        ck_assert(fail_post_with_overload(event));
        ck_assert_uint_eq(pace->limit, 3);
    }

    /* Repeated overload of other requests lowers it to 1. */
    for (int i = 0; i < 5; i++)
        pace_failed(pace, (struct pace_post){.began_ms = MINUTE, .sending = 1}, is_busy, MINUTE);
    ck_assert_uint_eq(pace->limit, 1);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
