/*
 * This module keeps the index's recent changes for watchers, in a ring buffer of limited size. The
 * thread that applies changes to the index also adds their events, in order. Followers do so too,
 * so every master can serve watches.
 *
 * The events are kept only in memory. Storing them in the index would add a write and a later
 * delete to every PUT. The cost is that a watcher must list the keys again after a restart of the
 * master, unless it had already seen every change.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/loop.h"
#include "common/base/status.h"

struct buf;
struct changes;

enum changes_event {
    CHANGES_PUT,       /* A key has become visible. */
    CHANGES_OVERWRITE, /* A visible key has a new object. */
    CHANGES_DELETE,
    CHANGES_UNLINK,
    /* Keys have moved between shards. Every watcher receives this event, whose key is a text that
     * shards/merged_watch.h describes. */
    CHANGES_MARK,
    /* An MD5 was computed after its object was stored. It is added to the key's latest event, and
     * watchers receive no event of this kind. */
    CHANGES_MD5,
    CHANGES_RESET /* More has changed than events can describe, so watchers must start over. */
};

/* Returns the event's name, such as "put" or "overwrite". */
const char *changes_event_text(enum changes_event event);

/* Creates a ring that keeps `max_bytes` of events. Returns NULL if there is too little memory
 * for a ring of that size. */
[[nodiscard]] struct changes *changes_new(size_t max_bytes);
/* Frees the ring, which must no longer be in use. */
void changes_free(struct changes *changes);

/* --- For the thread that applies changes. Only one thread at a time may call these. --- */

/* Appends the text of an event, which becomes the value of an INDEX_EVENT operation. */
void changes_encode(struct buf *out, enum changes_event event, uint64_t size, const char *md5);

/* Saves an event of the group of changes that is being applied. `value` comes from
 * changes_encode(). */
void changes_stage(struct changes *changes, const char *key, size_t key_len, const char *value,
                   size_t value_len);
/*
 * Publishes the staged events, after their group has become visible. `sequence` is the number of
 * the group's last change.
 *
 * The events get consecutive numbers that end at `sequence`, and these are the same on all masters.
 * A change has at most one event, and may have none. An event's number can therefore be higher than
 * the number of its change, but never lower.
 */
void changes_publish(struct changes *changes, uint64_t sequence);
/* Drops all events, including staged ones, and continues at `sequence`. Watchers that have not
 * reached that number must start over. This is used when the preceding changes are unknown, such as
 * at startup or after a failed write. */
void changes_reset(struct changes *changes, uint64_t sequence);

/* --- For watchers. These functions are thread-safe. --- */

/* A watcher of the keys that start with a prefix. The caller owns the struct. */
struct changes_watcher {
    const char *prefix;
    size_t prefix_len;
    uint64_t seen; /* The watcher needs no events up to and including this number. */
    /* Called on `loop`, once for each changes_wait() that returned true. */
    void (*wake)(void *arg);
    void *arg;
    struct loop *loop;
    /* The remaining members are private. */
    struct loop_message message;
    bool waiting;
    struct changes_watcher *prev, *next;
};

/* A read-only event. */
struct changes_item {
    uint64_t sequence;
    enum changes_event event;
    const char *key;
    size_t key_len;
    uint64_t size; /* Valid only if has_size is set. */
    bool has_size;
    const char *md5; /* The object's MD5, or "" if it is unknown. */
};

/* Reports that the ring has the events after *oldest, up to and including *newest. A watcher whose
 * `seen` is below *oldest has missed events. */
void changes_range(struct changes *changes, uint64_t *oldest, uint64_t *newest);

/* Returns a sequence number after which no object was deleted, unlinked or replaced. */
uint64_t changes_last_removal(struct changes *changes);

/* Calls fn for each matching event after watcher->seen, until fn returns false, and advances
 * `seen`. One call examines a limited number of events, and sets *more if any remain. Returns
 * ST_GONE if the watcher has missed events. fn must not call into this module. */
[[nodiscard]] enum status changes_read(struct changes *changes, struct changes_watcher *watcher,
                                       bool (*fn)(void *arg, const struct changes_item *item),
                                       void *arg, bool *more);
/* Arranges for wake() to be called when a matching event arrives or the ring is stopped. In the
 * meantime, `seen` advances past other events. Returns false, and does not wait, if there are
 * unread events or the ring is already stopped. */
[[nodiscard]] bool changes_wait(struct changes *changes, struct changes_watcher *watcher);
/* Cancels changes_wait(). Returns true if wake() will not be called, or false if the call has
 * already been posted. Must be called on the watcher's loop. */
[[nodiscard]] bool changes_cancel(struct changes *changes, struct changes_watcher *watcher);
/* Counts a new watcher, until changes_leave(). Returns false if there are already `limit` watchers
 * or the ring is stopped. */
[[nodiscard]] bool changes_admit(struct changes *changes, unsigned limit);
void changes_leave(struct changes *changes);

/* Reports the number and total size of the objects that were stored since startup. */
void changes_sizes(struct changes *changes, uint64_t *objects, uint64_t *bytes);

/* Wakes all waiting watchers, and refuses further waits. */
void changes_stop(struct changes *changes);
bool changes_stopped(struct changes *changes);
