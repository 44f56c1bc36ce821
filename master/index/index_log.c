/*
 * This file connects the index to the shared log of a master cluster (larder-design(7), 'Several
 * masters'). The database is the result of applying the log's entries in order. On the leader, the
 * committer appends each entry and then applies it. Followers apply the entries that they fetch. An
 * entry that has already been applied is ignored.
 *
 * Entries are applied without a sync. After a restart, a master replays the log from the last
 * change that index_flush() has made durable. Every operation sets or removes a key regardless of
 * its previous value, so a replay gives the same result.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/format/entry.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"
#include "master/index/lineage.h"

/* --- Terms --- */

uint64_t index_term(struct index *index)
{
    return index->term;
}

/* A follower must not return 0. index_commit() replaces 0 with the current term, and this master
 * may be the leader by then. */
uint64_t index_reading_term(struct index *index)
{
    uint64_t term = index->options.log ? index->term : 0;
    return index->options.log && !term ? INDEX_NO_TERM : term;
}

/* Sets the term, and clears any error from the previous one. The caller must hold index->lock. */
static void set_term(struct index *index, uint64_t term)
{
    index->term = term;
    index->skip_to = 0;
    index->health = ST_OK;
    index->write_failed = false;
}

void index_begin_term(struct index *index, uint64_t term)
{
    SCOPED_LOCK(&index->lock);
    set_term(index, term);
}

/* This call can come late. By the time that the committer gets the result of an append, this
 * master's next term may have begun. */
void index_end_term(struct index *index, uint64_t term)
{
    SCOPED_LOCK(&index->lock);
    if (index->term == term)
        set_term(index, 0);
}

/* --- Applying entries --- */

/* Reports the entry's volume operations, so that the in-memory table of volumes is updated too. */
static void notify_volumes(const struct index *index, const struct entry *entry)
{
    static const size_t prefix = sizeof INDEX_VOLUME - 1;
    const struct index_log *log = index->options.log;
    const char *at = entry->ops;
    struct entry_op op;
    while (entry_next_op(&at, entry->ops + entry->ops_len, &op)) {
        if (!op.value || op.key_len <= prefix || memcmp(op.key, INDEX_VOLUME, prefix) != 0)
            continue;

        char *name = xstrndup(op.key + prefix, op.key_len - prefix);
        char *value = xstrndup(op.value, op.value_len);
        log->volume(log->arg, name, value);
        free(name);
        free(value);
    }
}

/* Applies an entry, unless it has already been applied. */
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
        lineage_put_entry(index, entry);
        st = index_write_changes(index, false, last);
        if (!st) /* Advance the number only after the changes are readable. */
            index->sequence = last;
    }
    (void)pthread_mutex_unlock(&index->write_lock);

    if (!st && fresh)
        log->applied(log->arg, last);
    return st;
}

enum status index_apply(struct index *index, const struct entry *entry)
{
    /* Update the volumes first, so that a new leader has all of them as soon as the log is
     * applied. */
    if (entry->first == index->sequence + 1)
        notify_volumes(index, entry);
    return apply(index, entry);
}

/* The result includes an entry that is in the log but could not be applied locally. */
uint64_t index_logged(struct index *index)
{
    uint64_t logged = index->logged;
    uint64_t sequence = index->sequence;
    return logged > sequence ? logged : sequence;
}

/* Runs on the committer thread. */
enum status index_commit_to_log(struct index *index, const struct index_change *group,
                                uint64_t term, uint32_t count)
{
    const struct index_log *log = index->options.log;
    struct buf *ops = &index->ops;

    /* The group's changes are based on records that were read during `term`. If that term has
     * ended, another master may have changed those records. If the term ends after this check, etcd
     * refuses the append. */
    if (term == 0 || term != index->term)
        return ST_NOT_LEADER;

    buf_clear(ops);
    for (; group; group = group->next)
        buf_add(ops, buf_text(&group->ops), group->ops.len);

    const struct entry entry = {.first = index->sequence + 1,
                                .count = count,
                                .term = term,
                                .ops = buf_text(ops),
                                .ops_len = ops->len};
    enum status st = log->append(log->arg, term, entry.first, count, ops);
    if (!st)
        index->logged = entry_last(&entry);

    /* A change that is in the log has succeeded, even if it cannot be applied here. But the leader
     * bases its next changes on the local database, so the term must end if the database may differ
     * from the log. notify_volumes() is not needed, because the code that changes a volume updates
     * the table of volumes itself. */
    bool ends_term = st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER;
    if (!st)
        ends_term = apply(index, &entry) != ST_OK;
    if (ends_term)
        index_end_term(index, term);
    return st;
}

enum status index_skip_in_log(struct index *index, uint64_t term, uint64_t last)
{
    struct index_change skip = {.ops = {}};
    uint64_t count = last - index->sequence;
    if (count <= UINT32_MAX)
        return index_commit_to_log(index, &skip, term, (uint32_t)count);

    /* An entry's count has only 32 bits, so a longer skip sets the sequence number with an
     * operation (entry_long_skip()). */
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, last);
    entry_add_op(&skip.ops, INDEX_SEQUENCE, "", 0, text, strlen(text));
    enum status st = index_commit_to_log(index, &skip, term, 1);
    buf_free(&skip.ops);
    return st;
}

/* --- Flushing to disk --- */

/* Records that all changes up to `sequence` are on disk. The next start relies on this entry, so it
 * is synced unless --sync=none is set. The caller must hold write_lock. */
static enum status note_synced(struct index *index, uint64_t sequence)
{
    index_put_number(index, INDEX_SYNCED, sequence);
    enum status st = index_write(index, index->options.sync);
    if (!st)
        index->synced = sequence;
    return st;
}

/* Calls note_synced(), and records in the same write that the index follows the log. */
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

    /* write_lock is not held here, so entries can be applied during the flush. */
    (void)pthread_rwlock_rdlock(&index->db_lock);
    enum status st = index->db ? ldb_sync(index->db) : ST_IO;
    (void)pthread_rwlock_unlock(&index->db_lock);

    SCOPED_LOCK(&index->write_lock);
    if (index->sequence < sequence) /* The database was replaced. */
        sequence = index->sequence;
    if (!st)
        st = index->broken ? ST_IO : note_synced(index, sequence);
    *synced = index->synced;
    return st;
}

/* --- Joining the log --- */

bool index_is_blank(struct index *index)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, "/", 1, NULL);
    bool present = index->recorded > 0 || index_cursor_next(&cursor);
    return !index_cursor_end(&cursor) && !present;
}

/* The result is not cached, because a process needs it only once or twice. */
bool index_follows_log(struct index *index)
{
    SCOPED_BUF text = {};
    SCOPED_LOCK(&index->write_lock);
    return index->db && ldb_get(index->db, INDEX_CLUSTER, strlen(INDEX_CLUSTER), &text) == ST_OK;
}

enum status index_note_log(struct index *index)
{
    uint64_t synced;

    /* After an unclean shutdown, load_log() set the sequence number back so that the log would be
     * applied again. Undo that here. The caller is creating a new log, which starts from the
     * index's current content and so has nothing to apply. */
    if (index->sequence < index->recorded)
        index->sequence = index->recorded;

    /* This also makes the lazy changes of a single master durable. */
    enum status st = index_flush(index, &synced);

    SCOPED_LOCK(&index->write_lock);
    /* Write INDEX_SYNCED even if there was nothing to flush, for the reason given in
     * index_adopt(). */
    if (!st) {
        /* INDEX_ENTRY identifies an entry of another log. */
        ldb_batch_delete(index->batch, INDEX_ENTRY, strlen(INDEX_ENTRY));
        st = note_following(index, synced);
    }
    return st;
}

enum status index_adopt(struct index *index, const char *id, uint64_t born_ms)
{
    if (strlen(id) != IDENTITY_SIZE)
        return ST_CORRUPT;

    (void)pthread_mutex_lock(&index->write_lock);
    index_put_id(index, id);
    index_put_number(index, INDEX_BORN, born_ms);
    /* This also writes INDEX_SYNCED, the sequence number from which the next start applies the log
     * again. Without that entry, the next start would trust INDEX_SEQUENCE. That is unsafe before
     * the first flush, because a power failure can lose earlier writes and keep later ones (see
     * ldb_sync()). */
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

/* db_lock holds back readers and scans, and write_lock holds back commits and log entries. */
enum status index_replace(struct index *index, enum status (*swap)(void *arg, const char *path),
                          void *arg)
{
    (void)pthread_mutex_lock(&index->write_lock);
    (void)pthread_rwlock_wrlock(&index->db_lock);
    index_drop_snapshots(index);
    if (index->key_filter)
        key_filter_disable(index->key_filter);
    ldb_close(index->db);
    index->db = NULL;

    enum status st = swap(arg, index->path);
    (void)pthread_mutex_lock(&index->lock); /* The sequence number and IDs are about to change. */
    enum status opened = index_open_db(index);
    if (index->record_cache) /* No reader has seen the new database yet. */
        record_cache_clear(index->record_cache);
    if (!st && !opened)
        index->sequence = index->recorded;
    (void)pthread_mutex_unlock(&index->lock);
    (void)pthread_rwlock_unlock(&index->db_lock);

    index->broken = opened != ST_OK;
    if (!st)
        st = opened;
    if (!st) {
        if (index->options.changes) /* The events between the old and new states are unknown. */
            changes_reset(index->options.changes, index->sequence);
        st = note_following(index, index->sequence);
    }
    (void)pthread_mutex_unlock(&index->write_lock);

    if (!st)
        index->options.log->applied(index->options.log->arg, index->sequence);
    return st;
}
