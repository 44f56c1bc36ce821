/* Counts and loads the events in a webhook target's queue in the index, and finds the oldest event
 * of every queue. */
#include "master/webhooks/scan.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/format/notification_entry.h"
#include "master/index/index_cursor.h"
#include "master/index/index_notifications.h"

enum { COUNT_MAX = 16 * PENDING_EVENTS }; /* per scan, so that sending begins early */

/* Begins a cursor over one target's events, from `number` on. */
static void begin_at(struct index_cursor *cursor, struct index *index, const char *target,
                     uint64_t number)
{
    SCOPED_BUF start = {};
    index_notification_name(&start, target, number);
    size_t prefix_len = strlen(INDEX_NOTIFICATION "/") + strlen(target);
    index_cursor_begin(cursor, index, buf_text(&start), prefix_len, &start);
}

/* Advances to the next event, and sets its number. Returns false at the end, and also at an error,
 * because a cursor would skip what it cannot read. */
static bool next_entry(struct index_cursor *cursor, uint64_t *number)
{
    char target[WEBHOOK_NAME_MAX + 1];
    while (index_cursor_next(cursor) && !cursor->st)
        if (index_notification_parse(cursor->key, cursor->key_len, target, number))
            return true;
    return false;
}

/*
 * Counts up to COUNT_MAX further events. An unchanged revision means that the index has no new
 * ones.
 */
static enum status count(struct index *index, const char *target, struct scan_position *position)
{
    uint64_t revision = index_notifications_revision(index), number;
    struct index_cursor cursor;
    size_t counted = 0;
    if (revision == position->revision)
        return ST_OK;

    begin_at(&cursor, index, target, position->count_from);
    for (; counted < COUNT_MAX && next_entry(&cursor, &number); counted++)
        position->count_from = number + 1;
    position->unloaded += counted;

    enum status st = index_cursor_end(&cursor);
    if (!st && counted < COUNT_MAX)
        position->revision = revision;
    return st;
}

static struct pending_event *decode_event(const char *text, uint64_t number)
{
    size_t size = strlen(text) + 1;
    struct pending_event *event = xcalloc(1, sizeof *event + size);
    event->number = number;
    event->bytes = sizeof *event + size;
    memcpy(event->stored, text, size);
    if (notification_entry_decode(&event->what, event->stored))
        event->key_hash = hash_bytes(0, event->what.key, strlen(event->what.key));
    else
        event->what = (struct notification_entry){};
    return event;
}

static enum status load(struct index *index, const char *target, struct scan_position *position,
                        size_t room, struct pending_event_list *loaded)
{
    uint64_t wanted = room < position->unloaded ? room : position->unloaded, number;
    struct index_cursor cursor;
    if (!wanted)
        return ST_OK;

    begin_at(&cursor, index, target, position->load_from);
    index_cursor_expect(&cursor, wanted);
    while (wanted && next_entry(&cursor, &number)) {
        struct pending_event *event = decode_event(cursor.value, number);
        TAILQ_INSERT_TAIL(loaded, event, entry);
        position->load_from = number + 1;
        position->unloaded--;
        wanted--;
    }

    enum status st = index_cursor_end(&cursor);
    /* A counted event is missing only if the term has ended, and another leader has removed it. */
    if (!st && wanted)
        st = ST_GONE;
    return st;
}

enum status scan_queue(struct index *index, const char *target, struct scan_position *position,
                       size_t room, struct pending_event_list *loaded)
{
    enum status counted = count(index, target, position);
    enum status st = load(index, target, position, room, loaded);
    return st ? st : counted;
}

enum status scan_heads(struct index *index, struct buf *heads)
{
    struct index_cursor cursor;
    SCOPED_BUF end = {};
    index_cursor_begin(&cursor, index, INDEX_NOTIFICATION, strlen(INDEX_NOTIFICATION), NULL);

    for (bool found = index_cursor_next(&cursor); found;) {
        struct scan_head head = {};
        struct notification_entry entry;
        uint64_t number;
        if (!index_notification_parse(cursor.key, cursor.key_len, head.target, &number)) {
            found = index_cursor_next(&cursor);
            continue;
        }

        if (notification_entry_decode(&entry, cursor.value))
            head.time_ms = entry.time_ms;
        buf_add(heads, &head, sizeof head);

        /* Skip the remaining events of this target. */
        buf_clear(&end);
        index_notification_name(&end, head.target, UINT64_MAX);
        found = index_cursor_next(&cursor) && index_cursor_seek(&cursor, &end);
    }

    return index_cursor_end(&cursor);
}
