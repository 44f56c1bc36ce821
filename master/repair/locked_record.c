/* Locks a key and reads its record on behalf of background work. See locked_record.h. */
#include "master/repair/locked_record.h"

#include "master/index/keylock.h"

enum status locked_record_open(struct locked_record *entry)
{
    struct master *master = entry->worker->master;
    entry->locked = keylock_try_background(master->locks, &entry->key);
    return entry->locked ? index_get_all(master->index, &entry->key, &entry->rec) : ST_BUSY;
}

bool locked_record_retry(struct locked_record *entry, const struct loop_message *retry,
                         unsigned max_retries, unsigned delay_ms)
{
    if (++entry->retries > max_retries)
        return false;
    if (!entry->timer)
        entry->timer = loop_timer_new(entry->worker->loop, retry->fn, retry->arg);
    if (entry->timer)
        loop_timer_set(entry->timer, delay_ms);
    return entry->timer != NULL;
}

void locked_record_commit(struct locked_record *entry, bool lazy,
                          void (*committed)(void *arg, enum status st), void *arg)
{
    index_change_begin(&entry->change, entry->worker->loop, committed, arg);
    entry->change.lazy = lazy;
    index_change_record(&entry->change, &entry->key, &entry->rec);
    index_commit(entry->worker->master->index, &entry->change);
}

void locked_record_close(struct locked_record *entry)
{
    if (entry->locked)
        keylock_release(entry->worker->master->locks, &entry->key);
    loop_timer_free(entry->timer);
    index_change_free(&entry->change);
    record_free(&entry->rec);
    *entry = (struct locked_record){.worker = entry->worker};
}
