/*
 * The oldest events of one target, which the sender holds in memory. This module decides which of
 * them may be sent, and when a failed one is retried or given up. It does no I/O, and the caller
 * supplies the monotonic time.
 *
 * An event waits for the earlier events of its key, and for no others. The window grows beyond
 * WINDOW_EVENTS to get past refused events, so those delay the rest only at its largest size.
 */
#ifndef LARDER_MASTER_WEBHOOKS_WINDOW_H
#define LARDER_MASTER_WEBHOOKS_WINDOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/format/notification_entry.h"
#include "master/webhooks/pace.h"

enum {
    WINDOW_EVENTS = 1024,
    WINDOW_EVENTS_MAX = 65536, /* It stops growing at either of these two. */
    WINDOW_BYTES_MAX = 32 << 20,
    WINDOW_KEY_SLOTS = 4096,
    WINDOW_PAUSES = 7, /* the steps in which the pause doubles from the first to the last */
    WINDOW_FIRST_RETRY_MS = 1000,
    WINDOW_LAST_RETRY_MS = 60000,
    WINDOW_REFUSED_MS = 3600000 /* how long a target may refuse a key while it accepts others */
};

struct window_event {
    TAILQ_ENTRY(window_event) entry;
    uint64_t number, key_hash;
    size_t bytes;                   /* the size of this allocation */
    struct notification_entry what; /* It points into `stored`, or is zeroed if that is corrupt. */
    struct buf body;                /* the JSON, while it is being sent */
    void *owner;                    /* The caller uses these two. */
    struct http_call *call;
    /* These members are private to window.c, except that the caller may read the first. */
    bool is_sending;
    bool lowered_pace;                    /* One bad event must not do so with every retry. */
    unsigned failures;                    /* It stops counting at WINDOW_PAUSES. */
    TAILQ_ENTRY(window_event) waiting;    /* unless it is being sent, or has an `earlier` */
    LIST_ENTRY(window_event) slot;        /* unless it has a `later` */
    struct window_event *earlier, *later; /* its neighbours among the events of its key */
    struct pace_post post;
    /* The time and the window's `accepted` at its last failure. */
    uint64_t failed_ms, accepted_then;
    uint64_t refused_ms; /* how long the target has refused its key while it accepted others */
    char stored[];
};
TAILQ_HEAD(window_events, window_event);

struct window {
    struct window_events events; /* oldest first */
    /* The first event of each key, by its `failures`, in the order in which they become due. */
    struct window_events waiting[WINDOW_PAUSES + 1];
    LIST_HEAD(, window_event) slots[WINDOW_KEY_SLOTS]; /* the last event of each key */
    struct pace pace;
    size_t count, bytes, sending;
    size_t failing, retrying; /* the events that have failed, and those of them being sent */
    bool took_retry;          /* The event that was taken last had failed before. */
    uint64_t rest_ms;         /* No retry begins before this time. */
    uint64_t accepted;        /* the events that the target has accepted so far */
};

void window_init(struct window *window);
/* Returns how many events should be added now. */
size_t window_room(const struct window *window);
/* Appends an event that was allocated with calloc(), and takes ownership of it. */
void window_add(struct window *window, struct window_event *event);
/* Removes and frees an event, in any state. */
void window_remove(struct window *window, struct window_event *event);

/* Returns an event that may be sent now, and marks it as being sent. Returns NULL if there is none.
 */
struct window_event *window_take(struct window *window, uint64_t now);
/* Removes and frees an event that the target has accepted. */
void window_accepted(struct window *window, struct window_event *event, uint64_t now);
/* Schedules the retry of an event. Returns false if the caller should drop it instead. For
 * `is_busy`, see pace_failed(). */
bool window_failed(struct window *window, struct window_event *event, bool is_busy,
                   uint64_t now) MUST_CHECK;
/* Makes all failed events due at once, with their pauses and the pace reset. */
void window_retry_now(struct window *window);

#endif
