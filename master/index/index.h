/*
 * The index: state (LevelDB) behind a commit log. Reads are local and immediate; a change is a list
 * of operations that one thread, the committer, makes durable together with those of other
 * requests, then tells each of them. With one master the log is LevelDB's own synced write; with
 * several it is a struct index_log, whose entries are applied here afterwards.
 */
#ifndef LARDER_MASTER_INDEX_H
#define LARDER_MASTER_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/format/key.h"
#include "common/format/meta.h"
#include "common/format/owner.h"
#include "common/format/record.h"
#include "master/index/changes.h"

struct entry;
struct index;
struct record_cache_ticket;

/* The log of several masters. All of it is called on the index' own threads. */
struct index_log {
    /* Makes `count` changes durable that follow the sequence first - 1; blocks. ST_OK: they are in
     * the log. ST_OUTCOME_UNKNOWN: perhaps; the term is over with that. Any other: they never will
     * be. */
    enum status (*append)(void *arg, uint64_t term, uint64_t first, uint32_t count,
                          const struct buf *ops);
    /* The state has come to this sequence. */
    void (*applied)(void *arg, uint64_t sequence);
    /* An entry says this of a volume; both texts end in a NUL. */
    void (*volume)(void *arg, const char *name, const char *value);
    void *arg;
};

struct index_options {
    const char *path;
    bool sync;                   /* false: --sync=none */
    size_t cache_bytes;          /* LevelDB's blocks */
    size_t record_cache_bytes;   /* records that were read lately; 0: none are kept */
    size_t key_filter_bytes;     /* of which keys may be there, at most; 0: LevelDB is asked */
    uint64_t reserve_bytes;      /* less free space on its disk: commits fail with ST_NO_SPACE */
    const struct index_log *log; /* NULL: one master. It must outlive the index */
    struct changes
        *changes; /* where what was applied is told; NULL: nowhere. It outlives the index */
    /* Gets the map of shards ("": none; NULL: it cannot be read) and index_restored(), at the start
     * and whenever one may have changed, before the next write. False: it wants them again. */
    bool (*shards)(void *arg, const char *map, bool restored);
    void *shards_arg;
};

/* Opens or makes it. Failures are logged with what the operator can do about them. */
enum status index_open(struct index **to, const struct index_options *options) MUST_CHECK;
/* Commits what is queued, and ends the committer: what is queued afterwards is never answered. For
 * a process that must end while flows are still under way. */
void index_stop(struct index *index);
/* The same, then frees it. */
void index_close(struct index *index);

/* The version of a key that readers see: ST_OK with `rec` filled (free it), ST_NOT_FOUND where
 * there is none (rec is empty then), ST_CORRUPT, ST_IO. Blocks for a read of the disk at most. */
enum status index_get(struct index *index, const struct key *key, struct record *rec) MUST_CHECK;
/* The same for whoever only looks: the text is read into `text`, which is emptied before and
 * belongs to the caller, and `view` points into it; or it was known, and `view` points to what
 * stays as long as the index. `ticket` is for index_keep(). */
enum status index_look(struct index *index, const struct key *key, struct buf *text,
                       struct record_view *view, struct record_cache_ticket *ticket) MUST_CHECK;
/* Keeps the record that index_look() has found for those who look later, and with it ticket->stamp,
 * which they get (record_cache.h). `view` as it came from there. */
void index_keep(struct index *index, const struct key *key, const struct record_view *view,
                const struct record_cache_ticket *ticket);
/* The same as index_get() with the work: never ST_NOT_FOUND, but a record that is KEY_ABSENT. */
enum status index_get_all(struct index *index, const struct key *key,
                          struct record *rec) MUST_CHECK;
/* Returns false if the key is not suspect and has no bad replicas, so its work need not be read. */
bool index_may_be_suspect(const struct index *index, const struct key *key);
/* Scans the work, and forgets the keys that are no longer suspect. Blocks. */
void index_recheck_suspects(struct index *index);
/* The metadata of the version that `rec` has; it points into `text`, which is the caller's.
 * ST_NOT_FOUND: the index has none of it. */
enum status index_get_meta(struct index *index, const struct key *key, const struct record *rec,
                           struct buf *text, struct meta *meta) MUST_CHECK;

/* Begins to read the index on a thread of its own: all keys, for the key filter, and the records
 * that are to be kept, if all of them fit; once at most. `stamp` (arg) is called there for each
 * key's stamp. index_stop() ends it. */
void index_warm(struct index *index,
                uint64_t (*stamp)(void *arg, const struct key *key, const struct record_view *view),
                void *arg);

/* One change. The struct is the caller's and stays untouched by it until `committed` runs. */
struct index_change {
    struct buf ops; /* filled by index_change_…() */
    bool lazy; /* may get lost with the machine's power: it would be found out and done again */
    void (*committed)(void *arg,
                      enum status st); /* on `loop`; ST_OK: durable, and visible to reads */
    void *arg;
    struct loop *loop;
    uint64_t term; /* in which what it rests on was read; 0: when it was committed */
    /* If set, the committer is woken at the end of this pass of the event loop, so that the changes
     * of one pass finish together and their requests to volumes share batches. index_commit() must
     * then be called on the thread of `loop`. */
    bool at_end_of_pass;
    /* the index's own: */
    bool refused; /* One of the records violates an invariant. */
    enum status st;
    struct loop_later wake;
    struct loop_message message;
    struct index_change *next;
};

/* Empties `change` for new operations. */
void index_change_begin(struct index_change *change, struct loop *loop,
                        void (*committed)(void *arg, enum status st), void *arg);
/* What the record says now replaces what the index has of the key, both parts of it. */
void index_change_record(struct index_change *change, const struct key *key,
                         const struct record *rec);
/* The metadata of the version that `rec` has; NULL: the key has none any more. */
void index_change_meta(struct index_change *change, const struct key *key, const struct record *rec,
                       const struct meta *meta);
/* A volume that the store uses from now on. `value` is its JSON. */
void index_change_volume(struct index_change *change, const char *name, const char *value);
/* What watchers are told of the change, once: one event a change at most. `size` in bytes and `md5`
 * ("" where it is not known) are of the new value, and ignored for other events. `key` may be NULL
 * for CHANGES_RESET. */
void index_change_event(struct index_change *change, enum changes_event event,
                        const struct key *key, uint64_t size, const char *md5);
/* From now on the index counts as one that was restored, or does not any more. One that does
 * already keeps what it knows of its backup. */
void index_change_restored(struct index_change *change, bool restored);
/* Makes the index count as restored at an operator's request, and so not as outdated. */
void index_change_reconciling(struct index_change *change);
/* The map of shards, as JSON. */
void index_change_shards(struct index_change *change, const char *map);

/* An empty index becomes one of this store, as if it were that old. */
void index_change_store(struct index_change *change, const char *store, uint64_t owning_ms);

/* Frees its memory; not while it is under way. */
void index_change_free(struct index_change *change);

/* Hands it to the committer. Never calls `committed` before it returns. Of several masters:
 * ST_NOT_LEADER where this one does not write, or not in the change's term any more;
 * ST_OUTCOME_UNKNOWN where it cannot be told whether the change was made. */
void index_commit(struct index *index, struct index_change *change);

/* --- Terms, and entries of the log, with several masters (index_log.c). Any thread. --- */

/* The term in which this master writes; 0: it does not. */
uint64_t index_term(struct index *index);
/* The term for what is read now, to be asked before it is read: one that no change can be made in
 * where this master does not write, and 0 where there is one master only. */
uint64_t index_reading_term(struct index *index);
/* From now on changes are taken, if they were begun in this term. The state has all of the log. */
void index_begin_term(struct index *index, uint64_t term);
/* Changes of this term are refused from now on; one that is with the log already gets its answer.
 * Nothing happens where the term is over already, also where another has begun. */
void index_end_term(struct index *index, uint64_t term);
/* Applies an entry, not synced. ST_OK also where it was applied before; ST_CONFLICT: it is not the
 * next one; else the disk failed (logged), and the same entry may be tried again. */
enum status index_apply(struct index *index, const struct entry *entry) MUST_CHECK;
/* Writes all that was applied to the disk; blocks. *synced: up to where it is there for sure. */
enum status index_flush(struct index *index, uint64_t *synced) MUST_CHECK;
/* True where it has no keys and never had a change: nothing would be lost with it. */
bool index_is_blank(struct index *index);
/* Whether it has followed a log without a break; notes that it does from now on. */
bool index_follows_log(struct index *index);
enum status index_note_log(struct index *index) MUST_CHECK;
/* A blank index becomes that of a store: one of this identity and age, in which nothing has
 * happened yet. */
enum status index_adopt(struct index *index, const char *id, uint64_t born_ms) MUST_CHECK;
/* The sequence that was the last when it was opened; index_sequence() may begin below it, with
 * what is known to be on the disk. */
uint64_t index_recorded(const struct index *index);
/* At least the sequence of every change that was committed here. */
uint64_t index_logged(struct index *index);
/* Closes the database, lets `swap` put another one in its place, and opens that: readers wait
 * meanwhile. All that it holds counts as synced. */
enum status index_replace(struct index *index, enum status (*swap)(void *arg, const char *path),
                          void *arg) MUST_CHECK;

/* --- Turns (larder-protocol(7), 'Owners'). Any thread. --- */

/* The turn in which changes are made now, with the number of the last one that no power loss can
 * take. False: of several masters, this one has none. */
bool index_epoch(struct index *index, struct epoch *epoch) MUST_CHECK;
/* The identity of the store, by which volumes know it: it stays where an index is made anew. */
void index_store(struct index *index, char id[IDENTITY_SIZE + 1]);
/* The volumes that were this store's before there were turns, though the index does not say so: an
 * index of minikeyvalue, or of a larder that knew no owners, had them on the command line alone. It
 * remembers those that it is told first, with commas between, and appends them to `out`. */
enum status index_listed(struct index *index, const char *volumes, struct buf *out) MUST_CHECK;
/* Writes a volume's INDEX_DISKS entry, unless it has this value already. The entry is outside the
 * log, and the sequence number does not change. Blocks. */
enum status index_save_disks(struct index *index, const char *volume, const char *value) MUST_CHECK;
/* For who begins to write, of several masters: a change that begins turn `id`; and, when that is
 * committed, the term in which it is ours. */
void index_change_epoch(struct index *index, struct index_change *change,
                        const char id[IDENTITY_SIZE + 1]);
void index_hold_epoch(struct index *index, const char *id, uint64_t term);
/* The number of the last change in an earlier turn. ST_NOT_FOUND: this index never had it. Reads
 * the disk. */
enum status index_epoch_last(struct index *index, const char *id, uint64_t *last) MUST_CHECK;
/* Returns true if the index has all changes of that turn, earlier or current, up to its number.
 * Reads the disk. */
bool index_knows_epoch(struct index *index, const struct epoch *epoch) MUST_CHECK;
/* All that was written in this turn of another copy of the index, up to its number, is known when
 * the change is committed. Reads the disk. */
void index_change_known_epoch(struct index *index, struct index_change *change,
                              const struct epoch *epoch);
/* Since when volumes tell this store's files from others': unix milliseconds. */
uint64_t index_owning_ms(const struct index *index);

/* --- Scans. They block, and belong on the work pool. --- */

/* Calls fn for each visible key from `start` on (bytes; the first is `start` itself or the next one
 * behind it) while it begins with `prefix`, until fn returns false. ST_OK, or why it ended early.
 * The record is fn's to look at only. Keys that appear or vanish meanwhile may be seen or not. */
enum status index_scan(struct index *index, const struct buf *prefix, const struct buf *start,
                       bool (*fn)(void *arg, const char *key, size_t len, const struct record *rec),
                       void *arg) MUST_CHECK;
/* The same where only their states are wanted, at a third of the cost; of `expected` keys, or 0: of
 * many. */
enum status index_scan_states(
    struct index *index, const struct buf *prefix, const struct buf *start, uint64_t expected,
    bool (*fn)(void *arg, const char *key, size_t len, enum key_state state), void *arg) MUST_CHECK;
/* index_scan() of all keys, but for those whose records hold `text` nowhere: they are passed over
 * without being taken apart, at a third of the cost. */
enum status index_scan_naming(struct index *index, const char *text,
                              bool (*fn)(void *arg, const char *key, size_t len,
                                         const struct record *rec),
                              void *arg) MUST_CHECK;
/* index_scan() over the keys that have work. The record holds what the work says only. Work that
 * cannot be understood is passed over, and noted (index_damaged()); it makes the end ST_CORRUPT,
 * though all others were seen. */
enum status index_scan_work(struct index *index, const struct buf *start,
                            bool (*fn)(void *arg, const char *key, size_t len,
                                       const struct record *rec),
                            void *arg) MUST_CHECK;
/* The volumes, in the order of their names. */
enum status index_scan_volumes(struct index *index,
                               bool (*fn)(void *arg, const char *name, const char *value),
                               void *arg) MUST_CHECK;

/* A digest (MD5_HEX digits and a NUL) of all that it holds but what it says of itself, at one
 * moment at which it had come to *sequence: the same in every master. *keys: how many are visible.
 */
enum status index_digest(struct index *index, uint64_t *sequence, uint64_t *keys,
                         char digest[MD5_HEX + 1]) MUST_CHECK;
/* True where it was made of a backup, and has not been brought together with the volumes yet: what
 * it says of copies and of garbage may be out of date, so nothing may be written or removed. Any
 * thread. */
bool index_restored(const struct index *index);
/* Returns true if the index counts as restored although no operator asked for that: a master found
 * it to be an older copy. Any thread. */
bool index_outdated(const struct index *index);
/* When that backup was made: unix milliseconds; 0 where it was not, or is not known. Any thread. */
uint64_t index_restored_made_ms(const struct index *index);

/* --- For status and metrics; any thread. --- */
uint64_t index_sequence(struct index *index);
/* The directory that it was opened from. */
const char *index_path(const struct index *index);
/* Its identity: 32 hex digits and a NUL. With several masters that of the store; it changes where
 * another index takes its place. */
void index_id(struct index *index, char id[IDENTITY_SIZE + 1]);
/* When this index was made, or first opened by larder: unix milliseconds. */
uint64_t index_born_ms(const struct index *index);
size_t index_queued(struct index *index);
/* ST_OK where the last commit succeeded; else why it did not. */
enum status index_health(struct index *index);
/* Returns how often the database was reopened after a failed write. Reopening can make that write
 * visible, so records that were read before may be out of date even if nobody has changed them. */
uint64_t index_reopenings(struct index *index);
/* Whether so many bytes are free on its disk, beside the reserve. */
bool index_has_spare(const struct index *index, uint64_t bytes) MUST_CHECK;
/* True while the thread of index_warm() reads. */
bool index_warming(struct index *index);
/* How often index_look() had the record in memory, and had not; how many keys are there. */
void index_recalled(struct index *index, uint64_t *hits, uint64_t *misses, uint64_t *keys);
/* How many keys have records that could not be understood, of those that were met since the start
 * (the first 64 of them). */
uint64_t index_damaged(struct index *index);
/* How many changes were committed, in how many writes. */
void index_counters(struct index *index, uint64_t *changes, uint64_t *writes);

#endif
