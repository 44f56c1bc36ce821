/* Reads the notification queues of the index. These functions block, so they run on the thread
 * pool. */
#pragma once

#include "common/base/status.h"
#include "common/format/webhook_targets.h"
#include "master/webhooks/pending_events.h"

struct index;

/* How far one queue has been read. Its events are counted ahead of being loaded, so that the
 * backlog is known however long it is. A zeroed struct is the start of the queue. */
struct scan_position {
    uint64_t count_from, load_from; /* the lowest numbers that have not been counted and loaded */
    uint64_t unloaded;              /* the events between those two */
    /* The index_notifications_revision() at which counting reached the end of the queue. */
    uint64_t revision;
};

/* Counts some more events, and appends at most `room` to `loaded`. After an error, the position is
 * still consistent with what was loaded. */
[[nodiscard]] enum status scan_queue(struct index *index, const char *target,
                                     struct scan_position *position, size_t room,
                                     struct pending_event_list *loaded);

/* A queue that is not empty. */
struct scan_head {
    char target[WEBHOOK_NAME_MAX + 1];
    uint64_t time_ms; /* the time of its oldest event, or 0 if that is corrupt */
};

/* Appends a struct scan_head for each queue that is not empty. */
[[nodiscard]] enum status scan_heads(struct index *index, struct buf *heads);
