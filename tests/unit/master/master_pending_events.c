/*
 * The order in which a webhook's events are sent, their retries, and when one is given up.
 *
 * The *pending set* holds the events that a webhook's receiver has yet to accept.
 * pending_events_take() returns the next event to POST. The *pace* limits the number of concurrent
 * POSTs, starts at PACE_FIRST, and is halved by overload. An event is dropped once the receiver has
 * refused its key for PENDING_REFUSED_MS, an hour, while it accepted others.
 */
#include <stdlib.h>

#include "master/webhooks/pending_events.h"
#include "tests/unit/suite.h"

enum { MINUTE = 60000, KEYS = 24, REFUSED_KEY = 0 };

static struct pending_events pending;
static uint64_t now, added;

static void begin(void)
{
    pending_events_init(&pending);
    now = added = 0;
}

static void end(void)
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

/* Sends all that is due to a receiver that refuses only REFUSED_KEY, or everything if it is down.
 * Returns the number of dropped events. */
static unsigned send_due(bool is_down)
{
    unsigned dropped = 0;
    for (struct pending_event *event; (event = pending_events_take(&pending, now));) {
        if (!is_down && event->key_hash != REFUSED_KEY) {
            pending_events_accepted(&pending, event, now);
        } else if (!pending_events_failed(&pending, event, false, now)) {
            pending_events_remove(&pending, event);
            dropped++;
        }
    }
    return dropped;
}

START_TEST(retries_back_off_from_a_second_to_a_minute)
{
    static const unsigned seconds[] = {1, 2, 4, 8, 16, 32, 60, 60};
    add(1);
    for (size_t i = 0; i < sizeof seconds / sizeof *seconds; i++) {
        struct pending_event *event = pending_events_take(&pending, now);
        ck_assert_ptr_nonnull(event);
        ck_assert(pending_events_failed(&pending, event, false, now));
        now += 1000ULL * seconds[i];
        ck_assert_ptr_null(pending_events_take(&pending, now - 1));
    }

    /* A forced retry does not wait for the end of the pause. */
    pending_events_retry_now(&pending);
    ck_assert_ptr_nonnull(pending_events_take(&pending, now - 1));
}
END_TEST

START_TEST(a_refused_key_is_dropped_after_an_hour_and_delays_no_other)
{
    unsigned dropped = 0;
    for (int i = 0; i < 5; i++)
        add(REFUSED_KEY);

    /* The other key's events are delivered while the refused key waits. */
    for (; !dropped; now += 1000) {
        ck_assert_uint_eq(pending.count, 5);
        ck_assert_uint_le(now, PENDING_REFUSED_MS + 2 * MINUTE);
        add(1);
        dropped = send_due(false);
    }
    ck_assert_uint_ge(now, PENDING_REFUSED_MS);
    ck_assert_uint_eq(dropped, 1);

    /* The key's later events need only one refusal each, but an outage counts for none. */
    for (int i = 0; i < 10; i++, now += MINUTE)
        dropped += send_due(true);
    ck_assert_uint_eq(dropped, 1);

    for (int i = 0; i < 10; i++, now += MINUTE) {
        add(1);
        dropped += send_due(false);
    }
    ck_assert_uint_eq(dropped, 5);
}
END_TEST

START_TEST(retries_that_hang_leave_room_for_new_events)
{
    for (uint64_t key = 1; key <= 100; key++)
        add(key);
    ck_assert_uint_eq(send_due(true), 0);
    now += MINUTE;

    /* Start as many retries as possible, and never end them. A new event is still sent. */
    while (pending_events_take(&pending, now))
        continue;
    add(101);
    const struct pending_event *event = pending_events_take(&pending, now);
    ck_assert(event && event->number == added);
}
END_TEST

START_TEST(an_outage_drops_nothing_even_between_two_successes)
{
    add(REFUSED_KEY);
    add(1);
    ck_assert_uint_eq(send_due(false), 0);
    add(2);
    for (; now < 24ULL * PENDING_REFUSED_MS; now += MINUTE)
        ck_assert_uint_eq(send_due(true), 0);
    for (int i = 0; i < 3; i++, now += MINUTE)
        ck_assert_uint_eq(send_due(false), 0);
    ck_assert_uint_eq(pending.count, 1); /* Only the event of REFUSED_KEY still waits. */
}
END_TEST

/* POSTs end in random order, some fail, and a limit sometimes drops any event. */
START_TEST(each_key_is_sent_in_order_and_one_event_at_a_time)
{
    struct pending_event *sending[KEYS] = {0};
    uint64_t last[KEYS] = {0}, dropped = 0;
    size_t most = 0;
    unsigned seed = 1;

    for (int step = 0; step < 100000 || pending.count; step++, now += 10) {
        size_t key = (size_t)rand_r(&seed) % KEYS;
        struct pending_event *event = sending[key];
        sending[key] = NULL;
        if (event && rand_r(&seed) % 50 == 0) {
            ck_assert(pending_events_failed(&pending, event, false, now));
        } else if (event) {
            last[key] = event->number;
            pending_events_accepted(&pending, event, now);
        }

        if (step < 100000 && pending.count < 200)
            add((uint64_t)rand_r(&seed) % KEYS);

        /* In every 50th step, drop a random event. Otherwise, skipping 200 passes the end of the
         * list. */
        event = TAILQ_FIRST(&pending.events);
        for (int skip = step % 50 ? 200 : rand_r(&seed) % 200; event && skip; skip--)
            event = TAILQ_NEXT(event, entry);
        if (event && !event->is_sending) {
            pending_events_remove(&pending, event);
            dropped++;
        }

        while ((event = pending_events_take(&pending, now))) {
            ck_assert_ptr_null(sending[event->key_hash]);
            ck_assert_uint_gt(event->number, last[event->key_hash]);
            sending[event->key_hash] = event;
        }

        most = pending.sending > most ? pending.sending : most;
    }

    /* The run has reached the full pace, and every event was delivered or dropped. */
    ck_assert_uint_eq(most, PACE_MAX);
    ck_assert_uint_gt(dropped, 0);
    ck_assert_uint_eq(pending.accepted + dropped, added);
}
END_TEST

START_TEST(refused_events_delay_others_only_in_the_largest_window)
{
    /* The pending set grows to its limit while the receiver is down. */
    for (size_t room; (room = pending_events_room(&pending));) {
        while (room--)
            add(added % 2 ? added : REFUSED_KEY);
        ck_assert_uint_eq(pending_events_room(&pending), 0);
        send_due(true);
    }
    ck_assert_uint_eq(pending.count, PENDING_EVENTS_MAX);

    /* With so many failing events, a failed retry briefly holds back all other retries. */
    now += MINUTE;
    ck_assert(pending_events_failed(&pending, pending_events_take(&pending, now), false, now));
    ck_assert_ptr_null(pending_events_take(&pending, now));

    /* When the receiver returns, it accepts the events of all other keys. */
    now += 1000;
    send_due(false);
    ck_assert_uint_eq(pending.accepted, PENDING_EVENTS_MAX / 2);
}
END_TEST

/* Sends a backlog of 150 events to a receiver that works through its POSTs in order, including
 * those that have timed out. Each of its `workers` needs `each_ms` for a POST. The backlog must be
 * gone within `seconds`, with at most `repeats` extra POSTs. The pace carries over to the next
 * call, unless begin() resets it. */
static void expect_drain(size_t workers, uint64_t each_ms, uint64_t seconds, size_t repeats)
{
    enum { EVENTS = 150 };
    struct pending_event *sending[EVENTS] = {0};
    uint64_t free_ms[PACE_MAX] = {0}, done_ms[EVENTS] = {0}, until = now + 1000 * seconds;
    size_t posts = 0;
    for (uint64_t key = 0; key < EVENTS; key++)
        add(key);
    for (; pending.count && now <= until; now += 100) {
        for (size_t key = 0; key < EVENTS; key++) {
            if (sending[key] && now - sending[key]->post.began_ms >= PACE_TIMEOUT_MS)
                ck_assert(pending_events_failed(&pending, sending[key], false, now));
            else if (sending[key] && now >= done_ms[key])
                pending_events_accepted(&pending, sending[key], now);
            else
                continue;
            sending[key] = NULL;
        }
        for (struct pending_event *event; (event = pending_events_take(&pending, now));) {
            uint64_t *worker = &free_ms[posts++ % workers];
            done_ms[event->key_hash] = *worker = (*worker > now ? *worker : now) + each_ms;
            sending[event->key_hash] = event;
        }
    }
    ck_assert_msg(!pending.count && posts <= EVENTS + repeats,
                  "%zu workers, %d ms: %zu are left after %zu POSTs", workers, (int)each_ms,
                  pending.count, posts);
}

START_TEST(a_slow_receiver_is_kept_busy_with_few_repeats)
{
    expect_drain(1, 1000, 150, 0);
    expect_drain(PACE_MAX, 100, 2, 0);
    expect_drain(1, 1000, 175, 20); /* It has suddenly become slow. */
    begin();
    expect_drain(1, 3000, 480, 8);
    begin();
    expect_drain(1, 6000, 1020, 20);
    begin();
    expect_drain(4, 3000, 120, 0);
    begin();
    expect_drain(PACE_MAX, 8000, 130, 0);
}
END_TEST

START_TEST(only_overload_lowers_the_pace)
{
    struct pace *pace = &pending.pace;

    /* Failures that are no sign of overload leave the limit alone: the first is quick, and the
     * second times out although a later POST was quick. That success raises the limit by one. A
     * pace_post has the start time and the number of POSTs in progress. */
    pace_failed(pace, (struct pace_post){0, 1}, false, 10);
    pace_accepted(pace, (struct pace_post){20, 2}, 30);
    pace_failed(pace, (struct pace_post){10, 1}, false, 10 + PACE_TIMEOUT_MS);
    ck_assert_uint_eq(pace->limit, PACE_FIRST + 1);

    /* An event that meets overload again and again halves the limit only once, from 5 to 3. */
    add(1);
    for (int i = 0; i < 5; i++) {
        now += MINUTE;
        ck_assert(pending_events_failed(&pending, pending_events_take(&pending, now), true, now));
        ck_assert_uint_eq(pace->limit, 3);
    }

    /* Repeated overload of other requests lowers it to 1. */
    for (int i = 0; i < 5; i++)
        pace_failed(pace, (struct pace_post){MINUTE, 1}, true, MINUTE);
    ck_assert_uint_eq(pace->limit, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("webhook window");
    TCase *tcase = suite_case(
        suite, "window",
        (const TTest *const[]){retries_back_off_from_a_second_to_a_minute,
                               a_refused_key_is_dropped_after_an_hour_and_delays_no_other,
                               retries_that_hang_leave_room_for_new_events,
                               an_outage_drops_nothing_even_between_two_successes,
                               each_key_is_sent_in_order_and_one_event_at_a_time,
                               refused_events_delay_others_only_in_the_largest_window,
                               a_slow_receiver_is_kept_busy_with_few_repeats,
                               only_overload_lowers_the_pace, NULL});
    tcase_add_checked_fixture(tcase, begin, end);
    return suite_run(suite);
}
