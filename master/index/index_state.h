/*
 * This header defines the index's private state, which only the index_*.c files and their tests may
 * use.
 */
#pragma once

#include <pthread.h>

#include "common/base/files/durable.h"
#include "common/format/leveldb/ldb.h"
#include "master/index/cache/key_filter.h"
#include "master/index/cache/record_cache.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"

enum { INDEX_CORRUPT_MAX = 64 };

enum { INDEX_SUSPECT_WORDS = 1024 };

/* What the value of INDEX_RESTORED says (index_keys.h). */
enum index_mark {
    MARK_NONE,
    MARK_OUTDATED,
    MARK_BY_OPERATOR, /* An operator restored a backup, or asked for a reconciliation. */
    MARK_TAKEOVER
};

struct index {
    struct index_options options;
    char *path;
    struct ldb_options db_options;
    _Atomic uint64_t born_ms;
    _Atomic uint64_t owning_ms;
    _Atomic uint64_t restored_made_ms; /* When the restored backup was made, or 0 if unknown. */
    _Atomic enum index_mark mark;
    _Atomic unsigned format_marks; /* See index_format_marks(). */

    /* `suspicions` is incremented when the database is opened, and after a write that makes a key
     * suspect or marks a replica as bad. A scan that finds no such key copies `suspicions` to
     * `suspicions_cleared`, unless it changed during the scan. If the two are equal, no key is
     * suspect. */
    _Atomic uint64_t suspicions, suspicions_cleared;
    _Atomic uint64_t version;                       /* See index_version(). */
    _Atomic uint64_t notifications_revision;        /* See index_notifications_revision(). */
    _Atomic uint64_t suspects[INDEX_SUSPECT_WORDS]; /* A bitmap of the hashes of suspect keys. */
    struct buf inherited; /* The sorted hashes of index_inherited.c. They never change. */

    pthread_rwlock_t db_lock; /* Locked for writing only to reopen or replace the database. */
    struct ldb *db;
    struct record_cache *record_cache; /* May be NULL. Has its own locks. */
    struct key_filter *key_filter;     /* May be NULL. Needs no lock. */

    /* The state of index_prefetch.c. */
    struct pool *prefetchers;
    _Atomic uint64_t read_excess_us;

    pthread_mutex_t snapshots_lock; /* Protects `snapshots`. Taken after db_lock. */
    struct index_snapshot *snapshots;

    /* Protects `corrupt_keys`, the hashes of the keys whose records could not be parsed, and their
     * count. May be taken while any other lock is held. */
    pthread_mutex_t corrupt_lock;
    uint64_t corrupt_keys[INDEX_CORRUPT_MAX];
    size_t corrupt_count;

    struct index_compactor *compactor; /* The state of index_compactor.c. */

    /* The state of index_warm.c. */
    _Atomic bool stop_warming;
    _Atomic bool is_reading; /* The thread has not finished yet. */
    bool warmer_started;     /* The thread `warmer` must be joined. */
    bool fills_cache;        /* All records fit in the record cache. */
    uint64_t (*memo)(void *arg, const struct key *key, const struct record_view *view);
    void *memo_arg;
    pthread_t warmer;

    /* Protects the queue and the members up to write_lock. Atomic members may be read without
     * it. */
    pthread_mutex_t lock;
    pthread_cond_t queued;
    struct index_change *first, **last;
    _Atomic size_t waiting;
    uint64_t enqueued; /* The number of changes so far. `changes` counts those that have ended. */
    _Atomic uint64_t last_later; /* The value of `enqueued` after the last index_commit_later(). */
    bool is_urgent;              /* The queued changes must not wait for another one. */
    bool ending;
    bool stopped; /* The committer has exited. */
    _Atomic uint64_t sequence;
    _Atomic uint64_t skip_to; /* See index_skip_to(). */
    _Atomic uint64_t changes, writes, reopenings;
    _Atomic enum status health;
    _Atomic bool write_failed;
    _Atomic bool has_hidden_write; /* A failed write may appear when the database is reopened. */
    char id[IDENTITY_SIZE + 1];
    _Atomic uint64_t term;   /* The term in which this master is the leader, or 0. */
    _Atomic uint64_t logged; /* The last sequence number that this master appended to the log. */
    char store[IDENTITY_SIZE + 1]; /* The store's ID, or "" if it is the same as `id`. */
    char epoch[IDENTITY_SIZE + 1]; /* The ID of the current or most recent epoch. */
    uint64_t epoch_term;           /* In a cluster, the term in which this master holds `epoch`. */
    _Atomic uint64_t durable;      /* On a single master, the number of the last synced change. */

    /* Serializes writes, and protects the members from `broken` to `synced`. */
    pthread_mutex_t write_lock;
    bool broken;             /* A write failed, and the database has not been reopened since. */
    bool reopened;           /* The database was reopened, and watchers have not been reset yet. */
    bool shards_changed;     /* options.shards needs to be called. */
    bool buckets_stale;      /* options.buckets needs to be called for all buckets. */
    bool id_lacks_suffix;    /* The stored INDEX_ID must be written again. */
    bool notifications_next; /* Writing the batch must increment `notifications_revision`. */
    bool suspects_next;      /* Writing the batch must increment `suspicions`. */
    bool version_next;       /* Writing the batch must increment `version`. */
    enum index_mark mark_next; /* The value that `mark` has once the batch is written. */
    struct buf buckets;        /* The buckets that the batch concerns, each followed by a NUL. */
    struct staged_size *sizes; /* The metadata that the batch changes in the ledger's buckets. */
    size_t size_count, size_capacity;
    _Atomic uint64_t space_ok_until_ms; /* Until this loop_now_ms(), free space is not rechecked. */
    struct ldb_batch *batch;            /* Empty between writes. */
    uint64_t synced; /* In a cluster, the last sequence number that is on disk. */

    uint64_t recorded; /* The stored sequence number when the database was opened. */
    struct buf ops;    /* The committer's buffer for the operations of one group. */
    pthread_t committer;
};

/* --- index_read.c --- */

/* Records that LevelDB has found its files corrupt. That counts as one corrupt record, because the
 * keys are unknown. The first call logs what to do. */
void index_note_corrupt_files(struct index *index);

/* --- index_commit.c. The caller must hold write_lock. --- */

/* Writes the batch and empties it. */
[[nodiscard]] enum status index_write(struct index *index, bool sync);
/* Adds operations to the batch, and updates the key filter, the record cache and other in-memory
 * state for them. */
void index_fill_batch(struct index *index, const char *ops, size_t len);
/* Writes a batch of changes, the last of which has the number `sequence`, and then notifies
 * watchers. */
[[nodiscard]] enum status index_write_changes(struct index *index, bool sync, uint64_t sequence);

/* --- index_usage.c. The caller must hold write_lock. --- */

/* Notes the operations that concern the ledger. `ops` must stay valid until index_apply_usage(),
 * which enters them, and must be called just before the batch is written. */
void index_stage_usage(struct index *index, const char *ops, size_t len);
void index_apply_usage(struct index *index);
/* Opens the database at index->path, and calls index_load(). */
[[nodiscard]] enum status index_open_db(struct index *index);

/* --- index_identity.c --- */

/* These two functions add an internal entry to the batch. */
void index_put_text(struct index *index, const char *key, const char *text);
void index_put_number(struct index *index, const char *key, uint64_t number);
/* Adds INDEX_ID to the batch, with the suffixes that keep earlier releases away. */
void index_put_id(struct index *index, const char *id);
/* Reads the entries that describe the index, and durably creates any that are missing. On a single
 * master, also starts a new epoch. */
[[nodiscard]] enum status index_load(struct index *index);
/* Appends the value of an internal entry to `text`. It takes db_lock. */
[[nodiscard]] enum status index_get_text(struct index *index, const char *key, struct buf *text);
/* Interprets a value of INDEX_RESTORED. `value` is NULL if the entry does not exist. */
enum index_mark index_mark_parse(const char *value, size_t len);
/* Records a clean shutdown after the last commit, so that sequence numbers continue without a gap.
 * If this or the previous write fails, the next start skips ahead, which is harmless. */
void index_note_shutdown(struct index *index);

/* --- index_compactor.c --- */

/* Starts the thread that compacts the index after mass deletion. Returns NULL if it cannot. */
[[nodiscard]] struct index_compactor *index_compactor_start(struct index *index);
/* Notes that the record of a key is being removed. Accepts a compactor that has stopped. */
void index_compactor_note(struct index_compactor *compactor, const char *key, size_t len);
/* Stops the thread. It is safe to call this twice. */
void index_compactor_stop(struct index_compactor *compactor);
/* Stops the thread, and frees the compactor, which may be NULL. */
void index_compactor_free(struct index_compactor *compactor);

/* --- Other files --- */

/* Reads the entry whose name is `prefix` and `key` into LevelDB's block cache. Returns true if it
 * exists. */
bool index_load_entry(struct index *index, const char *prefix, const struct key *key);
/* Records how long the read of one entry took. */
void index_note_read(struct index *index, uint64_t ms);
/* Creates the pool for index_prefetch(). Returns NULL if it cannot. */
[[nodiscard]] struct pool *index_prefetchers_new(void);
/* Updates the bitmap of suspect keys for an entry that is added to the batch. The caller must hold
 * write_lock. */
void index_note_suspect(struct index *index, const char *key, size_t key_len, const char *value,
                        size_t value_len);
/* Treats every key as suspect until the next index_recheck_suspects(). */
void index_suspect_all(struct index *index);
/* Commits a group of changes through the cluster's log. */
[[nodiscard]] enum status index_commit_to_log(struct index *index, const struct index_change *group,
                                              uint64_t term, uint32_t count);
/* Appends an entry that only uses up the sequence numbers up to `last`. */
[[nodiscard]] enum status index_skip_in_log(struct index *index, uint64_t term, uint64_t last);
/* Invalidates all snapshots before the database is closed. The caller must hold db_lock for
 * writing. */
void index_drop_snapshots(struct index *index);
/* Stops the thread of index_warm(), if it was started. */
void index_warm_stop(struct index *index);

/* Scans the work for index_is_inherited_intent(). Call it once, before any change. Blocks. */
[[nodiscard]] enum status index_note_inherited(struct index *index);

/* --- index_notifications.c --- */

struct entry_op;
[[nodiscard]] bool index_adds_notification(const struct entry_op *op);
