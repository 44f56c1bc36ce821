/*
 * Removes the entries of other shards' keys from a restored index. Each call to shards_purge()
 * handles one batch: collect() finds the entries on the thread pool, and decide() commits their
 * deletion.
 *
 * In the state SHARD_PLACED, the set of keys that a shard owns does not change, and the shard
 * accepts no records for other keys. A purged range therefore stays clean for that incarnation. The
 * progress is kept only in memory, so the purge starts over after a restart.
 */
#include "master/shards/restored.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "common/format/entry.h"
#include "master/index/index_cursor.h"
#include "master/shards/internal.h"

enum { SCAN_MAX = 16000, BATCH_BYTES = 128 * 1024 };

struct purge {
    struct shards *shards;
    struct shard_map *map; /* a copy of the map from the start of the batch */
    struct purge_progress progress;
    bool more;      /* true if the batch has ended before the last entry */
    struct buf ops; /* the deletions */
    enum status st;
    struct pool_job job;
    struct map_change change;
    void (*done)(void *arg, enum status st);
    void *arg;
};

/* Returns this shard's incarnation, or 0 if its state is not SHARD_PLACED. */
static uint64_t placed_incarnation(const struct shard_map *map)
{
    const struct shard *self = shard_map_find(map, map->self);
    return self && map->state == SHARD_PLACED ? self->incarnation : 0;
}

bool shards_is_placed(struct shards *shards, const struct key *key)
{
    char id[IDENTITY_SIZE + 1];
    if (!shards_active(shards))
        return true;

    index_id(shards->master->index, id);
    const struct shard_map *map = shards_hold(shards);
    bool placed = !shards->map_unreadable && placed_incarnation(map) &&
                  !strcmp(shard_map_find(map, map->self)->id, id) &&
                  (!key || shard_map_holds(map, key->bytes, key->len));
    shards_release(shards);
    return placed;
}

static bool is_foreign(const struct shard_map *map, const char *entry, size_t len)
{
    const char *key = moved_key(entry, &len);
    return key && !shard_map_holds(map, key, len);
}

/* Collects the deletions of one batch. When the batch is full, `progress` gets the entry at which
 * the next one starts, so the batch cannot end at an entry whose name is too long for that. */
static void collect(void *arg)
{
    struct purge *purge = arg;
    struct index_cursor cursor;
    const struct buf start = {.data = purge->progress.entry, .len = purge->progress.len};
    index_cursor_begin(&cursor, purge->shards->master->index, "", 0, &start);

    for (size_t n = 0; !purge->more && index_cursor_next(&cursor); n++) {
        purge->more = (n >= SCAN_MAX || purge->ops.len >= BATCH_BYTES) &&
                      cursor.key_len <= sizeof purge->progress.entry;
        if (purge->more) {
            purge->progress.len = cursor.key_len;
            memcpy(purge->progress.entry, cursor.key, cursor.key_len);
        } else if (is_foreign(purge->map, cursor.key, cursor.key_len)) {
            entry_add_op(&purge->ops, "", cursor.key, cursor.key_len, NULL, 0);
        }
    }
    purge->st = index_cursor_end(&cursor);
}

static enum status decide(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct purge *purge = arg;
    if (!purge->progress.incarnation || placed_incarnation(map) != purge->progress.incarnation)
        return ST_SHARD_UNAVAILABLE;
    buf_add(&change->ops, buf_text(&purge->ops), purge->ops.len);
    return purge->st;
}

static void collected(void *arg)
{
    struct purge *purge = arg;
    map_change(purge->shards, &purge->change);
}

static void purged(void *arg, enum status st)
{
    struct purge *purge = arg;
    if (!st && purge->more) {
        (void)pthread_rwlock_wrlock(&purge->shards->lock);
        purge->shards->purged = purge->progress;
        shards_release(purge->shards);
        st = ST_BUSY;
    }

    purge->done(purge->arg, st);
    buf_free(&purge->ops);
    free(purge->map);
    free(purge);
}

void shards_purge(struct worker *worker, void (*done)(void *arg, enum status st), void *arg)
{
    struct shards *shards = worker->master->shards;
    struct purge *purge = xmalloc(sizeof *purge);

    const struct shard_map *map = shards_hold(shards);
    *purge = (struct purge){
        .shards = shards,
        .map = shard_map_copy(map, map->count),
        .progress.incarnation = placed_incarnation(map),
        .job = {.run = collect, .done = collected, .arg = purge, .loop = worker->loop},
        .change = {.decide = decide, .done = purged, .arg = purge, .loop = worker->loop},
        .done = done,
        .arg = arg};
    if (shards->purged.incarnation == purge->progress.incarnation)
        purge->progress = shards->purged;
    shards_release(shards);

    pool_continue(worker->master->pool, &purge->job);
}
