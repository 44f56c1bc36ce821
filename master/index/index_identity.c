/*
 * This file manages the entries that describe the index itself: its ID, sequence number and epochs.
 *
 * A sequence number is never used twice. A power failure can lose unsynced changes whose numbers
 * watchers have already seen. If those numbers were reused, the watchers would miss the new
 * changes. The index therefore skips ahead at startup, unless it was closed cleanly.
 *
 * An epoch is one run of a single master, or one term of a leader. Volumes use its ID to decide
 * whose changes to accept (larder-protocol(7), 'Owners'). The index records every epoch that it has
 * had, with that epoch's last sequence number. An index that lacks an epoch, or some of its
 * changes, is an outdated copy, and volumes refuse its changes.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/format/format_marks.h"
#include "common/format/placement/placement.h"
#include "master/index/index_state.h"

enum {
    /* An upper bound on the number of changes that a power failure can lose. Only the logs of two
     * LevelDB memtables (8 MiB) can be unsynced, and a change takes at least 16 bytes. With
     * --sync=none, this bound does not hold. */
    LOST_MAX = 1 << 20,
    NUMBER_SIZE = 24, /* The size of a buffer for a decimal number. */
    EPOCH_KEY = sizeof INDEX_EPOCHS + IDENTITY_SIZE
};

void index_put_text(struct index *index, const char *key, const char *text)
{
    ldb_batch_put(index->batch, key, strlen(key), text, strlen(text));
}

void index_put_number(struct index *index, const char *key, uint64_t number)
{
    char text[NUMBER_SIZE];
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    index_put_text(index, key, text);
}

void index_put_id(struct index *index, const char *id)
{
    char marks[FORMAT_MARKS_TEXT], text[IDENTITY_SIZE + sizeof marks];
    (void)snprintf(text, sizeof text, "%.*s%s", IDENTITY_SIZE, id,
                   format_marks_text(index->format_marks, ' ', marks));
    index_put_text(index, INDEX_ID, text);
}

static void remove_value(struct index *index, const char *key)
{
    ldb_batch_delete(index->batch, key, strlen(key));
}

static const char *epoch_key(char key[EPOCH_KEY], const char *id)
{
    (void)snprintf(key, EPOCH_KEY, INDEX_EPOCHS "%s", id);
    return key;
}

/* --- Opening --- */

/* Reads an entry into `text`, and returns true if it exists. Otherwise `text` is empty. Stores an
 * error in *st, and reads nothing if *st already holds one. */
static bool load_text(struct index *index, const char *key, struct buf *text, enum status *st)
{
    buf_clear(text);
    if (*st)
        return false;

    *st = ldb_get(index->db, key, strlen(key), text);
    if (*st != ST_NOT_FOUND)
        return !*st;
    *st = ST_OK;
    return false;
}

/* Reads a number as load_text() reads text. Returns 0 if the entry does not exist. Callers tell
 * that from a stored 0 by `text`, which is then empty. */
static uint64_t load_number(struct index *index, const char *key, struct buf *text, enum status *st)
{
    return load_text(index, key, text, st) ? strtoull(buf_text(text), NULL, 10) : 0;
}

/* Starts a new epoch on a single master, and skips sequence numbers unless the index was `closed`
 * cleanly. Both go into the same write. Otherwise a crash between them would make the previous
 * epoch appear to include the skipped numbers. */
static enum status begin_epoch(struct index *index, bool closed)
{
    char key[EPOCH_KEY];
    if (index->recorded && !closed)
        index->sequence += LOST_MAX;
    index->durable = index->sequence;
    index_put_number(index, INDEX_SEQUENCE, index->sequence);

    if (index->epoch[0]) {
        index_put_number(index, epoch_key(key, index->epoch), index->recorded);
    } else { /* This is the first epoch. Older files may belong to another store. */
        index->owning_ms = loop_wall_ms();
        index_put_number(index, INDEX_OWNING, index->owning_ms);
    }

    enum status st = durable_new_identity(index->epoch);
    index_put_text(index, INDEX_EPOCH, index->epoch);
    return st;
}

/*
 * Handles an index that has followed a cluster's log:
 *
 * - If this master is in a cluster, sets the sequence number back to the last synced one. The log
 *   is then applied again from there, even if the database has later changes.
 * - If this is a single master, removes the INDEX_CLUSTER entry. The index will diverge from the
 *   log, so it must not rejoin the cluster. If it is also waiting to be reconciled, this is a
 *   takeover.
 */
static void load_log(struct index *index, struct buf *text, enum status *st)
{
    if (!load_text(index, INDEX_CLUSTER, text, st))
        return;

    if (index->options.log) {
        uint64_t synced = load_number(index, INDEX_SYNCED, text, st);
        if (text->len) {
            index->synced = synced;
            index->sequence = synced;
        }
        return;
    }

    log_event(LOG_WARN, "index",
              "event=left-cluster path=\"%s\" advice=\"this index belonged to a master cluster, "
              "and can no longer be used with --cluster\"",
              index->path);
    remove_value(index, INDEX_CLUSTER);
    remove_value(index, INDEX_SYNCED);

    if (load_text(index, INDEX_RESTORED, text, st) && !strcmp(buf_text(text), INDEX_REQUESTED)) {
        index_put_text(index, INDEX_RESTORED, INDEX_TAKEOVER);
        index->mark_next = MARK_TAKEOVER;
    }
}

enum index_mark index_mark_parse(const char *value, size_t len)
{
    if (!value)
        return MARK_NONE;
    if (len == strlen(INDEX_TAKEOVER) && !memcmp(value, INDEX_TAKEOVER, len))
        return MARK_TAKEOVER;
    bool outdated = len == strlen(INDEX_OUTDATED) && !memcmp(value, INDEX_OUTDATED, len);
    return outdated ? MARK_OUTDATED : MARK_BY_OPERATOR;
}

/* Returns the time of the backup from the value of INDEX_RESTORED, or 0 if the value has none. */
static uint64_t made_ms(const struct buf *text)
{
    SCOPED_JSON *json = json_parse(buf_text(text), text->len, NULL);
    int64_t made = json_int(json_member(json, "made"), 0);
    return made > 0 ? (uint64_t)made : 0;
}

/* Reads the IDs and the creation time. For a new index, generates them and adds them to the
 * batch. */
static enum status load_identity(struct index *index, struct buf *text)
{
    enum status st = ST_OK;
    bool has_store = load_text(index, INDEX_STORE, text, &st);
    (void)snprintf(index->store, sizeof index->store, "%s", has_store ? buf_text(text) : "");

    index->born_ms = load_number(index, INDEX_BORN, text, &st);
    if (!st && !text->len) {
        index->born_ms = loop_wall_ms();
        index_put_number(index, INDEX_BORN, index->born_ms);
    }

    /* The ID may be followed by format marks (format_marks.h). An entry that has only marks counts
     * as having no ID yet. */
    bool exists = load_text(index, INDEX_ID, text, &st);
    size_t len = strcspn(buf_text(text), " ");
    const char *end = buf_text(text) + len;
    index->format_marks = format_marks_read(&end, ' ');
    if (end != buf_text(text) + text->len)
        return ST_CORRUPT;
    buf_truncate(text, len);
    if (index->format_marks)
        exists = len > 0;

    if (exists) {
        if (len != IDENTITY_SIZE)
            return ST_CORRUPT;
        memcpy(index->id, text->data, sizeof index->id);
    } else if (!st) {
        st = durable_new_identity(index->id);
        index_put_id(index, index->id);
    }
    return st;
}

enum status index_load(struct index *index)
{
    SCOPED_BUF text = {};
    enum status st = load_identity(index, &text);

    index->recorded = load_number(index, INDEX_SEQUENCE, &text, &st);
    index->sequence = index->recorded;
    if (!text.len)
        index_put_number(index, INDEX_SEQUENCE, 0);

    index->owning_ms = load_number(index, INDEX_OWNING, &text, &st);
    bool has_epoch = load_text(index, INDEX_EPOCH, &text, &st) && text.len == IDENTITY_SIZE;
    (void)snprintf(index->epoch, sizeof index->epoch, "%s", has_epoch ? buf_text(&text) : "");

    bool is_marked = load_text(index, INDEX_RESTORED, &text, &st);
    index->mark_next = is_marked ? index_mark_parse(buf_text(&text), text.len) : MARK_NONE;
    index->restored_made_ms = is_marked ? made_ms(&text) : 0;

    /* INDEX_CLOSED must be removed in a cluster too. Log entries are applied without a sync, so a
     * power failure could take the index back to exactly the sequence number in INDEX_CLOSED. If a
     * single master then opened the index, it would assume a clean shutdown and not skip ahead. It
     * would thus reuse the sequence numbers of the lost entries. */
    uint64_t closed = load_number(index, INDEX_CLOSED, &text, &st);
    if (text.len)
        remove_value(index, INDEX_CLOSED);
    if (!st && !index->options.log)
        st = begin_epoch(index, text.len && closed == index->recorded);

    load_log(index, &text, &st);
    index->mark = index->mark_next;

    if (!st)
        st = ldb_write(index->db, index->batch, true, NULL);
    ldb_batch_clear(index->batch);
    return st;
}

void index_note_shutdown(struct index *index)
{
    if (index->broken)
        return;
    index_put_number(index, INDEX_SEQUENCE, index->sequence);
    index_put_number(index, INDEX_CLOSED, index->sequence);
    (void)index_write(index, true);
}

/* --- Epochs --- */

void index_hold_epoch(struct index *index, const char *id, uint64_t term)
{
    SCOPED_LOCK(&index->lock);
    if (strcmp(index->epoch, id) == 0 && index->term == term)
        index->epoch_term = term;
}

/* In a cluster, every applied change is durable, because it is in the log. */
bool index_epoch(struct index *index, struct epoch *epoch)
{
    bool shared = index->options.log != NULL;
    SCOPED_LOCK(&index->lock);
    bool held = !shared || (index->term && index->epoch_term == index->term);
    if (held) {
        memcpy(epoch->id, index->epoch, sizeof epoch->id);
        epoch->number = shared ? index->sequence : index->durable;
    }
    return held;
}

enum status index_epoch_last(struct index *index, const char *id, uint64_t *last)
{
    char key[EPOCH_KEY];
    SCOPED_BUF number = {};
    enum status st = index_get_text(index, epoch_key(key, id), &number);
    *last = st ? 0 : strtoull(buf_text(&number), NULL, 10);
    return st;
}

bool index_knows_epoch(struct index *index, const struct epoch *epoch)
{
    (void)pthread_mutex_lock(&index->lock);
    bool current = strcmp(index->epoch, epoch->id) == 0;
    uint64_t last = index->sequence;
    (void)pthread_mutex_unlock(&index->lock);

    if (!current && index_epoch_last(index, epoch->id, &last) != ST_OK)
        return false;
    return last >= epoch->number;
}

enum status index_listed(struct index *index, const char *volumes, struct buf *out)
{
    SCOPED_LOCK(&index->write_lock);
    enum status st = ldb_get(index->db, INDEX_LISTED, strlen(INDEX_LISTED), out);
    if (st == ST_NOT_FOUND) {
        const char *listed = index_is_blank(index) ? "" : volumes;
        buf_adds(out, listed);
        index_put_text(index, INDEX_LISTED, listed);
        st = index_write(index, true);
    }
    return st;
}

/* After a failed write, this function leaves it to the next commit to reopen the database. It
 * writes nothing after index_stop(), which has emptied LevelDB's log in case minikeyvalue opens the
 * index next. */
enum status index_save_local(struct index *index, const char *prefix, const char *name,
                             const char *value, bool sync)
{
    char key[sizeof INDEX_DISKS + VOLUME_NAME_MAX];
    SCOPED_BUF stored = {};
    (void)snprintf(key, sizeof key, "%s%s", prefix, name);

    (void)pthread_mutex_lock(&index->lock);
    bool ending = index->ending;
    (void)pthread_mutex_unlock(&index->lock);

    SCOPED_LOCK(&index->write_lock);
    enum status st = ending || index->broken || !index->db ? ST_UNAVAILABLE : ST_OK;
    (void)load_text(index, key, &stored, &st);
    if (!st && strcmp(buf_text(&stored), value) != 0) {
        index_put_text(index, key, value);
        st = index_write(index, sync && index->options.sync);
    }
    return st;
}

/* --- Accessors --- */

void index_store(struct index *index, char id[IDENTITY_SIZE + 1])
{
    SCOPED_LOCK(&index->lock);
    memcpy(id, index->store[0] ? index->store : index->id, IDENTITY_SIZE + 1);
}

void index_id(struct index *index, char id[IDENTITY_SIZE + 1])
{
    SCOPED_LOCK(&index->lock);
    memcpy(id, index->id, IDENTITY_SIZE + 1);
}

uint64_t index_created_ms(const struct index *index)
{
    return index->born_ms;
}

uint64_t index_owning_ms(const struct index *index)
{
    uint64_t owning = index->owning_ms;
    return owning > index->born_ms ? owning : index->born_ms;
}

bool index_has_fragments(const struct index *index)
{
    return index->format_marks & FORMAT_FRAGMENTS;
}

bool index_has_versions(const struct index *index)
{
    return index->format_marks & FORMAT_VERSIONS;
}

bool index_has_encrypted(const struct index *index)
{
    return index->format_marks & FORMAT_CLIENT_KEYS;
}

unsigned index_format_marks(const struct index *index)
{
    return index->format_marks;
}

const char *index_path(const struct index *index)
{
    return index->path;
}

uint64_t index_recorded(const struct index *index)
{
    return index->recorded;
}
