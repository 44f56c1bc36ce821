/*
 * This file keeps the recent events in a ring buffer (changes.h). The ring is ordered by sequence
 * number, so a binary search finds a watcher's position. When the events exceed the size limit, the
 * oldest are dropped.
 */
#include "master/index/changes.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/lock.h"
#include "common/format/objects/key.h"

enum {
    BYTES_MIN = 64 * 1024,
    READ_MAX = 512 /* The most events that one changes_read() examines while it holds the lock. */
};

struct event {
    struct changes_item item; /* Its strings point to `key` and `md5` below. */
    struct event *next;       /* The next staged event. */
    char md5[MD5_HEX + 1];
    char key[];
};

struct changes {
    /* The events of the group that is being applied, which have no numbers yet. Only the applying
     * thread uses them. */
    struct event *staged, **staged_end;
    size_t staged_count;
    bool staged_lost; /* An event could not be staged, so watchers must start over. */

    pthread_mutex_t lock; /* Protects all the members below. */
    struct event **ring;
    size_t capacity, first, count;   /* The ring's dimensions, counted in events. */
    size_t used_bytes, limit;        /* The current and maximum total size of the events. */
    uint64_t oldest, newest;         /* See changes_range(). */
    uint64_t last_removal;           /* See changes_last_removal(). */
    uint64_t objects, bytes;         /* The counters for changes_sizes(). */
    struct changes_watcher *waiting; /* A doubly linked list. */
    unsigned watchers;
    bool stopped;
};

/* The names of the events, in the order of enum changes_event. */
static const char *const texts[] = {"put",  "overwrite", "delete", "unlink",
                                    "mark", "hashed",    "reset"};

const char *changes_event_text(enum changes_event event)
{
    return texts[event];
}

struct changes *changes_new(size_t max_bytes)
{
    struct changes *changes = xcalloc(1, sizeof *changes);
    changes->limit = max_bytes > BYTES_MIN ? max_bytes : BYTES_MIN;
    changes->capacity = changes->limit / sizeof(struct event) + 1;
    changes->ring = calloc(changes->capacity, sizeof(void *));
    changes->staged_end = &changes->staged;
    (void)pthread_mutex_init(&changes->lock, NULL);

    if (!changes->ring) {
        changes_free(changes);
        return NULL;
    }
    return changes;
}

static size_t size_of(const struct event *event)
{
    return sizeof *event + event->item.key_len;
}

/* Returns the ring's event number `n`, where 0 is the oldest. */
static struct event *event_at(const struct changes *changes, size_t n)
{
    return changes->ring[(changes->first + n) % changes->capacity];
}

static void drop_first(struct changes *changes)
{
    struct event *event = event_at(changes, 0);
    changes->oldest = event->item.sequence;
    changes->used_bytes -= size_of(event);
    changes->first = (changes->first + 1) % changes->capacity;
    changes->count--;
    free(event);
}

static void drop_all(struct changes *changes, uint64_t sequence)
{
    while (changes->count)
        drop_first(changes);
    changes->oldest = changes->newest = changes->last_removal = sequence;
}

static void drop_staged(struct changes *changes)
{
    for (struct event *event; (event = changes->staged);) {
        changes->staged = event->next;
        free(event);
    }

    changes->staged_end = &changes->staged;
    changes->staged_count = 0;
    changes->staged_lost = false;
}

void changes_free(struct changes *changes)
{
    if (!changes)
        return;

    drop_all(changes, 0);
    drop_staged(changes);
    (void)pthread_mutex_destroy(&changes->lock);
    free(changes->ring);
    free(changes);
}

/* --- The text of an event, such as "put SIZE MD5" or "delete" --- */

void changes_encode(struct buf *out, enum changes_event event, uint64_t size, const char *md5)
{
    buf_adds(out, texts[event]);
    if (event == CHANGES_PUT || event == CHANGES_OVERWRITE || event == CHANGES_MD5)
        buf_addf(out, " %" PRIu64 "%s%s", size, *md5 ? " " : "", md5);
}

/* Parses an event's text. Returns false if it is invalid or is a reset, since both mean that
 * watchers must start over. */
static bool decode(struct event *event, const char *value, size_t len)
{
    char text[80];
    char word[10];
    int end = -1;
    if (len >= sizeof text)
        return false;

    *(char *)mempcpy(text, value, len) = '\0';

    /* The size and the MD5 are optional. `end` becomes the position after the last part found. */
    int parts = sscanf(text, "%9[a-z]%n %" SCNu64 "%n %32[0-9a-f]%n", word, &end, &event->item.size,
                       &end, event->md5, &end);
    if (parts < 1 || (size_t)end != len || (parts == 3 && strlen(event->md5) != MD5_HEX))
        return false;
    event->item.has_size = parts > 1;

    unsigned which = CHANGES_PUT;
    while (which < CHANGES_RESET && strcmp(word, texts[which]) != 0)
        which++;
    event->item.event = (enum changes_event)which;
    return which < CHANGES_RESET;
}

/* --- Applying changes --- */

static bool is_about(const struct event *event, const char *key, size_t key_len)
{
    return event->item.key_len == key_len && memcmp(event->key, key, key_len) == 0;
}

/* Adds a late MD5 to the key's latest event. This happens before the MD5 is visible in the index,
 * so a watcher that finds it there also finds it in the event. */
static void add_md5(struct changes *changes, const char *key, size_t key_len, const char *md5)
{
    struct event *latest = NULL;
    for (struct event *event = changes->staged; event; event = event->next)
        if (is_about(event, key, key_len))
            latest = event;

    SCOPED_LOCK(&changes->lock);
    for (size_t i = changes->count; i && !latest; i--)
        if (is_about(event_at(changes, i - 1), key, key_len))
            latest = event_at(changes, i - 1);
    if (latest && latest->item.has_size && !latest->md5[0])
        memcpy(latest->md5, md5, sizeof latest->md5);
}

void changes_stage(struct changes *changes, const char *key, size_t key_len, const char *value,
                   size_t value_len)
{
    struct event *event = key_len > KEY_CAPACITY ? NULL : xcalloc(1, sizeof *event + key_len);
    if (!event || !decode(event, value, value_len)) {
        changes->staged_lost = true;
        free(event);
        return;
    }

    if (event->item.event == CHANGES_MD5) {
        add_md5(changes, key, key_len, event->md5);
        free(event);
        return;
    }

    event->item.key = memcpy(event->key, key, key_len);
    event->item.key_len = key_len;
    event->item.md5 = event->md5;

    *changes->staged_end = event;
    changes->staged_end = &event->next;
    changes->staged_count++;
}

static bool matches(const struct changes_watcher *watcher, const struct changes_item *item)
{
    if (item->event == CHANGES_MARK)
        return true;
    return item->key_len >= watcher->prefix_len &&
           memcmp(item->key, watcher->prefix, watcher->prefix_len) == 0;
}

static void stop_waiting(struct changes *changes, struct changes_watcher *watcher)
{
    if (watcher->prev)
        watcher->prev->next = watcher->next;
    else
        changes->waiting = watcher->next;
    if (watcher->next)
        watcher->next->prev = watcher->prev;
    watcher->waiting = false;
}

/* Wakes the waiting watchers that match `item`, or all of them if `item` is NULL. */
static void wake(struct changes *changes, const struct changes_item *item)
{
    struct changes_watcher *next;
    for (struct changes_watcher *at = changes->waiting; at; at = next) {
        next = at->next;
        if (item && !matches(at, item))
            continue;
        stop_waiting(changes, at);
        at->message = (struct loop_message){.fn = at->wake, .arg = at->arg};
        loop_post(at->loop, &at->message);
    }
}

void changes_publish(struct changes *changes, uint64_t sequence)
{
    if (changes->staged_lost) {
        changes_reset(changes, sequence);
        return;
    }

    (void)pthread_mutex_lock(&changes->lock);
    uint64_t number = sequence - changes->staged_count;
    for (struct event *event = changes->staged; event; event = event->next) {
        event->item.sequence = ++number;

        if (event->item.event != CHANGES_PUT)
            changes->last_removal = number;

        while (changes->count && changes->used_bytes + size_of(event) > changes->limit)
            drop_first(changes);
        changes->ring[(changes->first + changes->count) % changes->capacity] = event;
        changes->count++;
        changes->used_bytes += size_of(event);

        changes->objects += event->item.has_size;
        changes->bytes += event->item.size; /* The size is 0 if the event has none. */
        wake(changes, &event->item);
    }

    changes->newest = sequence;
    for (struct changes_watcher *at = changes->waiting; at; at = at->next)
        at->seen = sequence; /* Otherwise an idle watcher would appear to fall behind. */
    (void)pthread_mutex_unlock(&changes->lock);

    changes->staged = NULL; /* The ring owns the events now. */
    drop_staged(changes);
}

void changes_reset(struct changes *changes, uint64_t sequence)
{
    (void)pthread_mutex_lock(&changes->lock);
    drop_all(changes, sequence);
    wake(changes, NULL);
    (void)pthread_mutex_unlock(&changes->lock);
    drop_staged(changes);
}

/* --- Watching --- */

void changes_range(struct changes *changes, uint64_t *oldest, uint64_t *newest)
{
    SCOPED_LOCK(&changes->lock);
    *oldest = changes->oldest;
    *newest = changes->newest;
}

uint64_t changes_last_removal(struct changes *changes)
{
    SCOPED_LOCK(&changes->lock);
    return changes->last_removal;
}

/* Returns the position of the first event whose number is greater than `sequence`. */
static size_t find_after(const struct changes *changes, uint64_t sequence)
{
    size_t low = 0;
    for (size_t high = changes->count; low < high;) {
        size_t middle = (low + high) / 2;
        if (event_at(changes, middle)->item.sequence > sequence)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

enum status changes_read(struct changes *changes, struct changes_watcher *watcher,
                         bool (*fn)(void *arg, const struct changes_item *item), void *arg,
                         bool *more)
{
    *more = false;
    SCOPED_LOCK(&changes->lock);
    bool gone = watcher->seen < changes->oldest || watcher->seen > changes->newest;
    if (!gone) {
        size_t at = find_after(changes, watcher->seen);
        size_t end = changes->count - at > READ_MAX ? at + READ_MAX : changes->count;
        for (bool full = false; at < end && !full; at++) {
            const struct changes_item *item = &event_at(changes, at)->item;
            watcher->seen = item->sequence;
            if (matches(watcher, item))
                full = !fn(arg, item);
        }

        *more = at < changes->count;
        if (!*more)
            watcher->seen = changes->newest;
    }

    return gone ? ST_GONE : ST_OK;
}

bool changes_wait(struct changes *changes, struct changes_watcher *watcher)
{
    SCOPED_LOCK(&changes->lock);
    bool waits = watcher->seen == changes->newest && !changes->stopped;
    if (waits) {
        watcher->prev = NULL;
        watcher->next = changes->waiting;
        if (watcher->next)
            watcher->next->prev = watcher;
        changes->waiting = watcher;
        watcher->waiting = true;
    }
    return waits;
}

bool changes_cancel(struct changes *changes, struct changes_watcher *watcher)
{
    SCOPED_LOCK(&changes->lock);
    bool waited = watcher->waiting;
    if (waited)
        stop_waiting(changes, watcher);
    return waited;
}

bool changes_admit(struct changes *changes, unsigned limit)
{
    SCOPED_LOCK(&changes->lock);
    bool admitted = changes->watchers < limit && !changes->stopped;
    changes->watchers += admitted;
    return admitted;
}

void changes_leave(struct changes *changes)
{
    SCOPED_LOCK(&changes->lock);
    changes->watchers--;
}

void changes_sizes(struct changes *changes, uint64_t *objects, uint64_t *bytes)
{
    SCOPED_LOCK(&changes->lock);
    *objects = changes->objects;
    *bytes = changes->bytes;
}

void changes_stop(struct changes *changes)
{
    SCOPED_LOCK(&changes->lock);
    changes->stopped = true;
    wake(changes, NULL);
}

bool changes_stopped(struct changes *changes)
{
    SCOPED_LOCK(&changes->lock);
    return changes->stopped;
}
