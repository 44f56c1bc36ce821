/*
 * Gives background work exclusive access to one key: lock the key, read its record, optionally
 * commit a change, and unlock.
 *
 * The lock is taken with keylock_try_background(), so a client that writes the same key waits for
 * it instead of being refused. Call all of these functions on the event loop of `worker`.
 */
#pragma once

#include "master/context.h"
#include "master/index/index.h"

/* The caller owns this struct. It sets `worker` and `key`, and zeroes the other members. */
struct locked_record {
    struct worker *worker;
    struct key key;
    bool locked;       /* The key's lock is held. */
    struct record rec; /* The key's record, including its work. It is empty until it is read. */
    struct index_change change;
    unsigned retries;
    struct loop_timer *timer; /* Delays the next retry. It is created by the first retry. */
};

/* Tries once to lock the key, and then reads its record. Returns ST_BUSY, with `locked` false, if
 * the lock is not available. If the read fails, returns its error with the lock still held. */
[[nodiscard]] enum status locked_record_open(struct locked_record *entry);

/* Works like locked_record_open(), but for the record that has a given file of the object `key`. It
 * sets `entry->key` to the file's version key if the version is stored there, and otherwise to the
 * object's key. A version cannot move while either is locked. */
[[nodiscard]] enum status locked_record_open_version(struct locked_record *entry,
                                                     uint64_t generation, enum naming naming);

/* Replaces an object's key with the version key that holds the version with this generation and
 * naming, if there is one. The version may move again at any time unless it is locked. */
[[nodiscard]] enum status locked_record_locate(struct index *index, struct key *key,
                                               uint64_t generation, enum naming naming);

/* Delivers `retry` after `delay_ms`, so that the caller can try locked_record_open() again. Pass
 * the same message each time. Returns false after `max_retries` retries. */
[[nodiscard]] bool locked_record_retry(struct locked_record *entry,
                                       const struct loop_message *retry, unsigned max_retries,
                                       unsigned delay_ms);

/* Writes `rec` to the index and calls `committed`. The key stays locked. A `lazy` commit is not
 * synced, so a power failure can undo it. */
void locked_record_commit(struct locked_record *entry, bool lazy,
                          void (*committed)(void *arg, enum status st), void *arg);

/* Unlocks the key if it is locked, and frees the record. The struct can then be used for another
 * key. Must not be called while a commit is in progress. */
void locked_record_close(struct locked_record *entry);
