/* The state of a PUT, and the functions that its steps share. It is private to the put*.c files in
 * this directory, of which put.c gives an overview. */
#pragma once

#include "master/cluster/one_machine_uploads.h"
#include "master/objects/edit.h"
#include "master/objects/put/put.h"
#include "master/objects/versions/history.h"
#include "master/replicas/replicate.h"
#include "master/volumes/placement/spread.h"

/* A write can abandon two versions: `op.abandoned` and `overtaken_id`. */
enum { ABANDONED_MAX = 2 };

/* Most PUTs stay in PUT_WRITING until they end. The other states belong to two detours: the source
 * pauses (put_yield.c), or the key has a hidden object (put_hidden.c). put_move() has the table of
 * transitions. */
enum put_state {
    PUT_WRITING,        /* The key is locked, and the new generation is the highest. */
    PUT_YIELDING,       /* The intent's due time is being committed. The key is still locked. */
    PUT_YIELDED,        /* The key is unlocked. */
    PUT_RELOCKING,      /* edit.c is locking the key again. */
    PUT_OVERTAKEN,      /* The key is locked again, but another write used a later generation. */
    PUT_STAGED,         /* The new object is being published, and the hidden one removed. */
    PUT_COPYING_STAGED, /* The staged object is being copied to generation 0. */
    PUT_KEEPING_STAGED, /* The object keeps its staged generation. */
    PUT_STATES
};

struct put {
    struct edit edit;
    struct put_operation op;
    enum put_state state;
    int64_t length;      /* the object's size, or -1 if it is not known in advance */
    uint64_t generation; /* the generation of the new version */
    uint64_t time_ms;    /* the new version's time, which the index and the replicas keep */
    enum naming naming;  /* the naming scheme of the new version's files */
    /* What the PUT stores: an object, or the delete marker of a DELETE or of an UNLINK. */
    enum { OBJECT, DELETE_MARKER, UNLINK_MARKER } stores;
    struct history_mode mode; /* the bucket's settings when the PUT began */
    struct ranked *ranked;
    /* The candidate locations, which point into `ranked`, and their zones. The first --replicas are
     * followed by spares, which replace any that fail. */
    const char *candidates[SPREAD_MAX];
    size_t zones[SPREAD_MAX];
    size_t candidate_count;
    struct replicate *rep;
    struct volume_copy *copy; /* not NULL while the volumes are copying `op.original` */
    bool asked[SPREAD_MAX];   /* The candidate may have a file from a copy that was abandoned. */
    struct buf why;           /* a specific error message for the client, or empty */
    /* Holds `op.headers` if the bucket's default retention or `op.tags` had to be added. */
    struct buf headers;
    uint64_t received; /* the bytes that have been passed on to the volumes */
    bool is_counted;   /* The PUT has called large_uploads_begin(). */
    bool large_tags;   /* `op.tags` did not fit into `op.headers`. */
    /* These two are used if only one machine has stored the object. */
    struct one_machine_upload one_machine;
    struct loop_timer *one_machine_timer;
    /* The following members are used for yielding the key while the source pauses (put_yield.c). */
    struct loop_timer *pause;
    uint64_t received_before; /* the progress of the body when `pause` was set */
    unsigned pauses;          /* the number of consecutive periods without data */
    bool backpressure;        /* The volumes caused the last pause, not the source. */
    uint64_t due;             /* the time after which the janitor may remove the intent's files */
    uint64_t saved_due; /* the last `due` that went to the index, or 0 once the PUT is published */
    /* `wants_lock` is set if the source has continued since the PUT began to yield. `ended` is set
     * when the source has ended. */
    bool wants_lock, ended;
    enum status failure; /* an error that is held back during PUT_YIELDING and PUT_RELOCKING */
    /* If the PUT was overtaken, the volumes copy the file that was just written to a new
     * generation. This names that file, as a list of parts (replicate.h) with one entry. */
    struct buf part;
    struct record part_at;          /* the locations of the files in `part` */
    struct version_id overtaken_id; /* the version that those files belong to */
    /* The locked records of the abandoned versions that have files, or NULL (put_abandoned.c). The
     * first `purged` entries are finished. */
    struct edit_version *abandoned[ABANDONED_MAX];
    size_t purged;
    /* The following members are used only for replacing a hidden object (put_hidden.c). */
    struct stored *staged; /* the new object, as first stored under a later generation */
    /* reads `staged` during PUT_COPYING_STAGED */
    struct http_source *reader;
};

static inline bool put_is_versioned(const struct put *put)
{
    return put->mode.versioning != VERSIONING_NEVER;
}

/* Returns true if the PUT must lock its key again before it passes any more data to the volumes. */
static inline bool put_has_yielded(const struct put *put)
{
    return put->state == PUT_YIELDING || put->state == PUT_YIELDED || put->state == PUT_RELOCKING;
}

/* --- put.c --- */
void put_move(struct put *put, enum put_state to);
enum status put_set_headers(struct put *put, const char *headers);
[[nodiscard]] bool put_is_too_large(const struct put *put, uint64_t stored_size);
void put_count_if_large(struct put *put);
void put_begin(void *arg);
void put_end(struct put *put, enum status st);
void put_free(void *arg);

/* --- put_intent.c --- */
enum naming put_versioned_naming(const struct put *put);
[[nodiscard]] enum status put_next_generation(const struct put *put, uint64_t now_ms,
                                              uint64_t *generation);
[[nodiscard]] enum status put_choose_candidates(struct put *put);
void put_add_intent(struct put *put, uint64_t generation);
void put_save_intent(struct put *put, enum status st);
size_t put_set_due(struct put *put, uint64_t due);

/* --- put_body.c --- */
void put_resume(void *arg);
[[nodiscard]] enum status put_start_replicas(struct put *put);
enum replica_end put_result_of(const struct put *put, size_t candidate);
size_t put_count_stored(const struct put *put);
void put_intent_saved(void *arg, enum status st);
void put_end_replicas(struct put *put);

/* --- put_yield.c --- */
void put_watch_pauses(struct put *put);
void put_request_lock(struct put *put);
void put_relocked(struct put *put);
void put_to_next_generation(struct put *put);

/* --- put_failed.c --- */
void put_release_intent(const struct put *put);

/* --- put_hidden.c --- */
void put_keep_staged(struct put *put);
[[nodiscard]] bool put_should_stage(const struct put *put);
void put_staged(struct put *put);
void put_switch_to_copy(struct put *put);

/* --- put_abandoned.c --- */
[[nodiscard]] enum status put_want_abandoned(struct put *put);
void put_entomb_abandoned(struct put *put);
void put_purge_abandoned(struct put *put);

/* --- put_publish.c --- */
[[nodiscard]] enum status put_update_record(struct put *put);
void put_replicated(void *arg, enum status st);
void put_succeeded(struct put *put);
