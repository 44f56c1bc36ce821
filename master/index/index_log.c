/*
 * The index of one of several masters: its state is what the log's entries have made of it
 * (larder-design(7), 'Several masters'). The writer's committer appends an entry and applies it; on
 * the others the follower applies what it has fetched. Whoever comes second finds it applied
 * already.
 */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/format/entry.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

#define NO_TERM UINT64_MAX

/* --- terms --- */

uint64_t index_term(struct index *index)
{
    return index->term;
}

/* Not 0 outside of a term: that would mean 'now' to index_commit(), which may be in the next one.
 */
uint64_t index_reading_term(struct index *index)
{
    uint64_t term = index->options.log ? index->term : 0;
    return index->options.log && !term ? NO_TERM : term;
}

/* With the lock held. What an earlier term met says nothing of this one. */
static void set_term(struct index *index, uint64_t term)
{
    index->term = term;
    index->health = ST_OK;
}

void index_begin_term(struct index *index, uint64_t term)
{
    (void)pthread_mutex_lock(&index->lock);
    set_term(index, term);
    (void)pthread_mutex_unlock(&index->lock);
}

/* Who ends a term may come late: the committer learns only from the answer to an append what became
 * of it, and by then the next term of this master may have begun. */
void index_end_term(struct index *index, uint64_t term)
{
    (void)pthread_mutex_lock(&index->lock);
    if (index->term == term)
        set_term(index, 0);
    (void)pthread_mutex_unlock(&index->lock);
}

/* --- applying --- */

/* What entries say of volumes belongs in their table, too. */
static void notify_volumes(const struct index *index, const struct entry *entry)
{
    static const size_t prefix = sizeof INDEX_VOLUME - 1;
    const struct index_log *log = index->options.log;
    const char *at = entry->ops;
    struct entry_op op;
    while (entry_next_op(&at, entry->ops + entry->ops_len, &op)) {
        if (!op.value || op.key_len <= prefix || memcmp(op.key, INDEX_VOLUME, prefix) != 0)
            continue;
        char *name = strndup(op.key + prefix, op.key_len - prefix);
        char *value = strndup(op.value, op.value_len);
        if (name && value)
            log->volume(log->arg, name, value);
        else
            log_event(LOG_ERROR, "index", "event=volume-not-taken error=\"out of memory\"");
        free(name);
        free(value);
    }
}

/* Where it was applied before, nothing happens. */
static enum status apply(struct index *index, const struct entry *entry)
{
    const struct index_log *log = index->options.log;
    uint64_t last = entry_last(entry);
    enum status st = ST_OK;
    (void)pthread_mutex_lock(&index->write_lock);
    bool fresh = last > index->sequence;
    if (fresh && entry->first != index->sequence + 1) {
        st = ST_CONFLICT;
    } else if (fresh) {
        index_fill_batch(index, entry->ops, entry->ops_len);
        st = index_write_changes(index, false, last);
        if (!st) /* what it stands for can be read */
            index->sequence = last;
    }
    (void)pthread_mutex_unlock(&index->write_lock);
    if (!st && fresh)
        log->applied(log->arg, last);
    return st;
}

enum status index_apply(struct index *index, const struct entry *entry)
{
    /* First, so that who begins to write when all is applied knows all volumes. */
    if (entry->first == index->sequence + 1)
        notify_volumes(index, entry);
    return apply(index, entry);
}

/* An entry that is in the log, and could not be applied here, counts. */
uint64_t index_logged(struct index *index)
{
    uint64_t logged = index->logged;
    uint64_t sequence = index->sequence;
    return logged > sequence ? logged : sequence;
}

/* On the committer's thread. */
enum status index_commit_to_log(struct index *index, const struct index_change *group,
                                uint64_t term, uint32_t count)
{
    const struct index_log *log = index->options.log;
    struct buf *ops = &index->ops;
    /* A group has one term. That it is still the present one is what makes its records valid;
     * that nobody else appends between this look and the append is etcd's part. */
    if (term == 0 || term != index->term)
        return ST_NOT_LEADER;
    buf_clear(ops);
    for (; group; group = group->next)
        buf_add(ops, buf_text(&group->ops), group->ops.len);
    if (!buf_ok(ops))
        return ST_NO_MEMORY;
    const struct entry entry = {.first = index->sequence + 1,
                                .count = count,
                                .term = term,
                                .ops = buf_text(ops),
                                .ops_len = ops->len};
    enum status st = log->append(log->arg, term, entry.first, count, ops);
    if (!st)
        index->logged = entry_last(&entry);
    /* What is in the log is answered 'done'. But who writes goes on from what is here, so the term
     * is over where that is not the same. (Volumes are told of by the flow that changes them.) */
    if (st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER || (!st && apply(index, &entry)))
        index_end_term(index, term);
    return st;
}

/* --- the disk --- */

/* Up to this sequence all is on the disk. With a sync, but for --sync=none: it is relied upon at
 * the next start. With write_lock held. */
static enum status note_synced(struct index *index, uint64_t sequence)
{
    index_put_number(index, INDEX_SYNCED, sequence);
    enum status st = index_write(index, index->options.sync);
    if (!st)
        index->synced = sequence;
    return st;
}

/* The same, and from now on it follows the log without a break. */
static enum status note_following(struct index *index, uint64_t sequence)
{
    index_put_text(index, INDEX_CLUSTER, "1");
    return note_synced(index, sequence);
}

enum status index_flush(struct index *index, uint64_t *synced)
{
    uint64_t sequence = index->sequence;
    (void)pthread_mutex_lock(&index->write_lock);
    bool done = index->synced == sequence;
    *synced = index->synced;
    (void)pthread_mutex_unlock(&index->write_lock);
    if (done)
        return ST_OK;
    /* Entries are applied meanwhile. */
    (void)pthread_rwlock_rdlock(&index->db_lock);
    if (index->db)
        ldb_flush(index->db);
    (void)pthread_rwlock_unlock(&index->db_lock);
    (void)pthread_mutex_lock(&index->write_lock);
    if (index->sequence < sequence) /* another index has taken its place */
        sequence = index->sequence;
    enum status st = index->broken ? ST_IO : note_synced(index, sequence);
    *synced = index->synced;
    (void)pthread_mutex_unlock(&index->write_lock);
    return st;
}

/* --- whether it belongs to the log --- */

bool index_is_blank(struct index *index)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, "/", 1, NULL);
    bool present = index->recorded > 0 || index_cursor_next(&cursor);
    return !index_cursor_end(&cursor) && !present;
}

/* From the disk, since it is asked for once or twice in a process' life. */
bool index_follows_log(struct index *index)
{
    struct buf text = BUF_INIT;
    (void)pthread_mutex_lock(&index->write_lock);
    bool follows =
        index->db && ldb_get(index->db, INDEX_CLUSTER, strlen(INDEX_CLUSTER), &text) == ST_OK;
    (void)pthread_mutex_unlock(&index->write_lock);
    buf_free(&text);
    return follows;
}

enum status index_note_log(struct index *index)
{
    uint64_t synced;
    /* After an unclean stop it is to be read again from where it was synced last. This log has
     * nothing to be read again: what the index holds is its beginning. */
    if (index->sequence < index->recorded)
        index->sequence = index->recorded;
    /* Changes of a single master that were lazy are on the disk only now. */
    enum status st = index_flush(index, &synced);
    (void)pthread_mutex_lock(&index->write_lock);
    if (!st) /* also where nothing was to be done: see index_adopt() */
        st = note_following(index, synced);
    (void)pthread_mutex_unlock(&index->write_lock);
    return st;
}

enum status index_adopt(struct index *index, const char *id, uint64_t born_ms)
{
    if (strlen(id) != IDENTITY_SIZE)
        return ST_CORRUPT;
    (void)pthread_mutex_lock(&index->write_lock);
    index_put_text(index, INDEX_ID, id);
    index_put_number(index, INDEX_BORN, born_ms);
    /* Else a power loss before the first flush could leave a hole that nobody knows of. */
    enum status st = note_following(index, index->sequence);
    if (!st) {
        (void)pthread_mutex_lock(&index->lock);
        memcpy(index->id, id, IDENTITY_SIZE + 1);
        (void)pthread_mutex_unlock(&index->lock);
        index->born_ms = born_ms;
    }
    (void)pthread_mutex_unlock(&index->write_lock);
    return st;
}

/* Readers and scans wait for db_lock; the committer and the follower for write_lock. */
enum status index_replace(struct index *index, enum status (*swap)(void *arg, const char *path),
                          void *arg)
{
    (void)pthread_mutex_lock(&index->write_lock);
    (void)pthread_rwlock_wrlock(&index->db_lock);
    index_drop_snapshots(index);
    if (index->key_filter)
        key_filter_void(index->key_filter);
    ldb_close(index->db);
    index->db = NULL;
    enum status st = swap(arg, index->path);
    (void)pthread_mutex_lock(&index->lock); /* sequence and identity are others from here on */
    enum status opened = index_open_db(index);
    if (index->record_cache) /* nobody has read of the new one yet */
        record_cache_forget(index->record_cache);
    if (!st && !opened)
        index->sequence = index->recorded;
    (void)pthread_mutex_unlock(&index->lock);
    (void)pthread_rwlock_unlock(&index->db_lock);
    index->broken = opened != ST_OK;
    if (!st)
        st = opened;
    if (!st) {
        if (index->options.changes) /* what was between is known to nobody here */
            changes_lose(index->options.changes, index->sequence);
        st = note_following(index, index->sequence);
    }
    (void)pthread_mutex_unlock(&index->write_lock);
    if (!st)
        index->options.log->applied(index->options.log->arg, index->sequence);
    return st;
}
