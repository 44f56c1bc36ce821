/* Counts the keys that wait for repair. See queue_count.h. */
#include "master/repair/queue_count.h"

#include "common/base/loop.h"
#include "common/format/index_keys.h"
#include "common/format/objects/record.h"

/* The pause after a count is PAUSE_MS plus PAUSE_FACTOR times its reading time. */
enum { PAUSE_MS = 2000, PAUSE_FACTOR = 19 };

/* Runs on the thread pool. */
static unsigned count_key(void *arg, const struct index_cursor *entry)
{
    struct queue_count *count = arg;
    SCOPED_RECORD work = {};
    if (record_decode(&work, NULL, 0, entry->value, entry->value_len))
        return KEY_WALK_SKIP;

    if ((work.under_replicated || work.suspect) && !work.loss_acknowledged) {
        count->keys++;
        if (work.since && (!count->oldest_ms || work.since < count->oldest_ms))
            count->oldest_ms = work.since;
    }
    return KEY_WALK_SKIP;
}

static void count_ended(void *arg, enum status st)
{
    struct queue_count *count = arg;
    count->due_ms = loop_now_ms() + PAUSE_MS + PAUSE_FACTOR * count->walk.reading_ms;
    if (!st && !count->walk.stopped)
        count->counted(count->arg, count->keys, count->oldest_ms);
}

void queue_count_init(struct queue_count *count, struct worker *worker)
{
    count->walk = (struct key_walk){.worker = worker,
                                    .prefix = INDEX_WORK "/",
                                    .select = count_key,
                                    .ended = count_ended,
                                    .arg = count};
    key_walk_init(&count->walk);
}

void queue_count_tick(struct queue_count *count)
{
    if (count->walk.running || loop_now_ms() < count->due_ms)
        return;
    count->keys = count->oldest_ms = 0;
    key_walk_start(&count->walk);
}
