/* Keeps the oldest events of a webhook target in memory, and decides which of them is sent next. */
#include "master/webhooks/pending_events.h"

#include <assert.h>
#include <stdlib.h>

/* A pending set that has grown pauses after each failed retry, so that retries do not flood the
 * target. */
enum { REST_MS = 100 };

static void assert_counts(const struct pending_events *pending)
{
    assert(pending->count <= PENDING_EVENTS_MAX);
    assert((pending->count == 0) == TAILQ_EMPTY(&pending->events));
    assert(pending->sending <= pending->count && pending->sending <= PACE_MAX);
    assert(pending->failing <= pending->count);
    assert(pending->retrying <= pending->failing && pending->retrying <= pending->sending);
}

void pending_events_init(struct pending_events *pending)
{
    *pending = (struct pending_events){};
    TAILQ_INIT(&pending->events);
    for (size_t i = 0; i <= PENDING_PAUSES; i++)
        TAILQ_INIT(&pending->waiting[i]);
    pace_init(&pending->pace);
}

/* The pending set grows beyond its usual size only if events fail and no new event can be sent. */
size_t pending_events_room(const struct pending_events *pending)
{
    bool grows =
        pending->failing && TAILQ_EMPTY(&pending->waiting[0]) && pending->bytes < PENDING_BYTES_MAX;
    size_t size = grows ? PENDING_EVENTS_MAX : PENDING_EVENTS;
    size_t room = size > pending->count ? size - pending->count : 0;
    return room < PENDING_EVENTS ? room : PENDING_EVENTS;
}

static void begin_waiting(struct pending_events *pending, struct pending_event *event)
{
    TAILQ_INSERT_TAIL(&pending->waiting[event->failures], event, waiting);
}

static void end_waiting(struct pending_events *pending, struct pending_event *event)
{
    TAILQ_REMOVE(&pending->waiting[event->failures], event, waiting);
}

static void end_sending(struct pending_events *pending, struct pending_event *event)
{
    pending->sending--;
    pending->retrying -= event->failures != 0;
    event->is_sending = false;
    buf_free(&event->body);
}

void pending_events_add(struct pending_events *pending, struct pending_event *event)
{
    size_t slot = event->key_hash % PENDING_KEY_SLOTS;
    struct pending_event *earlier = LIST_FIRST(&pending->slots[slot]);
    while (earlier && earlier->key_hash != event->key_hash)
        earlier = LIST_NEXT(earlier, slot);
    assert(!earlier || !earlier->later);

    /* Only the first event of a key may be sent. A later one waits behind its predecessor. */
    event->earlier = earlier;
    if (earlier) {
        earlier->later = event;
        LIST_REMOVE(earlier, slot);
    } else {
        begin_waiting(pending, event);
    }
    LIST_INSERT_HEAD(&pending->slots[slot], event, slot);

    TAILQ_INSERT_TAIL(&pending->events, event, entry);
    pending->count++;
    pending->bytes += event->bytes;
    assert_counts(pending);
}

/* Removes an event. The key's next event inherits the time for which the key was refused. Otherwise
 * a key that is written often would lose only one event per hour, and soon fill the pending set.
 * That event is still dropped only after a refusal of its own. */
void pending_events_remove(struct pending_events *pending, struct pending_event *event)
{
    assert(!event->earlier || event->earlier->later == event);
    assert(!event->later || event->later->earlier == event);

    if (event->earlier)
        event->earlier->later = event->later;
    else if (event->is_sending)
        end_sending(pending, event);
    else
        end_waiting(pending, event);

    /* Hand over to the key's next event, or else make the previous event the last of its key. */
    if (event->later) {
        event->later->earlier = event->earlier;
        event->later->refused_ms = event->refused_ms;
        if (!event->earlier)
            begin_waiting(pending, event->later);
    } else {
        if (event->earlier)
            LIST_INSERT_AFTER(event, event->earlier, slot);
        LIST_REMOVE(event, slot);
    }

    pending->count--;
    pending->bytes -= event->bytes;
    pending->failing -= event->failures != 0;
    TAILQ_REMOVE(&pending->events, event, entry);
    assert_counts(pending);
    free(event);
}

/*
 * Returns the pause before the next retry of an event that has failed. It doubles with each
 * failure.
 */
static unsigned pause_ms(const struct pending_event *event)
{
    return event->failures == PENDING_PAUSES ? PENDING_LAST_RETRY_MS
                                             : PENDING_FIRST_RETRY_MS * (1U << event->failures) / 2;
}

/* Returns a failed event whose pause is over, or NULL. Retries leave a quarter of the POSTs to new
 * events, even if they all hang. The event that has failed least often goes first, because it is
 * the likeliest to succeed. */
static struct pending_event *due_retry(const struct pending_events *pending, uint64_t now)
{
    if (now < pending->rest_ms ||
        (pending->retrying && pending->retrying >= pending->pace.limit * 3 / 4))
        return NULL;

    for (size_t failures = 1; failures <= PENDING_PAUSES; failures++) {
        struct pending_event *event = TAILQ_FIRST(&pending->waiting[failures]);
        if (event && now - event->failed_ms >= pause_ms(event))
            return event;
    }
    return NULL;
}

/* Retries and new events alternate, so that neither kind starves. */
struct pending_event *pending_events_take(struct pending_events *pending, uint64_t now)
{
    struct pending_event *event = TAILQ_FIRST(&pending->waiting[0]),
                         *retry = due_retry(pending, now);
    if (!event || (retry && !pending->took_retry))
        event = retry;
    if (!event || pending->sending >= pending->pace.limit)
        return NULL;

    end_waiting(pending, event);
    pending->took_retry = event == retry;
    pending->retrying += pending->took_retry;
    pending->sending++;
    event->is_sending = true;
    event->post = (struct pace_post){.began_ms = now, .sending = pending->sending};
    assert_counts(pending);
    return event;
}

void pending_events_accepted(struct pending_events *pending, struct pending_event *event,
                             uint64_t now)
{
    assert(event->is_sending && !event->earlier);
    pace_accepted(&pending->pace, event->post, now);
    pending->accepted++;
    if (event->failures)
        pending->rest_ms = 0;
    event->refused_ms = 0;
    pending_events_remove(pending, event);
}

/* A pause counts as a refusal only if the target has accepted another event meanwhile, so an outage
 * of any length adds at most two pauses: the one in which it begins, and the one in which it
 * ends. */
bool pending_events_failed(struct pending_events *pending, struct pending_event *event,
                           bool is_busy, uint64_t now)
{
    assert(event->is_sending && !event->earlier);
    bool is_refused = event->failures && pending->accepted != event->accepted_then;
    if (is_refused)
        event->refused_ms += pause_ms(event);

    if (event->failures && pending->failing > PENDING_EVENTS)
        pending->rest_ms = now + REST_MS;
    if (!event->lowered_pace)
        event->lowered_pace = pace_failed(&pending->pace, event->post, is_busy, now);

    end_sending(pending, event);
    pending->failing += !event->failures;
    if (event->failures < PENDING_PAUSES)
        event->failures++;
    event->failed_ms = now;
    event->accepted_then = pending->accepted;
    begin_waiting(pending, event);
    assert_counts(pending);
    return !is_refused || event->refused_ms < PENDING_REFUSED_MS;
}

void pending_events_retry_now(struct pending_events *pending)
{
    for (struct pending_event *event = TAILQ_FIRST(&pending->events); event;
         event = TAILQ_NEXT(event, entry))
        event->failures = 0;
    for (size_t failures = PENDING_PAUSES; failures > 0; failures--)
        TAILQ_CONCAT(&pending->waiting[0], &pending->waiting[failures], waiting);
    pending->failing = pending->retrying = 0;
    pace_init(&pending->pace);
}
