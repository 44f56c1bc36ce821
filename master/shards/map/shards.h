/*
 * The shards of the store: whose a key is, and how another shard is reached (larder-shards(7)).
 * Any thread, where no worker is taken.
 */
#ifndef LARDER_MASTER_SHARDS_H
#define LARDER_MASTER_SHARDS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/shard_map.h"

struct http_call;
struct http_call_spec;
struct pool_job;
struct shards;
struct worker;

/* The `shards` of struct index_options. */
bool shards_told(void *shards, const char *text, bool restored);

/* False where the store has never had a second shard. Up to shards_hold() all take NULL for such a
 * store. */
bool shards_active(struct shards *shards) MUST_CHECK;
/* The name of this one; 0 where it has not joined yet, or has left. */
unsigned shards_self(struct shards *shards);
/* Whether this index answers for the key now. Ask before it is read, and again where it was not
 * found. A key whose lock is held stays; other shards' keys cannot be locked. */
bool shards_is_here(struct shards *shards, const struct key *key) MUST_CHECK;
/* … and the key is not about to leave. */
bool shards_may_change(struct shards *shards, const struct key *key) MUST_CHECK;
/* The shard to ask for a key. 0: this one, or none can be named now. */
unsigned shards_other(struct shards *shards, const struct key *key);
/* Both at one moment: true where the key is here (*other is 0), or another shard can be named. */
bool shards_find(struct shards *shards, const struct key *key, unsigned *other) MUST_CHECK;
/* Older files are no orphans; none is while keys move, as their giver may have been rebuilt. */
uint64_t shards_since_ms(struct shards *shards);

/* A volume has told of shards, and this index knows of none. Where it is a restored or older one,
 * it is from before the first join, and serves no key until it has met them. */
void shards_note_unknown(struct shards *shards);
bool shards_are_unknown(struct shards *shards) MUST_CHECK;
#define SHARDS_UNKNOWN "the store has shards, but this index has no record of them"
#define SHARDS_UNKNOWN_ADVICE                                                                      \
    "Start this master with --join and the URL of a shard. If all their indexes are lost, run "    \
    "'larder rebuild'"

/* Returns whether this is the first shard, which keeps the list of volumes for all of them. */
bool shards_keep_volumes(struct shards *shards) MUST_CHECK;

/* Why the volumes do not confirm that this index is theirs; master/volumes/trust.c decides it. */
enum index_doubt {
    DOUBT_NONE,
    /* With these three, keys that the index has are served, but it may lack others. */
    DOUBT_NO_QUORUM,
    DOUBT_UNHEARD, /* lists are refused too, until the first write */
    DOUBT_MIXED,   /* lists are refused too */
    DOUBT_ASKING,  /* reads wait for the first health checks */
    /* From here on, all reads and writes are refused. */
    DOUBT_NO_VOLUME,
    DOUBT_OTHER_STORE,
    DOUBT_SUPERSEDED,
    DOUBT_SHARD_GONE
};
void shards_set_doubt(struct shards *shards, enum index_doubt doubt);
enum index_doubt shards_doubt(struct shards *shards);
/* Ends DOUBT_UNHEARD at once, so that a client can list what it has just written. */
void shards_note_write(struct shards *shards);
/* Returns the cause for operators and sets *advice, or returns NULL if there is nothing to report.
 */
const char *shards_explain_doubt(enum index_doubt doubt, const char **advice);
/* Returns the status for a key that the index lacks: ST_NOT_FOUND, or ST_LAGGING if the index
 * may be outdated, so that the key may exist all the same. */
enum status shards_miss(struct shards *shards) MUST_CHECK;

/* The map stands still between these two. Nothing may block there, nor call what else is here. */
const struct shard_map *shards_hold(struct shards *shards);
void shards_release(struct shards *shards);

/* Where its master is, of several the one that writes. False: it does not answer there. */
bool shards_address(struct shards *shards, unsigned shard, char address[SHARD_ADDRESS]) MUST_CHECK;

/* What a client is told of ST_SHARD_UNAVAILABLE, in `text`: why that shard, or with 0 this one,
 * does not serve.
 */
enum { SHARDS_WHY = 512 };
const char *shards_why(struct shards *shards, unsigned shard, char text[SHARDS_WHY]);
/* Explains in `text` why the index is not trusted, and what to do. Returns NULL if it is trusted.
 */
const char *shards_why_untrusted(struct shards *shards, char text[SHARDS_WHY]);

/* --- waiting for a batch in flight (wait.c) --- */

enum { SHARDS_WAIT_MS = 2000 };

/* `shard`: the one to ask, which may know better; 0: this one. ST_SHARD_UNAVAILABLE, ST_NO_MEMORY.
 */
typedef void shards_located(void *arg, enum status st, unsigned shard);

/* Calls `located` once, as a rule before it returns. The key is copied. */
void shards_locate(struct worker *worker, const struct key *key, shards_located *located,
                   void *arg);

/* Calls `done` once, as soon as the volumes no longer keep this index from being read, or with
 * ST_LAGGING if they still do after a short wait. It may do so before it returns. */
void shards_await_trust(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);

/* For lists: gives `job` to the pool as soon as this index has no record that another shard has
 * changed before now. Or calls `refused` with the job's `arg`, perhaps before it returns; `why` may
 * be NULL. */
typedef void shards_refused(void *arg, enum status st, const char *why);
void shards_submit(struct worker *worker, struct pool_job *job, shards_refused *refused);
/* The same for a list that a client may act on, which is refused if the index is known to be
 * incomplete. The recovery tools must still be able to read such an index. */
void shards_submit_list(struct worker *worker, struct pool_job *job, shards_refused *refused);

/* --- requests to a shard, also to this one (call.c) --- */

/* `spec->url` is a path with its query. Returns NULL with *st set: ST_SHARD_UNAVAILABLE where it is
 * down. */
struct http_call *shards_call(struct worker *worker, unsigned shard,
                              const struct http_call_spec *spec, enum status *st) MUST_CHECK;

/* The number of the list that the shard had when its answer began. 0: who answers is not that one.
 */
uint64_t shards_answered(const struct http_call *call, unsigned shard) MUST_CHECK;

#endif
