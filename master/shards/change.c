/*
 * Applies changes to the shard map, one at a time. map_change() queues a change. When the change
 * reaches the front, its `decide` callback edits a copy of the map, and the result is committed to
 * the index unless nothing changed. The index passes the new map to map/shards.c before the next
 * change starts.
 *
 * The queue stays short. Each shard causes at most three queued changes: one for a batch of keys,
 * and two for heartbeats. The others are requests from operators.
 */
#include <stdlib.h>
#include <string.h>

#include "master/shards/internal.h"

static void run_queue(struct shards *shards);

static void finish(void *arg)
{
    struct map_change *change = arg;
    index_change_free(&change->change);
    change->done(change->arg, change->st);
}

static void committed(void *arg, enum status st)
{
    struct map_change *change = arg;
    change->st = st;
    run_queue(change->shards);
    finish(change);
}

/* Updates this shard's entry and state in the map to match its index and options. A restored index
 * makes the shard stale, unless this very index has already begun its recovery. The shard returns
 * to normal once it is placed and the index is no longer marked as restored. */
static void refresh(const struct shards *shards, struct shard_map *map, bool restored)
{
    char id[IDENTITY_SIZE + 1];
    struct shard *self = shard_map_find(map, map->self);
    if (!self)
        return;

    index_id(shards->master->index, id);
    if (restored && (map->state == SHARD_NORMAL || strcmp(id, self->id) != 0))
        map->state = SHARD_STALE;
    if (!restored && map->state == SHARD_PLACED)
        map->state = SHARD_NORMAL;

    memcpy(self->id, id, sizeof id);
    shard_add_master(self, shards->address, shards->master->cluster != NULL);
    if (shard_map_first(map) == map->self)
        memcpy(map->settings, shards->settings, SHARD_SETTINGS);
}

/* Runs the change's `decide` callback and fills change->change. It fails while the index is
 * unhealthy: a failed write may still become visible, so the map in memory cannot be trusted until
 * the index has written successfully again. */
static enum status decide(struct shards *shards, struct map_change *change)
{
    struct index *index = shards->master->index;
    SCOPED_BUF before = {}, after = {};
    enum status st = master_may_write(shards->master) ? index_health(index) : ST_NOT_LEADER;
    change->change.term = index_reading_term(index);

    const struct shard_map *now = shards_hold(shards);
    if (!st && shards->map_unreadable)
        st = ST_CORRUPT;
    struct shard_map *map = NULL;
    if (!st)
        map = shard_map_copy(now, SHARDS_MAX);
    bool restored = shards->restored;
    shards_release(shards);
    if (st)
        return st;

    shard_map_write(map, &before);
    refresh(shards, map, restored);
    st = change->decide(change->arg, map, &change->change);
    shard_map_write(map, &after);

    /* Write the map only if it has changed. A store that has never had a second shard stores
     * none. */
    if (!st && map->number && strcmp(before.data, after.data) != 0)
        index_change_shards(&change->change, after.data);
    free(map);
    return st;
}

/* Starts a change. Returns true if it was submitted to the index, or false if it failed or had
 * nothing to write. */
static bool start_change(struct shards *shards, struct map_change *change)
{
    index_change_begin(&change->change, change->loop, committed, change);
    change->st = decide(shards, change);
    if (!change->st && change->change.ops.len) {
        index_commit(shards->master->index, &change->change);
        return true;
    }

    change->message = (struct loop_message){.fn = finish, .arg = change};
    loop_post(change->loop, &change->message);
    return false;
}

static void run_queue(struct shards *shards)
{
    for (;;) {
        (void)pthread_mutex_lock(&shards->queue_lock);
        struct map_change *change = shards->queue;
        shards->queue = change ? change->next : NULL;
        shards->changing = change != NULL;
        (void)pthread_mutex_unlock(&shards->queue_lock);
        if (!change)
            return;

        if (start_change(shards, change))
            return; /* committed() continues with the next change. */
    }
}

void map_change(struct shards *shards, struct map_change *change)
{
    change->shards = shards;

    /* An urgent change goes behind the other urgent ones, and any other change to the end. */
    (void)pthread_mutex_lock(&shards->queue_lock);
    struct map_change **at = &shards->queue;
    while (*at && (!change->urgent || (*at)->urgent))
        at = &(*at)->next;
    change->next = *at;
    *at = change;

    bool waits = shards->changing;
    shards->changing = true;
    (void)pthread_mutex_unlock(&shards->queue_lock);
    if (!waits)
        run_queue(shards);
}
