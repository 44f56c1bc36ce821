/*
 * Finds the shard that owns a key, and sends requests to other shards (larder-shard-protocol(7)).
 * shards_find() and the functions that use it first ask trust.h whether the index may be read.
 * shard_map.h defines the terms that the shard code uses, such as shard list, move, position and
 * incarnation.
 *
 * Functions that take a worker must be called on its event loop. The others may be called from any
 * thread.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/placement/shard_map.h"
#include "master/index/trust.h"

struct http_call;
struct http_call_spec;
struct pool_job;
struct shards;
struct worker;

/* Loads the map from the index's entry. This is the `shards` callback of struct index_options.
 * Returns false if the map could not be loaded. */
bool shards_load_map(void *arg, const char *text, bool restored);

/*
 * Returns false if the store has never had a second shard.
 *
 * This function and the queries that follow, up to but not including shards_hold(), accept a NULL
 * `shards`. They then answer as for a store without shards. The exception is shards_keep_volumes(),
 * which does not accept NULL.
 */
[[nodiscard]] bool shards_active(struct shards *shards);
/* Returns the name of this shard, which is a number. It is 1 in a store without shards, and 0 if
 * this shard has not joined yet or has left. */
unsigned shards_self(struct shards *shards);
/* Returns true if this index currently serves the key. Check before reading the key, and again if
 * it was not found, because it may have moved in between. A locked key does not move, and keys of
 * other shards cannot be locked. */
[[nodiscard]] bool shards_is_here(struct shards *shards, const struct key *key);
/* Returns true if this index has the key and all its history keys. While a long history arrives
 * from another shard, a version that is not found may still exist. Check before and after the
 * lookup. */
[[nodiscard]] bool shards_has_history(struct shards *shards, const struct key *key);
/* Returns true if the key has arrived from another shard, but part of its history has not. */
[[nodiscard]] bool shards_awaits_history(struct shards *shards, const struct key *key);
/* Returns true if the key belongs to this shard, has arrived with its entire history, and is not
 * about to move away. */
[[nodiscard]] bool shards_may_change(struct shards *shards, const struct key *key);
/* Returns the shard to ask for the key. Returns 0 if that is this shard, or if it cannot be
 * determined now. */
unsigned shards_other(struct shards *shards, const struct key *key);
/* Sets *other to the shard to ask for the key, or to 0 if this shard serves it. Returns false if
 * this shard can neither serve the key nor name another shard now, for example because the key is
 * in flight (being handed over to another shard). */
[[nodiscard]] bool shards_find(struct shards *shards, const struct key *key, unsigned *other);
/*
 * Returns a Unix time in milliseconds. A file that was created before that time must not be removed
 * as an orphan (a file that no record refers to).
 *
 * During a move it returns UINT64_MAX, which protects all files, because this shard may not know
 * the right time yet. It may receive keys from a shard whose index has been rebuilt, and that shard
 * protects its files up to a later time (index_owning_ms()). This shard learns the later time only
 * from the next shard list.
 */
uint64_t shards_since_ms(struct shards *shards);

/* Records that a volume server has reported shards of which this index has no record. If this index
 * is also restored or outdated, it must date from before the store had shards. In that case
 * shards_are_unknown() returns true, and no key is served until this master has contacted the other
 * shards. */
void shards_note_unknown(struct shards *shards);
[[nodiscard]] bool shards_are_unknown(struct shards *shards);
#define SHARDS_UNKNOWN "the store has shards, but this index has no record of them"
#define SHARDS_UNKNOWN_ADVICE                                                                      \
    "Start this master with --join URL, naming any shard. If all their indexes are lost, run "     \
    "'larder rebuild'"

/*
 * Returns true if this master must refuse clients, because its shard has given up its last key and
 * the store has credentials. A shard that has left is no longer sent changes of bucket policies, so
 * it cannot decide who may do what.
 *
 * The removal cannot end before the shard's own index records that it has no keys. The refusal
 * therefore begins in time, even if this master never learns that the removal has ended.
 */
[[nodiscard]] bool shards_refuse_clients(struct shards *shards);

/* Returns true if this is the first shard, which maintains the volume list for all shards. */
[[nodiscard]] bool shards_keep_volumes(struct shards *shards);

/* These functions lock and unlock the map for reading. While the lock is held, do not block or call
 * other functions in this header. */
const struct shard_map *shards_hold(struct shards *shards);
void shards_release(struct shards *shards);

/* Copies the address of the shard's master, or of its leader if it has several. Returns false if
 * the shard is down or has no known address. */
[[nodiscard]] bool shards_address(struct shards *shards, unsigned name,
                                  char address[SHARD_ADDRESS]);

/* shards_why() explains to a client why a shard is unavailable. A `shard` of 0 means this one. It
 * writes the message to `text` and returns `text`. */
enum { SHARDS_WHY = TRUST_WHY };
const char *shards_why(struct shards *shards, unsigned shard, char text[SHARDS_WHY]);

/* --- waiting until the index can be read (wait.c) --- */

enum { SHARDS_WAIT_MS = 2000 };

/* Receives the shard to ask for a key, or 0 for this shard. The other shard may redirect again. On
 * failure, `st` is ST_SHARD_UNAVAILABLE or ST_LAGGING. */
typedef void shards_located(void *arg, enum status st, unsigned shard);

/* Finds the shard for a key, waiting if the key is in flight. Calls `located` once, usually before
 * it returns. The key is copied. */
void shards_locate_eager(struct worker *worker, const struct key *key, shards_located *located,
                         void *arg);

/* Waits until the index is trusted enough to be read, and calls `done` once, usually before it
 * returns. The status is ST_LAGGING if the index is still not trusted after a short wait, and
 * ST_SHARD_UNAVAILABLE if shards_refuse_clients() is true. */
void shards_await_trust_eager(struct worker *worker, void (*done)(void *arg, enum status st),
                              void *arg);

/*
 * shards_submit() submits a job that scans the index to the thread pool. If this shard has a batch
 * of keys in flight, it first waits until that batch has been handed over. The destination may
 * already have changed those keys, so the scan would see outdated records.
 *
 * If the job cannot run, `refused` is called with the job's `arg`, and `why` may be NULL.
 */
typedef void shards_refused(void *arg, enum status st, const char *why);
void shards_submit(struct worker *worker, struct pool_job *job, shards_refused *refused);
/* Works like shards_submit(), but also refuses the job if the index is known to be incomplete. Use
 * it for listings that a client may act on. The recovery tools use shards_submit(), because they
 * must be able to read such an index. */
void shards_submit_list(struct worker *worker, struct pool_job *job, shards_refused *refused);

/* --- requests to any shard, including this one (call.c) --- */

/* Starts a request to a shard. `spec->url` is only the path and query. Returns NULL if the shard
 * is down. */
struct http_call *shards_call(struct worker *worker, unsigned shard,
                              const struct http_call_spec *spec);

/* Returns the version of the list that the shard had when it began its response. Returns 0 if the
 * response did not come from that shard. */
[[nodiscard]] uint64_t shards_response_version(const struct http_call *call, unsigned shard);
