/* Keeps the deposits (deposits.h), which are uploads from followers that wait for the leader, in a
 * list with the newest first. Most are adopted within milliseconds. */
#include "volume/objects/deposits.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/protocol/features.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"

struct entry {
    struct entry *next;
    char id[DEPOSIT_ID + 1];
    struct deposited upload;
    struct store_op op; /* Owns the write from the upload until the adoption. */
    uint64_t until_ms;  /* The loop_now_ms() at which the deposit expires. */
    struct pool *pool;  /* The threads of the deposit's disk. */
    struct pool_job removal;
};

struct deposits {
    pthread_mutex_t lock;
    struct entry *first;
    struct deposit_counts counts;
};

static void remove_entry(void *arg)
{
    struct entry *entry = arg;
    writing_abort(entry->upload.writing);
    free(entry);
}

static void remove_later(struct entry *entry)
{
    entry->removal = (struct pool_job){.run = remove_entry, .arg = entry};
    pool_continue(entry->pool, &entry->removal);
}

/* Takes an entry off the list, and counts it in `outcome`. The caller holds the lock. */
static struct entry *unlist(struct deposits *deposits, struct entry **link, uint64_t *outcome)
{
    struct entry *entry = *link;
    *link = entry->next;
    deposits->counts.waiting--;
    assert(!deposits->first == !deposits->counts.waiting);
    (*outcome)++;
    return entry;
}

static struct entry *unlist_by_id(struct deposits *deposits, const char *id, unsigned subvolume,
                                  uint64_t *outcome)
{
    SCOPED_LOCK(&deposits->lock);
    struct entry **link = &deposits->first;
    while (*link && ((*link)->op.subvolume != subvolume || strcmp((*link)->id, id) != 0))
        link = &(*link)->next;
    struct entry *entry = NULL;
    if (*link)
        entry = unlist(deposits, link, outcome);
    return entry;
}

struct deposits *deposits_new(void)
{
    struct deposits *deposits = xcalloc(1, sizeof *deposits);
    (void)pthread_mutex_init(&deposits->lock, NULL);
    return deposits;
}

void deposits_free(struct deposits *deposits)
{
    if (!deposits)
        return;
    while (deposits->first)
        remove_entry(unlist(deposits, &deposits->first, &deposits->counts.discarded));
    (void)pthread_mutex_destroy(&deposits->lock);
    free(deposits);
}

enum status deposits_add(struct deposits *deposits, const char *id, const struct store_op *op,
                         const struct deposited *upload)
{
    struct entry *entry = xmalloc(sizeof *entry);
    *entry = (struct entry){
        .upload = *upload,
        .op = {.disks = op->disks, .subvolume = op->subvolume, .file = "a deposit", .request = "-"},
        .until_ms = loop_now_ms() + DEPOSIT_KEEP_MS,
        .pool = disk_queue_pool(subvolume_queue(subvolumes_find(op->disks, op->subvolume)))};
    (void)snprintf(entry->id, sizeof entry->id, "%s", id);
    writing_reassign(upload->writing, &entry->op);

    (void)pthread_mutex_lock(&deposits->lock);
    bool fits = deposits->counts.waiting < DEPOSITS_MAX;
    if (fits) {
        entry->next = deposits->first;
        deposits->first = entry;
        deposits->counts.waiting++;
    }
    (void)pthread_mutex_unlock(&deposits->lock);

    if (!fits)
        remove_entry(entry);
    return fits ? ST_OK : ST_BUSY;
}

bool deposits_take(struct deposits *deposits, const char *id, const struct store_op *op,
                   struct deposited *upload)
{
    struct entry *entry = unlist_by_id(deposits, id, op->subvolume, &deposits->counts.adopted);
    if (!entry)
        return false;

    *upload = entry->upload;
    writing_reassign(upload->writing, op);
    free(entry);
    return true;
}

void deposits_discard(struct deposits *deposits, const char *id, unsigned subvolume)
{
    struct entry *entry = unlist_by_id(deposits, id, subvolume, &deposits->counts.discarded);
    if (entry)
        remove_later(entry);
}

void deposits_expire(struct deposits *deposits, uint64_t now_ms)
{
    SCOPED_LOCK(&deposits->lock);
    for (struct entry **link = &deposits->first; *link;) {
        if (now_ms < (*link)->until_ms)
            link = &(*link)->next;
        else
            remove_later(unlist(deposits, link, &deposits->counts.expired));
    }
}

struct deposit_counts deposits_count(struct deposits *deposits)
{
    SCOPED_LOCK(&deposits->lock);
    return deposits->counts;
}
