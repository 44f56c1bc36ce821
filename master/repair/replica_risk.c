/* Finds the objects that make it unsafe to wipe another machine. See replica_risk.h. */
#include "master/repair/replica_risk.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/address.h"
#include "common/format/meta.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/place_copies.h"
#include "master/index/index.h"
#include "master/repair/replica_counts.h"
#include "master/volumes/volumes_state.h"

/* A store that grows may raise its number of replicas. After this long, a sweep has queued keys. */
enum { NEW_VOLUME_MS = 10 * 60 * 1000 };
enum { PAUSE_FACTOR = 9 }; /* The pause after a search, as a multiple of its reading time. */

/* --- One key, on the thread pool --- */

/* What a key's record says about its replicas on readable disks. */
struct holdings {
    bool has_source; /* At least one has not been found missing or corrupt. */
    bool may_return; /* Another replica is on a disk that is down, but not lost yet. */
    bool is_here;    /* This machine has an intact one. */
    bool is_spread;  /* Two machines have an intact one. */
    uint64_t space;  /* The usable bytes of a disk of this machine that lacks its replica, or 0. */
};

/* A new disk is read-only until it has been claimed, so that state does not rule out a refill. */
static uint64_t space_for_refill(const struct volume *volume, const char *disk)
{
    const struct subvolume_report *report = volumes_disk_report(volume, disk);
    bool accepts = report && volumes_keeps_replicas(volume, disk) &&
                   volumes_state_of(volume, disk) != VOLUME_FULL;
    return accepts ? report->usable : 0;
}

static struct holdings find_holdings(const struct risk_search *search, const struct record *rec,
                                     uint64_t intact)
{
    struct volumes *volumes = search->walk.worker->master->volumes;
    struct holdings found = {0};
    const char *holder = NULL, *disk;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < rec->location_count; i++) {
        const struct volume *volume = volumes_by_location(volumes, rec->locations[i], &disk);
        bool is_bad = record_bad_bits(rec) >> i & 1;
        if (!volume || !volume_readable(volumes_state_of(volume, disk))) {
            found.may_return |= volume && !is_bad && volumes_keeps_replicas(volume, disk);
            continue;
        }
        bool is_own = address_same_host(search->own_address, volume->facts.address);
        found.has_source |= !is_bad;
        if (intact >> i & 1) {
            found.is_here |= is_own;
            found.is_spread |= holder && !address_same_host(holder, volume->facts.address);
            holder = volume->facts.address;
        } else if (is_own && !found.space && (rec->suspect || !is_bad)) {
            /* A bad replica is repaired only if its key is suspect. */
            found.space = space_for_refill(volume, disk);
        }
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    return found;
}

/* Returns 0 if the size is not in the index. */
static uint64_t size_of(struct index *index, const struct key *key, const struct record *rec)
{
    struct buf text = BUF_INIT;
    struct meta meta;
    uint64_t size = index_get_meta(index, key, rec, &text, &meta) ? 0 : meta.size;
    buf_free(&text);
    return size;
}

static enum replica_risk risk_of(const struct risk_search *search, const struct key *key,
                                 const struct record *rec)
{
    const struct master *master = search->walk.worker->master;
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return RISK_NONE;
    struct replica_counts counts = count_replicas(
        master->volumes, (const char *const *)rec->locations, rec->location_count, rec);
    /* Repair adds nothing to such a key, even if --replicas or the zones keep it on one machine. */
    if (counts.intact >= master->config->replicas && !rec->under_replicated)
        return RISK_NONE;
    struct holdings found = find_holdings(search, rec, counts.candidates);
    if (!found.has_source && found.may_return)
        return RISK_ONE_MACHINE;
    if (!found.has_source || place_copies_is_hopeless(search->walk.worker, rec))
        return RISK_NONE;
    if (found.space && size_of(master->index, key, rec) < found.space)
        return RISK_REFILLING;
    return found.is_here || found.is_spread ? RISK_NONE : RISK_ONE_MACHINE;
}

/* Most work entries of a busy store only list garbage. */
static bool may_need_repair(const struct index_cursor *entry)
{
    struct record work = {0};
    bool may = record_decode(&work, NULL, 0, entry->value, entry->value_len) ||
               work.under_replicated || work.suspect || record_bad_bits(&work);
    record_free(&work);
    return may;
}

/* A corrupt record counts as a lost object. */
static unsigned examine_key(void *arg, const struct index_cursor *entry)
{
    struct risk_search *search = arg;
    size_t skip = search->reads_all ? 0 : strlen(INDEX_WORK);
    struct record rec = {0};
    struct key key;
    if (search->found || (!search->reads_all && !may_need_repair(entry)) ||
        key_from_bytes(&key, entry->key + skip, entry->key_len - skip))
        return KEY_WALK_SKIP;
    enum status st = index_get_all(search->walk.worker->master->index, &key, &rec);
    if (st != ST_CORRUPT)
        search->found = st ? RISK_UNKNOWN : risk_of(search, &key, &rec);
    record_free(&rec);
    return KEY_WALK_SKIP;
}

/* --- The search, on the event loop --- */

static bool is_outdated(const struct risk_search *search)
{
    return search->reach != volumes_reach_stamp(search->walk.worker->master->volumes);
}

static void search_ended(void *arg, enum status st)
{
    struct risk_search *search = arg;
    if (!search->found && (st || search->walk.stopped || is_outdated(search)))
        search->found = RISK_UNKNOWN;
    search->due_ms = loop_now_ms() + PAUSE_FACTOR * search->walk.reading_ms;
    search->done(search->found);
}

/* Returns true if a key may lack a replica although it is not in the repair queue. */
static bool queue_may_be_incomplete(struct volumes *volumes)
{
    bool may = volumes_await_sweep(volumes);
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;
        may |= !volume_readable(volume->state) ||
               volume->facts.added_ms + NEW_VOLUME_MS > loop_wall_ms();
        for (size_t n = 0; n < volume->subvolume_count; n++)
            may |= !volume_readable(volume->subvolumes[n].state);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    return may;
}

void risk_search_tick(struct risk_search *search, const char *own_address)
{
    struct volumes *volumes = search->walk.worker->master->volumes;
    if (search->walk.running) {
        if (search->found || is_outdated(search))
            key_walk_stop(&search->walk);
        return;
    }
    if (loop_now_ms() < search->due_ms && !is_outdated(search))
        return;
    search->own_address = own_address;
    search->found = RISK_NONE;
    search->reach = volumes_reach_stamp(volumes);
    search->reads_all = queue_may_be_incomplete(volumes);
    search->walk.prefix = search->reads_all ? "/" : INDEX_WORK "/";
    key_walk_start(&search->walk);
}

bool risk_search_init(struct risk_search *search, struct worker *worker)
{
    search->walk = (struct key_walk){
        .worker = worker, .select = examine_key, .ended = search_ended, .arg = search};
    return key_walk_init(&search->walk);
}
