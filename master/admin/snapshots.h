/*
 * The snapshots of the index that checkpoints are read from. One is held for a while after its
 * reader broke off, so that it can go on; LevelDB keeps what they need, so there are few of them,
 * and none grows old.
 */
#ifndef LARDER_MASTER_SNAPSHOTS_H
#define LARDER_MASTER_SNAPSHOTS_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/checkpoint/checkpoint.h"

struct index_snapshot;
struct snapshots;
struct worker;

enum {
    SNAPSHOTS_MAX = 4,                    /* and as many readers */
    SNAPSHOTS_HELD_MS = 2 * 60 * 1000,    /* without a reader */
    SNAPSHOTS_AGE_MS = 6 * 60 * 60 * 1000 /* with one, too */
};

struct snapshot {
    struct checkpoint_head head;
    struct index_snapshot *index;
    uint64_t taken_ms; /* of loop_now_ms() */
    /* the table's own: */
    uint64_t idle_ms; /* since when nobody reads it */
    unsigned readers;
    bool over; /* goes with its last reader */
};

/* Those that are due are looked for on `worker`'s loop. NULL: no memory. */
struct snapshots *snapshots_new(struct worker *worker) MUST_CHECK;
/* On the worker's loop: readers are to break off at their next step, and no more is looked for. */
void snapshots_stop(void *job);
bool snapshots_stopped(const struct snapshots *snapshots);
/* Before the index is closed, when nobody reads any more. */
void snapshots_free(void *job);

/* Takes one of the moment; blocks on the disk. ST_BUSY: as many as may be are being read;
 * ST_NO_MEMORY, ST_IO. */
enum status snapshots_take(struct snapshots *snapshots, struct snapshot **taken) MUST_CHECK;
/* One that is held, by its id. ST_GONE: it is not, or has grown too old; ST_BUSY. */
enum status snapshots_resume(struct snapshots *snapshots, const char *id,
                             struct snapshot **taken) MUST_CHECK;
/* True where it has grown too old to go on with. */
bool snapshots_expired(const struct snapshot *snapshot);
/* The reader ends. `keep`: it broke off, and may come back. */
void snapshots_release(struct snapshots *snapshots, struct snapshot *snapshot, bool keep);

#endif
