/* See window.h. */
#include "master/webhooks/window.h"

#include <assert.h>
#include <stdlib.h>

static void assert_counts(const struct window *window)
{
    assert(window->count <= WINDOW_EVENTS);
    assert((window->count == 0) == TAILQ_EMPTY(&window->events));
    assert(window->sending <= window->count && window->sending <= WINDOW_SENDING);
    assert(window->failing <= window->count);
}

void window_init(struct window *window)
{
    *window = (struct window){0};
    TAILQ_INIT(&window->events);
}

void window_add(struct window *window, struct window_event *event)
{
    struct window_event *earlier = TAILQ_LAST(&window->events, window_events);
    while (earlier && earlier->key_hash != event->key_hash)
        earlier = TAILQ_PREV(earlier, window_events, entry);
    assert(!earlier || !earlier->later);
    event->earlier = earlier;
    if (earlier)
        earlier->later = event;
    TAILQ_INSERT_TAIL(&window->events, event, entry);
    window->count++;
    assert_counts(window);
}

/* The key's next event inherits the time for which the key was refused. Otherwise a key that is
 * written often would lose only one event per hour, and soon fill the window. That event is still
 * dropped only after a refusal of its own. */
void window_remove(struct window *window, struct window_event *event)
{
    assert(!event->earlier || event->earlier->later == event);
    assert(!event->later || event->later->earlier == event);
    if (event->earlier)
        event->earlier->later = event->later;
    if (event->later) {
        event->later->earlier = event->earlier;
        event->later->refused_ms = event->refused_ms;
    }
    window->count--;
    window->sending -= event->is_sending;
    window->failing -= event->retry_ms != 0;
    TAILQ_REMOVE(&window->events, event, entry);
    assert_counts(window);
    buf_free(&event->body);
    free(event);
}

static bool is_due(const struct window *window, const struct window_event *event, uint64_t now)
{
    if (event->is_sending || event->earlier)
        return false;
    return !event->retry_ms ||
           (now - event->failed_ms >= event->retry_ms && window->sending < WINDOW_RETRYING);
}

struct window_event *window_take(struct window *window, struct window_event *after, uint64_t now)
{
    if (window->sending == WINDOW_SENDING)
        return NULL;
    struct window_event *event = after ? TAILQ_NEXT(after, entry) : TAILQ_FIRST(&window->events);
    while (event && !is_due(window, event, now))
        event = TAILQ_NEXT(event, entry);
    if (event) {
        event->is_sending = true;
        window->sending++;
        assert_counts(window);
    }
    return event;
}

void window_accepted(struct window *window, struct window_event *event)
{
    assert(event->is_sending && !event->earlier);
    window->accepted++;
    event->refused_ms = 0;
    window_remove(window, event);
}

/* A pause counts as a refusal only if the target has accepted another event meanwhile, so an outage
 * of any length adds at most two pauses: the one in which it begins, and the one in which it
 * ends. */
bool window_failed(struct window *window, struct window_event *event, uint64_t now)
{
    assert(event->is_sending && !event->earlier);
    bool is_refused = event->retry_ms && window->accepted != event->accepted_then;
    if (is_refused)
        event->refused_ms += event->retry_ms;
    window->sending--;
    window->failing += !event->retry_ms;
    event->is_sending = false;
    event->failed_ms = now;
    event->accepted_then = window->accepted;
    event->retry_ms = event->retry_ms ? 2 * event->retry_ms : WINDOW_FIRST_RETRY_MS;
    if (event->retry_ms > WINDOW_LAST_RETRY_MS)
        event->retry_ms = WINDOW_LAST_RETRY_MS;
    assert_counts(window);
    return !is_refused || event->refused_ms < WINDOW_REFUSED_MS;
}

void window_retry_now(struct window *window)
{
    struct window_event *event;
    TAILQ_FOREACH(event, &window->events, entry)
    event->retry_ms = 0;
    window->failing = 0;
}
