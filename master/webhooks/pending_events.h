/*
 * The *pending set* has the oldest events of one target, which the sender holds in memory. This
 * module decides which of them may be sent, and when a failed one is retried or given up. It does
 * no I/O, and the caller supplies the monotonic time.
 *
 * An event waits for the earlier events of its key, and for no others. The pending set grows beyond
 * PENDING_EVENTS to get past refused events, so those delay the rest only at its largest size.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/buf.h"
#include "common/format/notification_entry.h"
#include "master/webhooks/pace.h"

enum {
    PENDING_EVENTS = 1024,
    PENDING_EVENTS_MAX = 65536, /* It stops growing at either of these two. */
    PENDING_BYTES_MAX = 32 << 20,
    PENDING_KEY_SLOTS = 4096,
    PENDING_PAUSES = 7, /* the steps in which the pause doubles from the first to the last */
    PENDING_FIRST_RETRY_MS = 1000,
    PENDING_LAST_RETRY_MS = 60000,
    PENDING_REFUSED_MS = 3600000 /* how long a target may refuse a key while it accepts others */
};

struct pending_event {
    TAILQ_ENTRY(pending_event) entry;
    uint64_t number, key_hash;
    size_t bytes;                   /* the size of this allocation */
    struct notification_entry what; /* It points into `stored`, or is zeroed if that is corrupt. */
    struct buf body;                /* the JSON, while it is being sent */
    void *owner;                    /* The caller uses these two. */
    struct http_call *call;
    /* These members are private to pending_events.c, except that the caller may read the first. */
    bool is_sending;
    bool lowered_pace;                     /* One bad event must not do so with every retry. */
    unsigned failures;                     /* It stops counting at PENDING_PAUSES. */
    TAILQ_ENTRY(pending_event) waiting;    /* unless it is being sent, or has an `earlier` */
    LIST_ENTRY(pending_event) slot;        /* unless it has a `later` */
    struct pending_event *earlier, *later; /* its neighbours among the events of its key */
    struct pace_post post;
    /* The time and the pending set's `accepted` at its last failure. */
    uint64_t failed_ms, accepted_then;
    uint64_t refused_ms; /* how long the target has refused its key while it accepted others */
    char stored[];
};
TAILQ_HEAD(pending_event_list, pending_event);

struct pending_events {
    struct pending_event_list events; /* oldest first */
    /* The first event of each key, by its `failures`, in the order in which they become due. */
    struct pending_event_list waiting[PENDING_PAUSES + 1];
    LIST_HEAD(, pending_event) slots[PENDING_KEY_SLOTS]; /* the last event of each key */
    struct pace pace;
    size_t count, bytes, sending;
    size_t failing, retrying; /* the events that have failed, and those of them being sent */
    bool took_retry;          /* The event that was taken last had failed before. */
    uint64_t rest_ms;         /* No retry begins before this time. */
    uint64_t accepted;        /* the events that the target has accepted so far */
};

void pending_events_init(struct pending_events *pending);
/* Returns how many events should be added now. */
size_t pending_events_room(const struct pending_events *pending);
/* Appends an event that was allocated with xcalloc(), and takes ownership of it. */
void pending_events_add(struct pending_events *pending, struct pending_event *event);
/* Removes and frees an event, in any state. */
void pending_events_remove(struct pending_events *pending, struct pending_event *event);

/* Returns an event that may be sent now, and marks it as being sent. Returns NULL if there is
 * none. */
struct pending_event *pending_events_take(struct pending_events *pending, uint64_t now);
/* Removes and frees an event that the target has accepted. */
void pending_events_accepted(struct pending_events *pending, struct pending_event *event,
                             uint64_t now);
/* Schedules the retry of an event. Returns false if the caller should drop it instead. For
 * `is_busy`, see pace_failed(). */
[[nodiscard]] bool pending_events_failed(struct pending_events *pending,
                                         struct pending_event *event, bool is_busy, uint64_t now);
/* Makes all failed events due at once, with their pauses and the pace reset. */
void pending_events_retry_now(struct pending_events *pending);
