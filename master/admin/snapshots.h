/*
 * Manages the snapshots of the index from which checkpoints are read.
 *
 * If a reader is interrupted, its snapshot is kept for a while so that the reader can resume.
 * LevelDB cannot discard data that a snapshot needs, so both the number and the age of snapshots
 * are limited. The functions may be called from any thread unless stated otherwise.
 */
#pragma once

#include "common/base/status.h"
#include "common/checkpoint/checkpoint.h"

struct index_snapshot;
struct snapshots;
struct worker;

enum {
    SNAPSHOTS_MAX = 4,                 /* The maximum number of snapshots, and also of readers. */
    SNAPSHOTS_HELD_MS = 2 * 60 * 1000, /* How long a snapshot is kept without a reader. */
    /* The maximum age of a snapshot, even if it has a reader. */
    SNAPSHOTS_AGE_MS = 6 * 60 * 60 * 1000
};

struct snapshot {
    struct checkpoint_header header;
    struct index_snapshot *index;
    uint64_t taken_ms; /* When the snapshot was taken, from loop_now_ms(). */
    /* The remaining members are private to snapshots.c. */
    uint64_t idle_ms; /* When a reader last released the snapshot. */
    unsigned readers;
    bool finished; /* The snapshot is freed when its last reader releases it. */
};

/* Creates the table. Expired snapshots are freed by a timer on `worker`'s event loop. */
[[nodiscard]] struct snapshots *snapshots_new(struct worker *worker);
/* Returns true after timed_job_stop(). Readers then give up at their next step. */
bool snapshots_stopped(const struct snapshots *snapshots);
/* Frees the table. Call it after all readers have ended and before the index is closed. */
void snapshots_free(void *job);

/* Takes a new snapshot, with the caller as its reader. May block on the disk. Returns ST_BUSY if
 * there are already SNAPSHOTS_MAX readers. Can also fail with ST_IO. */
[[nodiscard]] enum status snapshots_take(struct snapshots *snapshots, struct snapshot **taken);
/* Makes the caller a reader of the existing snapshot `id`. Returns ST_GONE if there is no such
 * snapshot or it has expired, and ST_BUSY if there are already SNAPSHOTS_MAX readers. */
[[nodiscard]] enum status snapshots_resume(struct snapshots *snapshots, const char *id,
                                           struct snapshot **taken);
/* Returns true if the snapshot is older than SNAPSHOTS_AGE_MS. Its readers must then stop. */
bool snapshots_expired(const struct snapshot *snapshot);
/* Ends the caller's use of the snapshot. Set `keep` if the reader was interrupted and may
 * resume. */
void snapshots_release(struct snapshots *snapshots, struct snapshot *snapshot, bool keep);
