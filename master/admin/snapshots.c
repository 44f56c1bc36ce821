/* Keeps the table of index snapshots from which checkpoints are read. See snapshots.h. */
#include "master/admin/snapshots.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/index/index_later.h"
#include "master/timed_job.h"

enum { TICK_MS = 5000 };

struct snapshots {
    struct timed_job timed;
    pthread_mutex_t lock; /* Protects `table`, and the private members of each snapshot. */
    struct snapshot *table[SNAPSHOTS_MAX];
};

static void snapshot_free(struct snapshot *snapshot)
{
    if (snapshot)
        index_snapshot_free(snapshot->index);
    free(snapshot);
}

bool snapshots_expired(const struct snapshot *snapshot)
{
    return loop_now_ms() - snapshot->taken_ms >= SNAPSHOTS_AGE_MS;
}

/* Frees the snapshots that have no reader and are too old or have been unused for too long. */
static void snapshots_tick(void *arg)
{
    struct snapshots *snapshots = arg;
    struct snapshot *expired[SNAPSHOTS_MAX] = {NULL};

    (void)pthread_mutex_lock(&snapshots->lock);
    for (size_t i = 0; i < SNAPSHOTS_MAX; i++) {
        struct snapshot *snapshot = snapshots->table[i];
        if (!snapshot || snapshot->readers)
            continue;
        if (snapshots_expired(snapshot) || loop_now_ms() - snapshot->idle_ms >= SNAPSHOTS_HELD_MS) {
            expired[i] = snapshot;
            snapshots->table[i] = NULL;
        }
    }
    (void)pthread_mutex_unlock(&snapshots->lock);

    for (size_t i = 0; i < SNAPSHOTS_MAX; i++)
        snapshot_free(expired[i]);
    loop_timer_set(snapshots->timed.timer, TICK_MS);
}

struct snapshots *snapshots_new(struct worker *worker)
{
    struct snapshots *snapshots = timed_job_new(sizeof *snapshots, worker, snapshots_tick, TICK_MS);
    (void)pthread_mutex_init(&snapshots->lock, NULL);
    return snapshots;
}

bool snapshots_stopped(const struct snapshots *snapshots)
{
    return snapshots->timed.stopped;
}

void snapshots_free(void *job)
{
    struct snapshots *snapshots = job;
    if (!snapshots)
        return;
    for (size_t i = 0; i < SNAPSHOTS_MAX; i++)
        snapshot_free(snapshots->table[i]);
    (void)pthread_mutex_destroy(&snapshots->lock);
    timed_job_free(snapshots);
}

/* Returns true if fewer than SNAPSHOTS_MAX readers are active. The caller holds the lock. */
static bool can_add_reader(const struct snapshots *snapshots)
{
    unsigned readers = 0;
    for (size_t i = 0; i < SNAPSHOTS_MAX; i++)
        readers += snapshots->table[i] ? snapshots->table[i]->readers : 0;
    return readers < SNAPSHOTS_MAX;
}

/* Returns the slot for a new snapshot: an empty one if possible, and otherwise that of the snapshot
 * that has been unused for longest. Evicting it keeps an interrupted reader from resuming, but a
 * new reader takes priority. The caller holds the lock. A slot always exists if can_add_reader() is
 * true. */
static struct snapshot **find_slot(struct snapshots *snapshots)
{
    struct snapshot **best = NULL;
    for (size_t i = 0; i < SNAPSHOTS_MAX; i++) {
        struct snapshot **slot = &snapshots->table[i];
        if (!*slot)
            return slot;
        if (!(*slot)->readers && (!best || (*slot)->idle_ms < (*best)->idle_ms))
            best = slot;
    }
    return best;
}

/* Reserves the slot first, so that the lock is not held during the slow call to the index. */
enum status snapshots_take(struct snapshots *snapshots, struct snapshot **taken)
{
    struct snapshot *snapshot = xcalloc(1, sizeof *snapshot);
    enum status st = durable_new_identity(snapshot->header.id);
    if (st) {
        free(snapshot);
        return st;
    }
    snapshot->taken_ms = loop_now_ms();
    snapshot->readers = 1;

    struct snapshot *evicted = NULL;
    (void)pthread_mutex_lock(&snapshots->lock);
    struct snapshot **slot = can_add_reader(snapshots) ? find_slot(snapshots) : NULL;
    if (slot) {
        evicted = *slot;
        *slot = snapshot;
    }
    (void)pthread_mutex_unlock(&snapshots->lock);

    snapshot_free(evicted);
    if (!slot) {
        free(snapshot);
        return ST_BUSY;
    }

    /* A backup must not show an acknowledged DELETE as unfinished. */
    index_await_later(snapshots->timed.worker->master->index);
    st = index_snapshot_take(snapshots->timed.worker->master->index, &snapshot->index,
                             &snapshot->header.sequence);
    index_id(snapshots->timed.worker->master->index, snapshot->header.store);
    snapshot->header.marks = index_format_marks(snapshots->timed.worker->master->index);
    snapshot->header.made_ms = loop_wall_ms();

    if (st)
        snapshots_release(snapshots, snapshot, false);
    else
        *taken = snapshot;
    return st;
}

enum status snapshots_resume(struct snapshots *snapshots, const char *id, struct snapshot **taken)
{
    enum status st = ST_GONE;
    SCOPED_LOCK(&snapshots->lock);
    for (size_t i = 0; i < SNAPSHOTS_MAX && st == ST_GONE; i++) {
        struct snapshot *snapshot = snapshots->table[i];
        if (!snapshot || snapshot->finished || strcmp(snapshot->header.id, id) != 0 ||
            snapshots_expired(snapshot))
            continue;

        st = can_add_reader(snapshots) ? ST_OK : ST_BUSY;
        if (!st) {
            snapshot->readers++;
            *taken = snapshot;
        }
    }
    return st;
}

void snapshots_release(struct snapshots *snapshots, struct snapshot *snapshot, bool keep)
{
    (void)pthread_mutex_lock(&snapshots->lock);
    snapshot->finished = snapshot->finished || !keep;
    snapshot->idle_ms = loop_now_ms();
    snapshot->readers--;
    bool unused = snapshot->readers == 0 && snapshot->finished;
    for (size_t i = 0; i < SNAPSHOTS_MAX && unused; i++)
        if (snapshots->table[i] == snapshot)
            snapshots->table[i] = NULL;
    (void)pthread_mutex_unlock(&snapshots->lock);

    if (unused)
        snapshot_free(snapshot);
}
