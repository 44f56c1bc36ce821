/* Keeps the oldest events of a webhook target in memory, and decides which of them is sent next. */
#include "master/webhooks/window.h"

#include <assert.h>
#include <stdlib.h>

/* A window that has grown pauses after each failed retry, so that retries do not flood the target.
 */
enum { REST_MS = 100 };

static void assert_counts(const struct window *window)
{
    assert(window->count <= WINDOW_EVENTS_MAX);
    assert((window->count == 0) == TAILQ_EMPTY(&window->events));
    assert(window->sending <= window->count && window->sending <= PACE_MAX);
    assert(window->failing <= window->count);
    assert(window->retrying <= window->failing && window->retrying <= window->sending);
}

void window_init(struct window *window)
{
    *window = (struct window){0};
    TAILQ_INIT(&window->events);
    for (size_t i = 0; i <= WINDOW_PAUSES; i++)
        TAILQ_INIT(&window->waiting[i]);
    pace_init(&window->pace);
}

/* The window grows beyond its usual size only if events fail and no new event can be sent. */
size_t window_room(const struct window *window)
{
    bool grows =
        window->failing && TAILQ_EMPTY(&window->waiting[0]) && window->bytes < WINDOW_BYTES_MAX;
    size_t size = grows ? WINDOW_EVENTS_MAX : WINDOW_EVENTS;
    size_t room = size > window->count ? size - window->count : 0;
    return room < WINDOW_EVENTS ? room : WINDOW_EVENTS;
}

static void begin_waiting(struct window *window, struct window_event *event)
{
    TAILQ_INSERT_TAIL(&window->waiting[event->failures], event, waiting);
}

static void end_waiting(struct window *window, struct window_event *event)
{
    TAILQ_REMOVE(&window->waiting[event->failures], event, waiting);
}

static void end_sending(struct window *window, struct window_event *event)
{
    window->sending--;
    window->retrying -= event->failures != 0;
    event->is_sending = false;
    buf_free(&event->body);
}

void window_add(struct window *window, struct window_event *event)
{
    size_t slot = event->key_hash % WINDOW_KEY_SLOTS;
    struct window_event *earlier = LIST_FIRST(&window->slots[slot]);
    while (earlier && earlier->key_hash != event->key_hash)
        earlier = LIST_NEXT(earlier, slot);
    assert(!earlier || !earlier->later);

    /* Only the first event of a key may be sent. A later one waits behind its predecessor. */
    event->earlier = earlier;
    if (earlier) {
        earlier->later = event;
        LIST_REMOVE(earlier, slot);
    } else {
        begin_waiting(window, event);
    }
    LIST_INSERT_HEAD(&window->slots[slot], event, slot);

    TAILQ_INSERT_TAIL(&window->events, event, entry);
    window->count++;
    window->bytes += event->bytes;
    assert_counts(window);
}

/* Removes an event. The key's next event inherits the time for which the key was refused. Otherwise
 * a key that is written often would lose only one event per hour, and soon fill the window. That
 * event is still dropped only after a refusal of its own. */
void window_remove(struct window *window, struct window_event *event)
{
    assert(!event->earlier || event->earlier->later == event);
    assert(!event->later || event->later->earlier == event);

    if (event->earlier)
        event->earlier->later = event->later;
    else if (event->is_sending)
        end_sending(window, event);
    else
        end_waiting(window, event);

    /* Hand over to the key's next event, or else make the previous event the last of its key. */
    if (event->later) {
        event->later->earlier = event->earlier;
        event->later->refused_ms = event->refused_ms;
        if (!event->earlier)
            begin_waiting(window, event->later);
    } else {
        if (event->earlier)
            LIST_INSERT_AFTER(event, event->earlier, slot);
        LIST_REMOVE(event, slot);
    }

    window->count--;
    window->bytes -= event->bytes;
    window->failing -= event->failures != 0;
    TAILQ_REMOVE(&window->events, event, entry);
    assert_counts(window);
    free(event);
}

/*
 * Returns the pause before the next retry of an event that has failed. It doubles with each
 * failure.
 */
static unsigned pause_ms(const struct window_event *event)
{
    return event->failures == WINDOW_PAUSES ? WINDOW_LAST_RETRY_MS
                                            : WINDOW_FIRST_RETRY_MS * (1U << event->failures) / 2;
}

/* Returns a failed event whose pause is over, or NULL. Retries leave a quarter of the POSTs to new
 * events, even if they all hang. The event that has failed least often goes first, because it is
 * the likeliest to succeed. */
static struct window_event *due_retry(const struct window *window, uint64_t now)
{
    if (now < window->rest_ms ||
        (window->retrying && window->retrying >= window->pace.limit * 3 / 4))
        return NULL;

    for (size_t failures = 1; failures <= WINDOW_PAUSES; failures++) {
        struct window_event *event = TAILQ_FIRST(&window->waiting[failures]);
        if (event && now - event->failed_ms >= pause_ms(event))
            return event;
    }
    return NULL;
}

/* Retries and new events alternate, so that neither kind starves. */
struct window_event *window_take(struct window *window, uint64_t now)
{
    struct window_event *event = TAILQ_FIRST(&window->waiting[0]), *retry = due_retry(window, now);
    if (!event || (retry && !window->took_retry))
        event = retry;
    if (!event || window->sending >= window->pace.limit)
        return NULL;

    end_waiting(window, event);
    window->took_retry = event == retry;
    window->retrying += window->took_retry;
    window->sending++;
    event->is_sending = true;
    event->post = (struct pace_post){.began_ms = now, .sending = window->sending};
    assert_counts(window);
    return event;
}

void window_accepted(struct window *window, struct window_event *event, uint64_t now)
{
    assert(event->is_sending && !event->earlier);
    pace_accepted(&window->pace, event->post, now);
    window->accepted++;
    if (event->failures)
        window->rest_ms = 0;
    event->refused_ms = 0;
    window_remove(window, event);
}

/* A pause counts as a refusal only if the target has accepted another event meanwhile, so an outage
 * of any length adds at most two pauses: the one in which it begins, and the one in which it
 * ends. */
bool window_failed(struct window *window, struct window_event *event, bool is_busy, uint64_t now)
{
    assert(event->is_sending && !event->earlier);
    bool is_refused = event->failures && window->accepted != event->accepted_then;
    if (is_refused)
        event->refused_ms += pause_ms(event);

    if (event->failures && window->failing > WINDOW_EVENTS)
        window->rest_ms = now + REST_MS;
    if (!event->lowered_pace)
        event->lowered_pace = pace_failed(&window->pace, event->post, is_busy, now);

    end_sending(window, event);
    window->failing += !event->failures;
    if (event->failures < WINDOW_PAUSES)
        event->failures++;
    event->failed_ms = now;
    event->accepted_then = window->accepted;
    begin_waiting(window, event);
    assert_counts(window);
    return !is_refused || event->refused_ms < WINDOW_REFUSED_MS;
}

void window_retry_now(struct window *window)
{
    for (struct window_event *event = TAILQ_FIRST(&window->events); event;
         event = TAILQ_NEXT(event, entry))
        event->failures = 0;
    for (size_t failures = WINDOW_PAUSES; failures > 0; failures--)
        TAILQ_CONCAT(&window->waiting[0], &window->waiting[failures], waiting);
    window->failing = window->retrying = 0;
    pace_init(&window->pace);
}
