/* Locks a key and reads its record on behalf of background work. See locked_record.h. */
#include "master/repair/locked_record.h"

#include "common/format/objects/version.h"
#include "master/index/keylock.h"

enum status locked_record_open(struct locked_record *entry)
{
    struct master *master = entry->worker->master;
    entry->locked = keylock_try_background(master->locks, &entry->key);
    if (!entry->locked)
        return ST_BUSY;
    return index_get_all(master->index, &entry->key, &entry->rec);
}

enum status locked_record_locate(struct index *index, struct key *key, uint64_t generation,
                                 enum naming naming)
{
    struct key version;
    SCOPED_RECORD rec = {};
    if (key_is_internal(key->bytes, key->len) || !index_may_have_history(index, key) ||
        version_key(&version, key, version_id_of(generation, naming)))
        return ST_OK;

    enum status st = index_get(index, &version, &rec);
    if (!st && rec.generation == generation)
        *key = version;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status locked_record_open_version(struct locked_record *entry, uint64_t generation,
                                       enum naming naming)
{
    struct master *master = entry->worker->master;
    const struct key object = entry->key;
    struct key confirmed = object;

    enum status st = locked_record_locate(master->index, &entry->key, generation, naming);
    if (!st)
        st = locked_record_open(entry);
    if (!st)
        st = locked_record_locate(master->index, &confirmed, generation, naming);

    if (!st && confirmed.len != entry->key.len) { /* The version moved before it was locked. */
        keylock_release(master->locks, &entry->key);
        record_free(&entry->rec);
        entry->locked = false;
        st = ST_BUSY;
    }
    if (!entry->locked)
        entry->key = object;
    return st;
}

bool locked_record_retry(struct locked_record *entry, const struct loop_message *retry,
                         unsigned max_retries, unsigned delay_ms)
{
    entry->retries++;
    if (entry->retries > max_retries)
        return false;

    if (!entry->timer)
        entry->timer = loop_timer_new(entry->worker->loop, retry->fn, retry->arg);
    loop_timer_set(entry->timer, delay_ms);
    return true;
}

void locked_record_commit(struct locked_record *entry, bool lazy,
                          void (*committed)(void *arg, enum status st), void *arg)
{
    index_change_begin(&entry->change, entry->worker->loop, committed, arg);
    entry->change.lazy = lazy;
    entry->change.uses_reserve = true;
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
