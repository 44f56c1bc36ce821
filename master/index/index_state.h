/* What the files index_*.c share; nobody else's business. */
#ifndef LARDER_MASTER_INDEX_STATE_H
#define LARDER_MASTER_INDEX_STATE_H

#include <pthread.h>

#include "common/base/durable.h"
#include "common/format/ldb.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/index/key_filter.h"
#include "master/index/record_cache.h"

enum { INDEX_CORRUPT_MAX = 64 };

enum { INDEX_SUSPECT_WORDS = 1024 };

struct index {
    struct index_options options;
    char *path;
    struct ldb_options db_options;
    _Atomic uint64_t born_ms;
    _Atomic uint64_t owning_ms;
    _Atomic uint64_t restored_made_ms; /* when its backup was made; 0: not known */
    _Atomic bool restored;
    _Atomic bool requested; /* an operator made it count as restored; see index_outdated() */

    /* The first rises when the database is opened, and after a write that makes a key suspect or
     * marks a replica. The second is its value before the last scan that found no such key. */
    _Atomic uint64_t suspicions, suspicions_cleared;
    _Atomic uint64_t suspects[INDEX_SUSPECT_WORDS]; /* a bitmap of the hashes of such keys */

    pthread_rwlock_t db_lock; /* written only to open the database anew */
    struct ldb *db;
    struct record_cache *record_cache; /* NULL: nothing is kept. Its own locks */
    struct key_filter *key_filter;     /* NULL: LevelDB is asked. Needs no lock */

    pthread_mutex_t snapshots_lock; /* guards the list; taken inside of db_lock */
    struct index_snapshot *snapshots;

    /* Keys whose records could not be understood, by their hashes. Taken with any other held. */
    pthread_mutex_t corrupt_lock;
    uint64_t corrupt_keys[INDEX_CORRUPT_MAX];
    size_t corrupt_count;

    /* index_warm.c's: */
    _Atomic bool stop_warming;
    _Atomic bool is_reading; /* it is not at its end yet */
    bool warmer_started;     /* `warmer` is to be joined */
    bool fills_cache;        /* all records fit */
    uint64_t (*stamp)(void *arg, const struct key *key, const struct record_view *view);
    void *stamp_arg;
    pthread_t warmer;

    pthread_mutex_t lock; /* guards the queue and what follows; atomics may be read without it */
    pthread_cond_t queued;
    struct index_change *first, **last;
    _Atomic size_t waiting;
    bool ending;
    bool stopped; /* the committer has ended */
    _Atomic uint64_t sequence;
    _Atomic uint64_t changes, writes, reopenings;
    _Atomic enum status health;
    char id[IDENTITY_SIZE + 1];
    _Atomic uint64_t term;         /* of several masters: in which this one writes, or 0 */
    _Atomic uint64_t logged;       /* … the last sequence that it has put into the log */
    char store[IDENTITY_SIZE + 1]; /* "": as `id` */
    char epoch[IDENTITY_SIZE + 1]; /* that runs, or of several masters the last one's */
    uint64_t epoch_term;           /* … the term in which it is ours */
    _Atomic uint64_t durable;      /* of one master: the last change that was synced */

    pthread_mutex_t write_lock; /* one writes to the database at a time; guards what follows */
    bool broken;                /* the last write failed */
    bool reopened;              /* after that; watchers were not told yet */
    bool shards_changed;        /* options.shards is to be called */
    bool suspects_next;         /* the batch raises `suspicions` */
    bool restored_next;         /* `restored`, once what is in the batch is written */
    _Atomic uint64_t space_ok_until_ms; /* until then the disk has room, loop_now_ms() */
    struct ldb_batch *batch;            /* empty between two writes */
    uint64_t synced;                    /* of several masters: up to here all is on the disk */

    uint64_t recorded; /* the last sequence when it was opened */
    struct buf ops;    /* the committer's: of a group */
    pthread_t committer;
};

/* --- index_commit.c. With write_lock held. --- */

/* Writes what is in the batch, and empties it. */
enum status index_write(struct index *index, bool sync) MUST_CHECK;
/* Adds operations of changes to the batch, and notes what they mean for others. */
void index_fill_batch(struct index *index, const char *ops, size_t len);
/* Writes them; `sequence` is that of the last change. Then they are visible, and others are told:
 * the one place from which watchers are. */
enum status index_write_changes(struct index *index, bool sync, uint64_t sequence) MUST_CHECK;
/* Opens the database at index->path, and reads what it says of itself. */
enum status index_open_db(struct index *index) MUST_CHECK;

/* --- index_identity.c: what the index says of itself --- */

/* Adds one of these values to the batch. */
void index_put_text(struct index *index, const char *key, const char *text);
void index_put_number(struct index *index, const char *key, uint64_t number);
/* While opening: reads all of them, and begins a turn where there is one master. */
enum status index_load(struct index *index) MUST_CHECK;
/* While closing, when all is written: numbers go on just there. Where it fails, or the last write
 * did, they jump, which does no harm. */
void index_note_end(struct index *index);

/* --- others --- */

/* index_suspects.c: notes an entry that is put into the batch. With write_lock held. */
void index_note_suspect(struct index *index, const char *key, size_t key_len, const char *value,
                        size_t value_len);
/* Treats every key as suspect until the next index_recheck_suspects(). */
void index_suspect_all(struct index *index);
/* index_log.c: a group of changes through the log of several masters. */
enum status index_commit_to_log(struct index *index, const struct index_change *group,
                                uint64_t term, uint32_t count) MUST_CHECK;
/* index_cursor.c: the database is about to be closed, and snapshots end. With db_lock held for
 * writing. */
void index_drop_snapshots(struct index *index);
/* index_warm.c: ends index_warm(), where it was begun. */
void index_warm_stop(struct index *index);

#endif
