/*
 * The oldest events of one target, which the sender holds in memory. This module decides which of
 * them may be sent, and when a failed one is retried or given up. It does no I/O, and the caller
 * supplies the monotonic time.
 *
 * An event waits for the earlier events of its key, and for no others. A receiver that refuses some
 * keys therefore delays the rest only once the refused events fill the window.
 */
#ifndef LARDER_MASTER_WEBHOOKS_WINDOW_H
#define LARDER_MASTER_WEBHOOKS_WINDOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

enum {
    WINDOW_EVENTS = 1024,
    WINDOW_SENDING = 16,  /* the POSTs in progress at once */
    WINDOW_RETRYING = 12, /* Retries leave the others to new events, even if they all hang. */
    WINDOW_FIRST_RETRY_MS = 1000,
    WINDOW_LAST_RETRY_MS = 60000,
    WINDOW_REFUSED_MS = 3600000 /* how long a target may refuse a key while it accepts others */
};

struct window_event {
    TAILQ_ENTRY(window_event) entry;
    uint64_t number, time_ms, key_hash;
    struct buf body; /* the JSON, or empty if the stored event is corrupt */
    void *owner;     /* The caller uses these two. */
    struct http_call *call;
    /* The remaining members are private to window.c, except that the caller may read the first. */
    bool is_sending;
    struct window_event *earlier, *later; /* its neighbours among the events of its key */
    unsigned retry_ms;                    /* the pause after its last failure, or 0 if none */
    uint64_t failed_ms, accepted_then;    /* the time and the window's `accepted` at that failure */
    uint64_t refused_ms;
};
TAILQ_HEAD(window_events, window_event);

struct window {
    struct window_events events; /* oldest first */
    size_t count, sending;
    size_t failing;    /* the events that have failed at least once */
    uint64_t accepted; /* the events that the target has accepted so far */
};

void window_init(struct window *window);
/* Appends an event that was allocated with calloc(), and takes ownership of it. */
void window_add(struct window *window, struct window_event *event);
/* Removes and frees an event, in any state. */
void window_remove(struct window *window, struct window_event *event);

/* Returns the oldest event that may be sent now, and marks it as being sent. The search begins
 * after the event `after`, unless that is NULL. Returns NULL if there is none. */
struct window_event *window_take(struct window *window, struct window_event *after, uint64_t now);
/* Removes and frees an event that the target has accepted. */
void window_accepted(struct window *window, struct window_event *event);
/* Schedules the retry of an event. Returns false if the caller should drop it instead. */
bool window_failed(struct window *window, struct window_event *event, uint64_t now) MUST_CHECK;
/* Makes all failed events due at once, with their pauses reset. */
void window_retry_now(struct window *window);

#endif
