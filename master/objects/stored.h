/* A value that readers see, with all that is known of it: for who reads it by way of the master. */
#ifndef LARDER_MASTER_STORED_H
#define LARDER_MASTER_STORED_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/meta.h"
#include "common/format/record.h"

struct http_call;
struct http_call_spec;
struct master;
struct worker;

#define STORED_LOST "the object has no intact replica: all are missing or corrupt. Store it again"
#define STORED_OUT_OF_REACH                                                                        \
    "no intact replica is available: its volumes are down, or its replicas are missing or "        \
    "corrupt. Try again later; 'larder status' shows the cause"

/* All zero but for the key at first. */
struct stored {
    struct key key;
    struct record rec;
    struct meta meta;
    struct buf text; /* that `meta` points into */
};

/* ST_OK, ST_NOT_FOUND, or why the index cannot tell. ST_WRONG_SHARD: the key is another shard's. */
enum status stored_exists(struct worker *worker, const struct key *key) MUST_CHECK;
/* Fills it from the index; any thread. The same errors; ST_NO_METADATA: only the record is
 * there. */
enum status stored_read(const struct master *master, struct stored *object) MUST_CHECK;

/* The same two for a key of any shard; ST_SHARD_UNAVAILABLE: that does not answer. They call
 * `found` once, for a key of this shard as a rule before they return. */
void stored_check(struct worker *worker, const struct key *key,
                  void (*found)(void *arg, enum status st), void *arg);
/* Asks the volumes for what the index lacks: ST_UNAVAILABLE where none tells. */
void stored_find(struct worker *worker, struct stored *object,
                 void (*found)(void *arg, enum status st), void *arg);

/* As it is sent to another shard: the record in a line, then the metadata. */
enum status stored_encode(const struct stored *object, struct buf *out) MUST_CHECK;
/* It can be filled again. */
void stored_free(struct stored *object);
/* True where a record of its key shows readers this very version. */
static inline bool stored_is_in(const struct stored *object, const struct record *rec)
{
    return rec->state == KEY_LIVE && rec->generation == object->rec.generation &&
           strcmp(rec->md5, object->rec.md5) == 0;
}
/* True where the key has another value by now, or none, or only another shard could tell. */
bool stored_may_be_outdated(const struct master *master, const struct stored *object);

/* Chooses a readable replica at random, or returns NULL if all were tried. `*tried` starts as 0.
 * `small` means that the read can travel in a batch. */
const char *stored_next_place(struct worker *worker, const struct stored *object, bool small,
                              uint64_t *tried);
/* reach_call() for the copy there. */
struct http_call *stored_call(struct worker *worker, const struct stored *object, const char *place,
                              const struct http_call_spec *spec) MUST_CHECK;
/* False where the answer is of another value: a key that was deleted and put again has the same
 * file's name. */
bool stored_is_answered(const struct stored *object, const struct http_call *call);

#endif
