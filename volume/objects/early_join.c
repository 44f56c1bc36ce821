/* Joins parts while later ones are still arriving (early_join.h). Each early join has a thread. */
#include "volume/objects/early_join.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/objects/key.h"
#include "common/format/objects/part_stub.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/local_copy.h"
#include "volume/objects/writing.h"

enum {
    JOINS = 4,      /* The limit on early joins at one time. */
    FIRST = 32,     /* Only a part up to this number starts an early join, which needs part 1. */
    WINDOW = 256,   /* The limit on parts that wait to be appended. */
    IDLE_MS = 3000, /* A slower upload would gain little, compared with its whole duration. */
    CHECK_MS = 100, /* The interval between checks of an idle early join. */
    SPARE_BYTES = 1024 * 1024 * 1024 /* The free space that must remain above the reserve. */
};

/* No part is appended that would exceed this size, so that removing the file stays quick. */
#define SIZE_LIMIT (UINT64_C(4) << 30)

/* A request from a real join, which waits until `answered` is set. */
struct handover {
    const struct store_op *op;
    const struct early_part *parts;
    size_t count, held;
    struct writing *writing;
    bool answered;
};

struct early_join {
    struct early_joins *joins;
    struct key upload; /* What the keys of the upload's parts have in common. */
    struct store_op op;
    /* These members are guarded by the lock. Only the thread changes `held`. */
    bool dropped, ended;   /* The thread must stop, and the thread has finished. */
    uint64_t arrived_ms;   /* When the most recent part arrived. */
    uint64_t next;         /* The number of the next part to append. */
    char *waiting[WINDOW]; /* The files of parts from `next` on, by their number modulo WINDOW. */
    struct buf held;       /* A struct early_part for each part that has been begun. */
    struct handover *handover;
    /* These members are used by the thread. */
    struct subvolume *sub;
    struct local_copy copy;
    uint64_t size;
    bool full; /* The next part did not fit into SIZE_LIMIT. */
};

struct early_joins {
    struct backfills *backfills;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopped;
    struct early_join *slots[JOINS];
    pthread_t threads[JOINS];
};

struct early_part early_part_of(const struct store_object *part)
{
    struct early_part result = {.file = store_identify(part)};
    memcpy(result.md5, part->attributes.md5, sizeof result.md5);
    return result;
}

static size_t held_count(const struct early_join *join)
{
    return join->held.len / sizeof(struct early_part);
}

/* Returns true if the part at `index` of the early join is this file, with the same content. */
static bool holds(const struct early_join *join, size_t index, const struct early_part *part)
{
    struct early_part held;
    memcpy(&held, join->held.data + index * sizeof held, sizeof held);
    return !memcmp(&held.file, &part->file, sizeof held.file) && !strcmp(held.md5, part->md5);
}

/* --- On the early join's thread --- */

/* Returns true if the free space above the reserve covers SPARE_BYTES plus the size of the file. */
static bool has_space(const struct early_join *join)
{
    return subvolume_has_spare_space(join->sub, SPARE_BYTES + join->size);
}

static enum status progress(void *arg, size_t added)
{
    struct early_join *join = arg;
    join->size += added;
    subvolume_add_reclaimable(join->sub, (int64_t)added);

    (void)pthread_mutex_lock(&join->joins->lock);
    bool dropped = join->dropped;
    (void)pthread_mutex_unlock(&join->joins->lock);
    return dropped || !has_space(join) ? ST_CLOSED : ST_OK;
}

/* The real join reads a corrupt part again, and reports it. */
static void ignore_corruption(void *, const struct store_op *)
{
}

/* An early join ends when it finds that it can share blocks, so it does not look for reports. */
static bool is_reported(void *, const struct store_op *)
{
    return false;
}

static bool begin(struct early_join *join)
{
    join->copy.chunk = aligned_alloc(WRITING_BLOCK, LOCAL_COPY_CHUNK);
    if (!join->copy.chunk)
        return false;
    if (writing_begin(&join->copy.writing, &join->op))
        return false;

    writing_bypass_cache(join->copy.writing);
    writing_defer_md5(join->copy.writing, UINT64_MAX);
    return true;
}

/*
 * Appends one part, or sets `full` if it is too large. Returns false if the early join must be
 * dropped. That includes a file system that shares blocks, on which the real join is fast anyway.
 */
static bool append(struct early_join *join, const char *file)
{
    struct store_op op = join->op;
    struct store_object part;
    op.file = file;
    if (local_copy_open(&join->copy, &op, "", &part))
        return false;

    join->full = part.size > SIZE_LIMIT - join->size;
    if (join->full) {
        local_copy_close(&op, &part);
        return join->copy.writing != NULL;
    }

    struct early_part identity = early_part_of(&part);
    (void)pthread_mutex_lock(&join->joins->lock);
    buf_add(&join->held, &identity, sizeof identity);
    (void)pthread_mutex_unlock(&join->joins->lock);

    bool ok = identity.md5[0];
    /* The size of the first part guarantees that the MD5 of the result may be deferred. */
    if (ok && !join->copy.writing)
        ok = part.size > CHECKSUMS_ABOVE && begin(join);
    if (ok)
        ok = local_copy_append(&join->copy, &op, &part, 0, part.size) == ST_OK;
    local_copy_close(&op, &part);
    return ok && !writing_may_share(join->copy.writing);
}

static void wait_briefly(struct early_joins *joins)
{
    const struct timespec until = thread_deadline(CHECK_MS);
    (void)pthread_cond_timedwait(&joins->changed, &joins->lock, &until);
}

/* Appends parts until the early join is handed over or dropped. The lock is held on entry and
 * exit. */
static void append_parts(struct early_join *join)
{
    struct early_joins *joins = join->joins;
    while (!join->dropped && !join->handover) {
        char *file = join->full ? NULL : join->waiting[join->next % WINDOW];
        if (file)
            join->waiting[join->next++ % WINDOW] = NULL;
        else
            wait_briefly(joins);
        bool idle = !file && loop_now_ms() > join->arrived_ms + IDLE_MS;

        (void)pthread_mutex_unlock(&joins->lock);
        bool ok = !idle && has_space(join);
        if (ok && file)
            ok = append(join, file);
        free(file);

        (void)pthread_mutex_lock(&joins->lock);
        join->dropped = join->dropped || !ok;
    }
}

static bool is_prefix(const struct early_join *join, const struct handover *handover)
{
    bool matches = held_count(join) <= handover->count;
    for (size_t i = 0; matches && i < held_count(join); i++)
        matches = holds(join, i, &handover->parts[i]);
    return matches;
}

static void *run(void *arg)
{
    struct early_join *join = arg;
    struct early_joins *joins = join->joins;
    (void)pthread_mutex_lock(&joins->lock);
    append_parts(join);

    /* Hand the write over to the request, if its list begins with the parts in the file. */
    if (!join->dropped && is_prefix(join, join->handover)) {
        writing_reassign(join->copy.writing, join->handover->op);
        join->handover->writing = join->copy.writing;
        join->handover->held = held_count(join);
        join->copy.writing = NULL;
    }
    join->dropped = true;
    bool measure = join->copy.writing && !joins->stopped;
    (void)pthread_mutex_unlock(&joins->lock);

    writing_abort(join->copy.writing);
    free(join->copy.chunk);
    if (measure) /* Count the file's space as free before it stops counting as reclaimable. */
        subvolume_check(join->sub);
    subvolume_add_reclaimable(join->sub, -(int64_t)join->size);

    SCOPED_LOCK(&joins->lock);
    for (size_t i = 0; i < WINDOW; i++)
        free(join->waiting[i]);
    buf_free(&join->held);
    if (join->handover)
        join->handover->answered = true;
    join->handover = NULL;
    join->ended = true;
    (void)pthread_cond_broadcast(&joins->changed);
    return NULL;
}

/* --- The set of early joins --- */

struct early_joins *early_joins_new(struct backfills *backfills)
{
    struct early_joins *joins = xcalloc(1, sizeof *joins);
    joins->backfills = backfills;
    (void)pthread_mutex_init(&joins->lock, NULL);
    thread_condition_init(&joins->changed);
    return joins;
}

void early_joins_stop(struct early_joins *joins)
{
    SCOPED_LOCK(&joins->lock);
    joins->stopped = true;
    for (size_t i = 0; i < JOINS; i++)
        if (joins->slots[i])
            joins->slots[i]->dropped = true;
    (void)pthread_cond_broadcast(&joins->changed);
}

/* Returns whether an early join has yet to end. The caller holds the lock. */
static bool has_thread(const struct early_joins *joins)
{
    bool running = false;
    for (size_t i = 0; i < JOINS; i++)
        running = running || (joins->slots[i] && !joins->slots[i]->ended);
    return running;
}

bool early_joins_wait(struct early_joins *joins, unsigned timeout_ms)
{
    uint64_t until = loop_now_ms() + timeout_ms;
    SCOPED_LOCK(&joins->lock);
    while (has_thread(joins) && loop_now_ms() < until)
        wait_briefly(joins);
    return !has_thread(joins);
}

static void clear_slot(struct early_joins *joins, size_t slot)
{
    if (!joins->slots[slot])
        return;
    (void)pthread_join(joins->threads[slot], NULL);
    free(joins->slots[slot]);
    joins->slots[slot] = NULL;
}

void early_joins_free(struct early_joins *joins)
{
    if (!joins)
        return;

    early_joins_stop(joins);
    for (size_t i = 0; i < JOINS; i++)
        clear_slot(joins, i);
    (void)pthread_cond_destroy(&joins->changed);
    (void)pthread_mutex_destroy(&joins->lock);
    free(joins);
}

/* Returns the part number and sets `upload`, or returns 0 if the path is not that of a part. */
static uint64_t parse_part(const struct path *path, struct key *upload)
{
    size_t prefix;
    return path_key(path, upload, &prefix) ? 0 : part_split_key(upload);
}

static struct early_join *find(const struct early_joins *joins, unsigned subvolume,
                               const struct key *upload)
{
    for (size_t i = 0; i < JOINS; i++) {
        struct early_join *join = joins->slots[i];
        if (join && !join->ended && join->op.subvolume == subvolume &&
            !key_order(join->upload.bytes, join->upload.len, upload->bytes, upload->len))
            return join;
    }
    return NULL;
}

/* Returns NULL if there is no free slot or thread. */
static struct early_join *start(struct early_joins *joins, struct subvolumes *disks,
                                unsigned subvolume, const struct key *upload)
{
    size_t slot = 0;
    while (slot < JOINS && joins->slots[slot] && !joins->slots[slot]->ended)
        slot++;
    if (slot == JOINS)
        return NULL;

    clear_slot(joins, slot);
    struct early_join *join = xcalloc(1, sizeof *join);
    join->joins = joins;
    join->upload = *upload;
    join->next = 1;
    join->sub = subvolumes_find(disks, subvolume);
    join->op = (struct store_op){
        .disks = disks, .subvolume = subvolume, .file = "early join", .request = "-"};
    join->copy = (struct local_copy){.backfills = joins->backfills,
                                     .progress = progress,
                                     .report = ignore_corruption,
                                     .is_reported = is_reported,
                                     .arg = join};

    if (pthread_create(&joins->threads[slot], NULL, run, join)) {
        free(join);
        return NULL;
    }
    joins->slots[slot] = join;
    return join;
}

/* Returns true if an early join is running. Callers ask this first, so that the keys of most
 * objects need not be decoded. */
static bool any_running(struct early_joins *joins)
{
    SCOPED_LOCK(&joins->lock);
    return has_thread(joins);
}

void early_joins_note_put(struct early_joins *joins, struct subvolumes *disks,
                          const struct path *path, uint64_t size, bool is_placed)
{
    struct key upload;
    bool may_start = size > CHECKSUMS_ABOVE && !is_placed;
    if (!may_start && !any_running(joins))
        return;
    uint64_t number = parse_part(path, &upload);
    if (!number || (is_placed && number == 1))
        return;

    SCOPED_LOCK(&joins->lock);
    struct early_join *join = find(joins, path->subvolume, &upload);
    if (!join && may_start && number <= FIRST && !joins->stopped)
        join = start(joins, disks, path->subvolume, &upload);
    if (join) {
        char **file = &join->waiting[number % WINDOW];
        /* Until part 1 has been taken, other parts do not keep the early join alive, because part 1
         * may never come. */
        if (!join->arrived_ms || number == 1 || join->next > 1)
            join->arrived_ms = loop_now_ms();

        /* A number below `next` means that a part was replaced after it had been appended. */
        if (number < join->next)
            join->dropped = true;
        else if (number < join->next + WINDOW && !*file)
            *file = xstrdup(path->file);
        (void)pthread_cond_broadcast(&joins->changed);
    }
}

void early_joins_note_delete(struct early_joins *joins, const struct path *path)
{
    struct key upload;
    if (!any_running(joins) || !parse_part(path, &upload))
        return;

    SCOPED_LOCK(&joins->lock);
    struct early_join *join = find(joins, path->subvolume, &upload);
    if (join) {
        join->dropped = true;
        (void)pthread_cond_broadcast(&joins->changed);
    }
}

struct writing *early_joins_take(struct early_joins *joins, const struct store_op *op,
                                 const struct early_part *parts, size_t count, size_t *held)
{
    struct handover handover = {.op = op, .parts = parts, .count = count};
    (void)pthread_mutex_lock(&joins->lock);

    /*
     * Find the early join that began with parts[0], and wait until its thread has answered the
     * handover.
     */
    for (size_t i = 0; i < JOINS && !handover.answered; i++) {
        struct early_join *join = joins->slots[i];
        if (!join || join->dropped || join->handover || join->op.subvolume != op->subvolume ||
            !held_count(join) || !holds(join, 0, parts))
            continue;

        join->dropped = !is_prefix(join, &handover);
        if (join->dropped)
            continue;

        join->handover = &handover;
        (void)pthread_cond_broadcast(&joins->changed);
        while (!handover.answered)
            (void)pthread_cond_wait(&joins->changed, &joins->lock);
    }
    (void)pthread_mutex_unlock(&joins->lock);
    *held = handover.held;
    return handover.writing;
}
