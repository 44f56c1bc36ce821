/*
 * The index is the master's LevelDB database of records, together with the log that makes changes
 * durable. Reads are local and synchronous.
 *
 * A change is a list of operations. One thread, the committer, takes the queued changes as a group,
 * makes the group durable, and then notifies each caller. A single master commits with a synced
 * LevelDB write. In a master cluster, the leader appends the group to a shared log (struct
 * index_log), and every master applies it from there. Each change has a sequence number.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "common/format/owner.h"
#include "master/index/changes.h"

struct entry;
struct index;
struct ldb;
struct ledger;
struct record_cache_ticket;

/* The shared log of a master cluster. The callbacks run on the thread that commits or applies
 * changes. */
struct index_log {
    /*
     * Durably appends `count` changes, starting at the sequence number `first`. Blocks. Returns:
     *
     * - ST_OK if the changes are in the log.
     * - ST_OUTCOME_UNKNOWN if they may or may not be in the log. The index then ends the term.
     * - Any other error if they are not in the log and never will be.
     */
    enum status (*append)(void *arg, uint64_t term, uint64_t first, uint32_t count,
                          const struct buf *ops);
    /* Reports that the changes up to `sequence` have been applied. */
    void (*applied)(void *arg, uint64_t sequence);
    /* Reports that a log entry sets a volume's JSON to `value`. */
    void (*volume)(void *arg, const char *name, const char *value);
    void *arg;
};

struct index_options {
    const char *path;
    bool sync;                   /* False for --sync=none. */
    size_t cache_bytes;          /* The size of LevelDB's block cache. */
    size_t record_cache_bytes;   /* The size of the record cache, or 0 for none. */
    size_t key_filter_bytes;     /* The maximum size of the key filter, or 0 for none. */
    uint64_t reserve_bytes;      /* With less free space, most commits fail with ST_NO_SPACE. */
    const struct index_log *log; /* NULL for a single master. Must outlive the index. */
    struct changes
        *changes; /* Receives events for watchers. May be NULL. Must outlive the index. */
    /* Receives the shard map and the value of index_restored(). It is called at startup, and after
     * every write that may have changed either, before the next write begins. `map` is "" if there
     * is none, and NULL if it cannot be read. If the callback returns false, it is called again
     * after the next write. */
    bool (*shards)(void *arg, const char *map, bool restored);
    void *shards_arg;
    /* Called like `shards`, but for a write that concerns a bucket's settings (INDEX_BUCKET or
     * KEY_SETTINGS). `name` is the bucket, or NULL if any may have changed. May be NULL. */
    bool (*buckets)(void *arg, struct ldb *db, const char *name);
    void *buckets_arg;
    struct ledger *ledger; /* Follows the sizes of objects. May be NULL. Must outlive the index. */
};

/* Opens the index, and creates it if it does not exist. Failures are logged with advice for the
 * operator. */
[[nodiscard]] enum status index_open(struct index **to, const struct index_options *options);
/* Commits the queued changes and stops the committer. Changes that are queued later never complete.
 * This is for a process that must exit while requests are still in progress. */
void index_stop(struct index *index);
/* Stops the index as index_stop() does, and frees it. */
void index_close(struct index *index);

/* Reads a key's current version, without its work. The caller must free `rec`. Returns ST_NOT_FOUND
 * and an empty record if there is no version, or ST_CORRUPT or ST_IO. May block on a disk read. */
[[nodiscard]] enum status index_get(struct index *index, const struct key *key, struct record *rec);
/* Reads a key's current version as index_get() does, but into a view, and uses the record cache. On
 * a cache hit, `view` points to strings that live as long as the index. Otherwise it points into
 * the caller's buffer `text`. `ticket` is filled in for index_cache_view(). */
[[nodiscard]] enum status index_get_view(struct index *index, const struct key *key,
                                         struct buf *text, struct record_view *view,
                                         struct record_cache_ticket *ticket);
/* Caches the view that index_get_view() returned, which the caller must not have modified.
 * ticket->memo is cached with it; struct record_cache_ticket explains that value. */
void index_cache_view(struct index *index, const struct key *key, const struct record_view *view,
                      const struct record_cache_ticket *ticket);
/* The `term` of a record that may be outdated, and so must not be changed or used to delete files.
 * It was read by a follower, or while a write whose sync had failed could still appear. A record
 * that is read after the next successful commit is reliable again. */
#define INDEX_NO_TERM UINT64_MAX
/* Reads a key's version and its work. If neither exists, returns ST_OK and a KEY_ABSENT record. */
[[nodiscard]] enum status index_get_all(struct index *index, const struct key *key,
                                        struct record *rec);
/* A key is "suspect" if one of its replicas may be missing or corrupt. Returns false only if the
 * key is certainly not suspect, has no replica that is marked as bad, and has no pending MD5. The
 * caller then need not read the key's work. True may be a false positive. */
bool index_may_be_suspect(const struct index *index, const struct key *key);
/* Returns true if this garbage of the key's record is an intent that the index already had when it
 * was opened. Its file may belong to an upload that another copy of the index has completed. */
bool index_is_inherited_intent(const struct index *index, const struct key *key,
                               const struct record *rec, const struct garbage_entry *file);
/* Scans the work, and forgets the keys that are no longer suspect. Blocks. */
void index_recheck_suspects(struct index *index);
/* Reads the metadata of the version in `rec`. `meta` points into the caller's buffer `text`.
 * Returns ST_NOT_FOUND if the index has no metadata for that version. */
[[nodiscard]] enum status index_get_meta(struct index *index, const struct key *key,
                                         const struct record *rec, struct buf *text,
                                         struct meta *meta);

/* Reads the roster (roster.h). Returns ST_NOT_FOUND if there is none. May block on a disk read. */
[[nodiscard]] enum status index_get_roster(struct index *index, struct buf *text);
/* Does the same for INDEX_OFFSITE. */
[[nodiscard]] enum status index_get_offsite(struct index *index, struct buf *text);

/* Returns true once the index has received a version, or a bucket's versioning setting. Releases
 * without versioning cannot open it from then on. Thread-safe, and reads only memory. */
bool index_has_versions(const struct index *index);
/* Likewise, returns true once a record has had a fragment, even if only as an intent. */
bool index_has_fragments(const struct index *index);
/* Likewise, returns true once an object or an upload has been encrypted with a client's key. */
bool index_has_encrypted(const struct index *index);
/* Returns these three facts as marks (format_marks.h). */
unsigned index_format_marks(const struct index *index);
/* Returns false only if the key certainly has no history keys (version.h). Reads only memory. */
bool index_may_have_history(const struct index *index, const struct key *key);
/* Finds the newest of the key's version keys that is older than `generation`, without considering
 * the null version. Returns ST_NOT_FOUND if there is none. May block on a disk read. */
[[nodiscard]] enum status index_version_before(struct index *index, const struct key *key,
                                               uint64_t generation, struct version_id *id);

/*
 * Starts a thread that fills the key filter, and the record cache too if all records fit. Call this
 * at most once. index_stop() stops the thread.
 *
 * The thread calls `memo` for each record that it caches, and stores the returned value with the
 * record. struct record_cache_ticket explains that value.
 */
void index_warm(struct index *index,
                uint64_t (*memo)(void *arg, const struct key *key, const struct record_view *view),
                void *arg);

/* One atomic change. The caller owns the struct, and must not touch it between index_commit() and
 * the call of `committed`. */
struct index_change {
    struct buf ops; /* The operations, which the index_change_*() functions add. */
    bool lazy; /* The change needs no sync, because losing it in a power failure is harmless. */
    bool uses_reserve; /* The change frees space or protects data, so it may use the reserve. */
    /* Runs on `loop`. ST_OK means that the change is durable and visible. */
    void (*committed)(void *arg, enum status st);
    void *arg;
    struct loop *loop;
    /* The term in which the change's record was read. 0 means the term in which index_commit() is
     * called. */
    uint64_t term;
    /* If set, the committer is woken at the end of this iteration of the event loop. The changes of
     * one iteration then finish together, and their requests to volumes share batches.
     * index_commit() must be called on the thread of `loop`. */
    bool at_end_of_iteration;
    enum status refusal; /* If it is not ST_OK, the change fails with this status. */
    /* The remaining members are private. */
    unsigned notifications; /* The number of entries that it adds to the notification queues. */
    enum status st;
    struct loop_later wake;
    struct loop_message message;
    struct index_change *next;
};

/* Prepares `change` for a new list of operations. */
void index_change_begin(struct index_change *change, struct loop *loop,
                        void (*committed)(void *arg, enum status st), void *arg);
/* Replaces the key's version and work with those in `rec`. If the record violates an invariant
 * (record.h), logs an error, and the entire change will fail with ST_INTERNAL. */
void index_change_record(struct index_change *change, const struct key *key,
                         const struct record *rec);
/* Sets the metadata of the version in `rec`, or removes the key's metadata if `meta` is NULL. */
void index_change_meta(struct index_change *change, const struct key *key, const struct record *rec,
                       const struct meta *meta);
/* Adds or updates a volume. `value` is its JSON. */
void index_change_volume(struct index_change *change, const char *name, const char *value);
/* Adds the event that watchers receive. A change may have at most one. `size` and `md5` ("" if
 * unknown) describe the new object of a put or overwrite, and are otherwise ignored. `key` may be
 * NULL for CHANGES_RESET. */
void index_change_event(struct index_change *change, enum changes_event event,
                        const struct key *key, uint64_t size, const char *md5);
/*
 * Sets or removes the mark that index_restored() reports:
 *
 * - If `restored` is true, marks the index as an outdated copy (index_outdated()). An existing mark
 *   is kept instead, because it may hold the details of a backup.
 * - If `restored` is false, removes the mark, however it was set.
 */
void index_change_restored(struct index_change *change, bool restored);
/* Marks the index as restored (index_restored()) because an operator has asked to reconcile it with
 * the volumes. index_outdated() returns false for this mark. An existing mark is kept instead. */
void index_change_reconciling(struct index_change *change);
/* Sets index_owning_ms() to the current time. */
void index_change_owning(struct index_change *change);
/* Sets the roster, which is JSON. */
void index_change_roster(struct index_change *change, const char *roster);
void index_change_offsite(struct index_change *change, const char *copies);
/* Sets the shard map, which is JSON. */
void index_change_shards(struct index_change *change, const char *map);

/* Makes an empty index part of the given store, when it joins as a shard. Sets both
 * index_created_ms() and index_owning_ms() to `owning_ms`. */
void index_change_store(struct index_change *change, const char *store, uint64_t owning_ms);

/* Frees the change's operations. The change must not be in progress. */
void index_change_free(struct index_change *change);

/* Queues the change for the committer. In a cluster, the change fails with ST_NOT_LEADER if this
 * master is not the leader or the change's term has ended. ST_OUTCOME_UNKNOWN means that the change
 * may or may not have been made. A change with INDEX_NO_TERM also fails with ST_NOT_LEADER on a
 * single master. */
void index_commit(struct index *index, struct index_change *change);

/* --- Terms and log entries in a master cluster (index_log.c). These are thread-safe. --- */

/* Returns the term in which this master is the leader, or 0 if it is not the leader. */
uint64_t index_term(struct index *index);
/* Returns the value for a change's `term`. Call this before reading the data on which the change
 * depends, so that the change fails if the term ends in the meantime. On a follower, the result is
 * a term in which no change can be committed. For a single master, it is 0. */
uint64_t index_reading_term(struct index *index);
/* Starts accepting changes that belong to `term`. The entire log must have been applied. */
void index_begin_term(struct index *index, uint64_t term);
/* Stops accepting changes that belong to `term`. A change that has already been sent to the log
 * still gets its result. Does nothing if `term` is not the current term. */
void index_end_term(struct index *index, uint64_t term);
/* Applies a log entry without syncing. Returns ST_OK if it was applied now or earlier, and
 * ST_CONFLICT if there is a gap before it. Any other error is a disk failure, which is logged; the
 * entry can then be retried. */
[[nodiscard]] enum status index_apply(struct index *index, const struct entry *entry);
/* Writes all applied changes to disk, and sets *synced to the last sequence number that is durable.
 * Blocks. */
[[nodiscard]] enum status index_flush(struct index *index, uint64_t *synced);
/* Returns true if the index has no keys now, and its sequence number was 0 when it was opened.
 * Replacing a blank index loses nothing. */
bool index_is_blank(struct index *index);
/* index_follows_log() returns true if the index has followed a cluster's log without interruption.
 * index_note_log() records that it does so from now on. */
bool index_follows_log(struct index *index);
[[nodiscard]] enum status index_note_log(struct index *index);
/* Gives a blank index the ID and creation time of the cluster's store, and records that the index
 * follows the log. The store must have had no changes yet. */
[[nodiscard]] enum status index_adopt(struct index *index, const char *id, uint64_t born_ms);
/* Returns the last sequence number that was stored when the index was opened. In a cluster,
 * index_sequence() may start lower, at the last number that is known to be durable. */
uint64_t index_recorded(const struct index *index);
/* Returns the last sequence number that this master has applied or appended to the log, whichever
 * is higher. */
uint64_t index_logged(struct index *index);
/* Closes the database, calls `swap` to replace it on disk, and opens the new one, which must
 * already be synced. Readers wait in the meantime. */
[[nodiscard]] enum status
index_replace(struct index *index, enum status (*swap)(void *arg, const char *path), void *arg);

/* --- Epochs (larder-protocol(7), 'Owners'). These are thread-safe. --- */

/* Gets the current epoch, with the number of the last durable change. Returns false if this master
 * is in a cluster and holds no epoch. */
[[nodiscard]] bool index_epoch(struct index *index, struct epoch *epoch);
/* Gets the ID by which volumes identify the store. It does not change if the index is rebuilt or
 * restored. */
void index_store(struct index *index, char id[IDENTITY_SIZE + 1]);
/*
 * Appends the comma-separated list of adopted volumes to `out`. An adopted volume has files that
 * belong to this store, although the index has no entry for the volume. This happens because
 * minikeyvalue and early releases of larder named a store's volumes only on the command line.
 *
 * The first call in the life of an index saves the list, which never changes afterwards. If the
 * index already has data at that time, the list is the argument `volumes`, which comes from
 * --volumes. Otherwise the list is empty.
 */
[[nodiscard]] enum status index_listed(struct index *index, const char *volumes, struct buf *out);
/* Saves an entry that only concerns this master, unless the index already has this value. `prefix`
 * is INDEX_DISKS, INDEX_CLOCK or INDEX_AUDIT. The write does not go through a cluster's log, and
 * does not change the sequence number. Blocks. */
[[nodiscard]] enum status index_save_local(struct index *index, const char *prefix,
                                           const char *name, const char *value, bool sync);
/* These two functions are for a new leader. The first adds the operations that start the epoch
 * `id`. After that change is committed, the second records that this master holds the epoch during
 * `term`. */
void index_change_epoch(struct index *index, struct index_change *change,
                        const char id[IDENTITY_SIZE + 1]);
void index_hold_epoch(struct index *index, const char *id, uint64_t term);
/* Reads the number of the last change in an earlier epoch from disk. Returns ST_NOT_FOUND if this
 * index never had that epoch. */
[[nodiscard]] enum status index_epoch_last(struct index *index, const char *id, uint64_t *last);
/* Returns true if the index has all changes of the epoch `epoch->id` up to `epoch->number`. The
 * epoch may be the current one or an earlier one. Reads the disk. */
[[nodiscard]] bool index_knows_epoch(struct index *index, const struct epoch *epoch);
/* Adds an epoch from another copy of the index to this index's history, so that index_knows_epoch()
 * returns true for it. Reconciliation does this for the epochs that own the volumes' disks. Reads
 * the disk. */
void index_change_known_epoch(struct index *index, struct index_change *change,
                              const struct epoch *epoch);
/* Returns the time from which this store has owned its volumes, in Unix milliseconds. Files that
 * were created on them since then are known to belong to this store, whereas older ones may belong
 * to another. */
uint64_t index_owning_ms(const struct index *index);

/* --- Scans. These block, so they must run on the thread pool. --- */

/* Calls fn, in order, for each key that has a version, starts with `prefix` and is not less than
 * `start`. Stops when fn returns false. The record is valid only during the call. Keys that are
 * added or removed during the scan may or may not be seen. Returns ST_OK, or the error that ended
 * the scan. */
[[nodiscard]] enum status
index_scan(struct index *index, const struct buf *prefix, const struct buf *start,
           bool (*fn)(void *arg, const char *key, size_t len, const struct record *rec), void *arg);
/* Scans as index_scan() does, but reports only each key's state, at a third of the cost. `expected`
 * is the number of keys that the caller is likely to need, or 0 for many. */
[[nodiscard]] enum status index_scan_states(
    struct index *index, const struct buf *prefix, const struct buf *start, uint64_t expected,
    bool (*fn)(void *arg, const char *key, size_t len, enum key_state state), void *arg);
/* Scans the keys that have work. Each record holds only the work. Work that cannot be parsed is
 * skipped and counted in index_corrupt_count(). The scan then continues, but finally returns
 * ST_CORRUPT. */
[[nodiscard]] enum status index_scan_work(struct index *index, const struct buf *start,
                                          bool (*fn)(void *arg, const char *key, size_t len,
                                                     const struct record *rec),
                                          void *arg);
/* Calls fn with the name and JSON of each volume, in name order, until fn returns false. */
[[nodiscard]] enum status
index_scan_volumes(struct index *index, bool (*fn)(void *arg, const char *name, const char *value),
                   void *arg);

/* Counts a bucket of the ledger (ledger.h), and enters the result. Only one count may run at a
 * time. It fails as soon as `*stop` is set. */
[[nodiscard]] enum status index_count_usage(struct index *index, const char *bucket,
                                            const atomic_bool *stop);

/* Computes the MD5, in hex, of a snapshot of the index without the INDEX_LOCAL entries. Sets
 * *sequence to the snapshot's sequence number, and *keys to the number of keys that have a version.
 * Masters that are at the same sequence number get the same digest. */
[[nodiscard]] enum status index_digest(struct index *index, uint64_t *sequence, uint64_t *keys,
                                       char digest[MD5_HEX + 1]);
/* Returns true if the index is marked as restored. The mark is set if the index was restored from a
 * backup, if it was found to be an outdated copy, or if an operator asked for a reconciliation. It
 * stays until the index has been reconciled with the volumes. Until then, the records may list the
 * wrong replicas and garbage, so no object may be written or removed. Code outside this folder asks
 * trust.h instead. Thread-safe. */
bool index_restored(const struct index *index);
/* Returns true if the index is marked as restored because a master found it to be an outdated copy,
 * rather than at an operator's request. Thread-safe. */
bool index_outdated(const struct index *index);
/* Returns true if the index was taken from a cluster that may have been ahead of it, and has not
 * been reconciled with the volumes yet. Thread-safe. */
bool index_is_takeover(const struct index *index);
/* Returns when the restored backup was made, in Unix milliseconds. Returns 0 if the time is unknown
 * or the index is not restored. Thread-safe. */
uint64_t index_restored_made_ms(const struct index *index);

/* --- Status and metrics. These are thread-safe. --- */
uint64_t index_sequence(struct index *index);
/* Returns the index's directory. */
const char *index_path(const struct index *index);
/* Gets the index's ID, which is 32 hex digits. All masters of a cluster share it. index_replace()
 * may change it. */
void index_id(struct index *index, char id[IDENTITY_SIZE + 1]);
/* Returns when the index was created, or first opened by larder, in Unix milliseconds. */
uint64_t index_created_ms(const struct index *index);
size_t index_queued(struct index *index);
/* Returns the result of the committer's last write. */
enum status index_health(struct index *index);
/* Returns true if the last attempt to write failed, so that the change may still appear. Unlike
 * index_health(), it ignores changes that were refused only to keep the reserve free. */
[[nodiscard]] bool index_write_failed(struct index *index);
/* Returns how often the database was reopened after a failed write. Reopening can make that write
 * visible, so records that were read earlier may be out of date. */
uint64_t index_reopenings(struct index *index);
/* Returns true if the index's disk has `bytes` of free space in addition to the reserve. */
[[nodiscard]] bool index_has_spare(const struct index *index, uint64_t bytes);
/* Returns true while the thread of index_warm() is reading. */
bool index_warming(struct index *index);
/* Reports the record cache's hits, misses and number of keys. */
void index_cache_counters(struct index *index, uint64_t *hits, uint64_t *misses, uint64_t *keys);
/* Returns the number of keys with unparsable records that were found since startup, up to 64. */
uint64_t index_corrupt_count(struct index *index);
/* Reports how many changes the committer has handled, and in how many writes. */
void index_counters(struct index *index, uint64_t *changes, uint64_t *writes);
