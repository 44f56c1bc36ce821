/* Finds the objects that make it unsafe to wipe another machine. See replica_risk.h. */
#include "master/repair/census/replica_risk.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/erasure/form.h"
#include "common/format/network/address.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/census/census.h"
#include "master/repair/census/replica_counts.h"
#include "master/replicas/place_replicas.h"
#include "master/volumes/disks.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/volumes_state.h"

/* For this long after a volume of this machine was added, a search for RISKS_ALL reads all keys. A
 * store that grows may raise its number of replicas, and a sweep needs time to put the affected
 * keys into the repair queue. */
enum { NEW_VOLUME_MS = 10 * 60 * 1000 };
/* The pause after a search, as a multiple of its reading time. The long pause is for searches that
 * are repeated for as long as the master runs: those that find nothing, and those for RISKS_OWN. */
enum { PAUSE_FACTOR = 9, LONG_PAUSE_FACTOR = 99 };

/* --- One key, on the thread pool --- */

/* What a key's record says about its replicas on readable disks. */
struct holdings {
    bool has_source; /* Some replica has not been found missing or corrupt. */
    bool may_return; /* Another replica is on a disk that is down, but not lost yet. */
    bool is_here;    /* This machine has an intact replica. */
    bool is_spread;  /* At least two machines have an intact replica. */
    uint64_t space;  /* The usable bytes of a disk of this machine that lacks its replica, or 0. */
};

/* Returns the usable bytes of a disk, or 0 if repair cannot store files on it. A read-only disk
 * counts, because a new disk is read-only until it has been claimed. */
static uint64_t space_for_refill(const struct volume *volume, const char *disk)
{
    const struct subvolume_report *report = volumes_disk_report(volume, disk);
    bool accepts = report && volumes_keeps_replicas(volume, disk) &&
                   volumes_state_of(volume, disk) != VOLUME_FULL;
    return accepts ? report->usable : 0;
}

/* Examines where a replicated key is. `intact` has a bit for each replica that may be intact. */
static struct holdings find_holdings(const struct risk_search *search, const struct record *rec,
                                     uint64_t intact)
{
    struct volumes *volumes = search->walk.worker->master->volumes;
    struct holdings found = {};
    const char *holder = NULL, *disk;

    SCOPED_READ_LOCK(&volumes->lock);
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
    return found;
}

/* Returns 0 if the size is not in the index. */
static uint64_t size_of(struct index *index, const struct key *key, const struct record *rec)
{
    SCOPED_BUF text = {};
    struct meta meta;
    return index_get_meta(index, key, rec, &text, &meta) ? 0 : meta.stored_size;
}

/* Returns true if the `chosen` replicas are all in one zone, although the store has another. */
static bool is_confined(const struct risk_search *search, const struct record *rec, uint64_t chosen)
{
    return search->spreads &&
           redundancy_of_locations(search->walk.worker->master->volumes,
                                   (const char *const *)rec->locations, rec->location_count, chosen)
                   .zones == 1;
}

/* Returns true if this machine should report a key that is at risk. It does so if the record lists
 * this machine. It also does so if the record lists at most one machine, and repair is expected to
 * add a replica. If the record lists two other machines, one of them has lost its replica, and that
 * machine either is down or reports the key itself. */
static bool is_own_to_report(const struct risk_search *search, const struct record *rec)
{
    const struct master *master = search->walk.worker->master;
    const char *previous = NULL, *disk;
    bool lists_own = false, lists_two = false;
    size_t listed = 0;

    (void)pthread_rwlock_rdlock(&master->volumes->lock);
    for (size_t i = 0; i < rec->location_count; i++) {
        const struct volume *volume =
            volumes_by_location(master->volumes, rec->locations[i], &disk);
        if (!volume || volume->facts.removed)
            continue;
        listed++;
        lists_own |= address_same_host(search->own_address, volume->facts.address);
        lists_two |= previous && !address_same_host(previous, volume->facts.address);
        previous = volume->facts.address;
    }
    (void)pthread_rwlock_unlock(&master->volumes->lock);

    bool expects_replica =
        search->spreads || listed < master->config->replicas || rec->under_replicated;
    return lists_own || (!lists_two && expects_replica);
}

/* Where the files of a coded key are. Each set has a bit for each file. */
struct file_sets {
    uint64_t listed;  /* On a volume that was not removed. */
    uint64_t own;     /* On this machine. */
    uint64_t sources; /* On a readable disk, and not found missing or corrupt. */
    /* On a disk that is unreadable, for however long, but has not been given up. Such a fragment
     * may return, but would be useless if the other fragments were wiped in the meantime. */
    uint64_t may_return;
    uint64_t refillable; /* This machine's disk has space for the file, and repair would try. */
    uint64_t machines[RECORD_REPLICAS_MAX]; /* Item N has the files on the machine of file N. */
};

static void find_files(const struct risk_search *search, const struct record *rec,
                       struct file_sets *sets)
{
    struct volumes *volumes = search->walk.worker->master->volumes;
    const char *addresses[RECORD_REPLICAS_MAX], *disk;
    *sets = (struct file_sets){};

    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < rec->location_count; i++) {
        const struct volume *volume = volumes_by_location(volumes, rec->locations[i], &disk);
        const struct manifest *manifest = record_manifest(rec, rec->labels[i].code);
        uint64_t bit = UINT64_C(1) << i, good = bit & ~record_bad_bits(rec);
        addresses[i] = volume && !volume->facts.removed ? volume->facts.address : NULL;
        if (!addresses[i])
            continue;

        sets->listed |= bit;
        sets->own |= address_same_host(search->own_address, addresses[i]) ? bit : 0;

        for (size_t j = 0; j <= i; j++)
            if (addresses[j] && address_same_host(addresses[j], addresses[i])) {
                sets->machines[i] |= UINT64_C(1) << j;
                sets->machines[j] |= bit;
            }

        if (!volume_readable(volumes_state_of(volume, disk))) {
            sets->may_return |= disks_is_given_up(volume, disk) ? 0 : good;
            continue;
        }

        sets->sources |= good;
        if (manifest && (rec->suspect || good) &&
            fragment_width(manifest->code, manifest->size) < space_for_refill(volume, disk))
            sets->refillable |= bit & sets->own;
    }
}

/* Returns true if the form is complete, and survives the loss of a zone if the store has several. A
 * coded form can be complete without that, if the zones have too few volumes for its code. */
static bool is_well_placed(const struct risk_search *search, const struct form_state *form)
{
    return form->complete && !(search->spreads && form->redundancy.zones == 1);
}

/* Returns true if this machine should report a coded key. It does so if one of its own files is not
 * intact. It also does so if the recorded files would not be well placed even if all were intact,
 * and this machine has fewer than its share: M fragments, or one replica. If no better placement of
 * the fragments exists, every machine may have its share, so the share is not tested. */
static bool is_own_fragment_missing(const struct risk_search *search, const struct record *rec,
                                    const struct file_sets *sets, uint64_t intact)
{
    const struct master *master = search->walk.worker->master;
    struct form_state listed =
        forms_best(master->volumes, FILES_OF(rec), sets->listed, master->config->replicas);
    unsigned share = listed.code.data ? listed.code.parity : 1;
    if (sets->own & ~intact)
        return true;
    return !is_well_placed(search, &listed) &&
           ((listed.code.data && listed.complete) ||
            form_count(rec->labels, rec->location_count, sets->own, listed.code) < share);
}

/* Returns the risk of a key that has fragments. `intact` has a bit for each file that may be
 * intact. */
static enum replica_risk risk_of_coded(const struct risk_search *search, const struct record *rec,
                                       uint64_t intact)
{
    const struct master *master = search->walk.worker->master;
    size_t count = rec->location_count;
    struct file_sets sets;
    struct form_state best =
        forms_best(master->volumes, FILES_OF(rec), intact, master->config->replicas);
    if (is_well_placed(search, &best))
        return RISK_NONE;

    find_files(search, rec, &sets);
    if (search->scope == RISKS_OWN && !is_own_fragment_missing(search, rec, &sets, intact))
        return RISK_NONE;

    /* An object that cannot be read now is at risk if offline disks may complete it. Otherwise it
     * is already lost. */
    if (!form_is_readable(rec->labels, count, sets.sources))
        return form_is_readable(rec->labels, count, sets.sources | sets.may_return)
                   ? RISK_ONE_MACHINE
                   : RISK_NONE;

    if (search->scope == RISKS_ALL && sets.refillable & ~intact)
        return RISK_REFILLING;

    /* Find another machine without whose files the object could not be read. */
    for (size_t i = 0; i < count; i++)
        if (sets.machines[i] & ~sets.own &&
            !form_is_readable(rec->labels, count, intact & ~sets.machines[i]))
            return RISK_ONE_MACHINE;
    return RISK_NONE;
}

/* Returns the risk that this machine should report for a key. */
static enum replica_risk risk_of(const struct risk_search *search, const struct key *key,
                                 const struct record *rec)
{
    const struct master *master = search->walk.worker->master;
    if ((rec->state != KEY_LIVE && rec->state != KEY_UNLINKED) || record_is_acknowledged_loss(rec))
        return RISK_NONE;

    struct replica_counts counts = count_replicas(
        master->volumes, (const char *const *)rec->locations, rec->location_count, rec);
    if (record_has_fragments(rec))
        return risk_of_coded(search, rec, counts.candidates);

    /* A key that has all its replicas and needs no spreading is not reported. If --replicas or the
     * zones keep it on one machine, waiting would not change that. */
    if (counts.intact >= master->config->replicas && !rec->under_replicated &&
        !is_confined(search, rec, counts.candidates) &&
        !volumes_spreading(master->volumes, key, (const char *const *)rec->locations,
                           rec->location_count, master->config->replicas))
        return RISK_NONE;
    if (search->scope == RISKS_OWN && !is_own_to_report(search, rec))
        return RISK_NONE;

    struct holdings found = find_holdings(search, rec, counts.candidates);

    /* An object without a readable replica is at risk if one may return. Otherwise it is already
     * lost, and so is one that repair cannot help. */
    if (!found.has_source && found.may_return)
        return RISK_ONE_MACHINE;
    if (!found.has_source || place_replicas_is_hopeless(search->walk.worker, rec))
        return RISK_NONE;
    if (search->scope == RISKS_ALL && found.space && size_of(master->index, key, rec) < found.space)
        return RISK_REFILLING;
    return found.is_here || found.is_spread ? RISK_NONE : RISK_ONE_MACHINE;
}

/* Returns true if a work entry shows that its key may need repair, or cannot be decoded. This saves
 * reading most records, because most work entries of a busy store only list garbage. */
static bool may_need_repair(const struct index_cursor *entry)
{
    SCOPED_RECORD work = {};
    return record_decode(&work, NULL, 0, entry->value, entry->value_len) || work.under_replicated ||
           work.suspect || record_bad_bits(&work);
}

/* Stores the key's risk in `search->found`, unless a risk has already been found. A corrupt record
 * is skipped, because it counts as an object that is already lost. */
static unsigned examine_key(void *arg, const struct index_cursor *entry)
{
    struct risk_search *search = arg;
    size_t skip = search->reads_all ? 0 : strlen(INDEX_WORK);
    SCOPED_RECORD rec = {};
    struct key key;
    if (search->found || (!search->reads_all && !may_need_repair(entry)) ||
        key_from_bytes(&key, entry->key + skip, entry->key_len - skip))
        return KEY_WALK_SKIP;

    search->saw_no_keys = false;
    enum status st = index_get_all(search->walk.worker->master->index, &key, &rec);
    if (st != ST_CORRUPT)
        search->found = st ? RISK_UNKNOWN : risk_of(search, &key, &rec);
    return KEY_WALK_SKIP;
}

/* --- The volumes, on the event loop --- */

/* Returns 0 if all of the volume's disks are readable, and otherwise a hash of those that are
 * not. */
static uint64_t unreadable_disks(const struct volume *volume)
{
    uint64_t hash = !volume_readable(volume->state);
    for (size_t i = 0; i < volume->subvolume_count; i++)
        if (!volume_readable(volume->subvolumes[i].state))
            hash = hash * 31 + i + 2;
    return hash;
}

/* A summary of the volumes' states. A volume is *impaired* if it has a disk that is unreadable or
 * awaits a sweep. It may then lack replicas whose keys are not in the repair queue. */
struct survey {
    uint64_t own_reach;               /* A hash of the state of this machine's disks. */
    bool own_is_impaired, own_is_new; /* These are true if they apply to any volume here. */
    size_t impaired;                  /* The number of impaired volumes. */
    bool has_two_open_zones;          /* Several zones accept new objects. */
};

static struct survey survey_volumes(const struct risk_search *search)
{
    struct volumes *volumes = search->walk.worker->master->volumes;
    struct survey survey = {};
    const struct volume *open = NULL;

    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;

        uint64_t unreadable = unreadable_disks(volume);
        bool is_impaired = unreadable || disks_await_sweep(volume);
        survey.impaired += is_impaired;

        if (volume_writable(volumes_state_of(volume, NULL))) {
            survey.has_two_open_zones |= open && open->zone != volume->zone;
            open = volume;
        }

        if (address_same_host(search->own_address, volume->facts.address)) {
            survey.own_is_impaired |= is_impaired;
            survey.own_is_new |= volume->facts.added_ms + NEW_VOLUME_MS > loop_wall_ms();
            survey.own_reach =
                (survey.own_reach * 31 + unreadable) * 31 + disks_fingerprint(volume);
        }
    }
    return survey;
}

/* Returns true if the census has found a key that the loss of one zone would make unreadable. */
static bool depends_on_one_zone(const struct census_count *count)
{
    return count->keys && count->weakest.zones <= 1;
}

/* Returns true if a machine with several volumes may have too many files of an object. There is a
 * sign of that if at most one zone accepts uploads, or if the census has found a key that depends
 * on one zone.
 *
 * The census lacks the latest uploads, and is incomplete right after a start. Until it is complete,
 * a search for RISKS_ALL therefore also assumes crowding if some machine has enough volumes for
 * it. */
static bool may_be_crowded(const struct risk_search *search, const struct survey *survey)
{
    const struct master *master = search->walk.worker->master;
    const struct config *config = master->config;
    struct census_report census;
    census_get_report(master->census, &census);
    bool has_sign = !survey->has_two_open_zones || depends_on_one_zone(&census.count) ||
                    depends_on_one_zone(&census.internal);
    if (!has_sign && (census.complete || search->scope == RISKS_OWN))
        return false;

    struct machine_layout layout = machine_layout_get(master->volumes, config->replicas);
    bool can_hold_too_many =
        layout.most_volumes >= config->replicas ||
        (index_has_fragments(master->index) && layout.most_volumes > config->erasure.parity);
    return layout.spreads && layout.most_volumes > 1 && (has_sign || can_hold_too_many);
}

/* Returns true if a key may be at risk although it is not in the repair queue. */
static bool needs_all_keys(const struct risk_search *search, const struct survey *survey)
{
    const struct master *master = search->walk.worker->master;
    /* A coded object may have no margin after the loss of a single volume. */
    unsigned replicas = index_has_fragments(master->index) ? 2 : master->config->replicas;
    if (survey->own_is_impaired || search->found_in_all || search->expects_crowding)
        return true;

    /* With this many impaired volumes, an object may be down to its last replica. */
    return search->scope == RISKS_ALL &&
           (survey->own_is_new || (survey->impaired && survey->impaired + 1 >= replicas));
}

/* --- The search, on the event loop --- */

/* Returns true if the volumes have changed so that the current search must be repeated. That is so
 * if this machine's disks have changed, or if a search for RISKS_ALL must now read a different set
 * of keys. Other changes do not restart a long walk, because the affected machine reports them. */
static bool is_outdated(const struct risk_search *search)
{
    struct survey survey = survey_volumes(search);
    return search->own_reach != survey.own_reach ||
           (search->scope == RISKS_ALL && search->reads_all != needs_all_keys(search, &survey));
}

/* Reports the result, and sets the time for the next search. A search that has found nothing is
 * inconclusive if it failed, was stopped, or is outdated. */
static void search_ended(void *arg, enum status st)
{
    struct risk_search *search = arg;
    bool is_own = search->scope == RISKS_OWN;
    if (!search->found && (st || search->walk.stopped || is_outdated(search)))
        search->found = RISK_UNKNOWN;
    if (search->reads_all && search->found != RISK_UNKNOWN)
        search->found_in_all = search->found == RISK_ONE_MACHINE;

    uint64_t *due_ms = is_own && search->reads_all ? &search->all_due_ms : &search->due_ms;
    unsigned factor = is_own || !search->found ? LONG_PAUSE_FACTOR : PAUSE_FACTOR;
    /* Use the short pause while only one zone accepts uploads, because each new object may be at
     * risk. */
    if (search->expects_crowding && !survey_volumes(search).has_two_open_zones)
        factor = PAUSE_FACTOR;
    *due_ms = loop_now_ms() + factor * search->walk.reading_ms;
    search->done(search->scope, search->found);
}

void risk_search_tick(struct risk_search *search, const char *own_address, enum risk_scope scope)
{
    if (search->walk.running) {
        if (search->found || scope != search->scope || is_outdated(search))
            key_walk_stop(&search->walk);
        return;
    }

    const struct master *master = search->walk.worker->master;
    uint64_t reach = volumes_reach_fingerprint(master->volumes);
    if (reach != search->reach || scope != search->scope)
        search->due_ms = search->all_due_ms = 0;
    search->own_address = own_address;
    search->scope = scope;
    search->reach = reach;

    struct survey survey = survey_volumes(search);
    uint64_t version = census_index_version(master->index);
    bool is_due = loop_now_ms() >= search->due_ms;
    search->expects_crowding = may_be_crowded(search, &survey);
    search->reads_all = needs_all_keys(search, &survey);
    if (scope == RISKS_OWN) {
        /* After a change, read the repair queue before all keys, because it has the keys with the
         * fewest replicas. */
        bool has_read_queue = search->due_ms != 0;
        search->reads_all &= has_read_queue && loop_now_ms() >= search->all_due_ms;

        /* There is no need to read the queue again if it was empty and the index has not
         * changed. */
        bool is_still_empty =
            has_read_queue && search->saw_no_keys && !search->found && version == search->version;
        is_due = search->reads_all || (is_due && !is_still_empty);
    }

    if (!is_due)
        return;
    search->found = RISK_NONE;
    search->spreads = machine_layout_get(master->volumes, master->config->replicas).spreads;
    search->version = version;
    search->saw_no_keys = true;
    search->own_reach = survey.own_reach;
    search->walk.prefix = search->reads_all ? "/" : INDEX_WORK "/";
    key_walk_start(&search->walk);
}

void risk_search_init(struct risk_search *search, struct worker *worker)
{
    search->walk = (struct key_walk){
        .worker = worker, .select = examine_key, .ended = search_ended, .arg = search};
    key_walk_init(&search->walk);
}
