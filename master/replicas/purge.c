/*
 * This file removes a key's garbage from the volumes, and maintains its tombstone there. A "holder"
 * is a location that is known to have the tombstone, and a "maybe" is one that may have it.
 *
 * 1. If a deleted key still has files of an overwritten version, mark() writes the tombstone to
 *    some volumes. Otherwise a crash during step 2 could leave only those files, and a rebuild of
 *    the index would make the overwritten version current again.
 * 2. erase() deletes the garbage that is due. Files of the current version must first pass
 *    check_surplus(). If step 1 has found no holder, as on full disks, erase() leaves a "shield":
 *    one readable form of the last version, which outranks the overwritten ones in a rebuild. The
 *    files of an inherited intent (index.h) are set aside instead of being deleted.
 * 3. If garbage remains and the key has a tombstone without holders, mark() writes the tombstone.
 *    It may now fit into the space that step 2 has freed.
 * 4. erase() deletes the shield as soon as there is a holder, or the overwritten files are gone.
 * 5. If no garbage remains, unmark() removes the tombstone from all holders and maybes.
 *
 * Every step is idempotent, so it can be repeated after a crash.
 *
 * A location is committed as a maybe before it receives the tombstone. Otherwise a crash could
 * leave a tombstone that the index does not know of and never removes. If the key were written
 * again, its generations would start over, and a rebuild of the index could apply that old
 * tombstone to the new object.
 */
#include "master/replicas/purge.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/record.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/fanout.h"
#include "master/replicas/surplus.h"
#include "master/volumes/placement/spread.h"
#include "master/volumes/volumes.h"

enum {
    TIMEOUT_MS = 10000,
    /* The most replicas that a careful purge deletes at once. A key that is overwritten constantly
     * can have thousands. */
    CAREFUL_MAX = SURPLUS_FILES_MAX
};

struct purge {
    struct worker *worker;
    char request[32];
    const struct key *key; /* The caller's key, which the caller has locked. */
    struct record *rec;    /* The caller's record, which the purge changes. */
    bool careful;          /* See purge_start(). */
    bool has_erased;       /* Step 2 is over. */
    bool has_shield;       /* The last erase() has left a shield. */
    size_t old_maybes;     /* The number of maybes before mark() added any. */
    /* The targets of the requests in progress. They are copies, because the record changes while
     * the responses are processed. */
    struct replica_file *targets;
    size_t count;
    struct index_change change; /* The commit that records new maybes. */
    void (*done)(void *arg);
    void *arg;
};

static void purge_erased(void *arg, const struct fanout_response *responses, size_t count);
static void purge_intent_saved(void *arg, enum status st);
static void purge_marked(void *arg, const struct fanout_response *responses, size_t count);
static void purge_unmarked(void *arg, const struct fanout_response *responses, size_t count);
static void purge_finish(struct purge *purge);

static void log_failure(const struct purge *purge, enum status st)
{
    log_event(LOG_WARN, "bury", "request=%s error=\"%s\"", purge->request, status_text(st));
}

/* Ends the purge after an error. The remaining work stays in the record for a later attempt. */
static void purge_fail(struct purge *purge, enum status st)
{
    log_failure(purge, st);
    purge_finish(purge);
}

static void add_target(struct purge *purge, struct object_file file, uint64_t generation,
                       enum naming naming)
{
    purge->targets = xreallocarray(purge->targets, purge->count + 1, sizeof *purge->targets);
    struct replica_file *target = &purge->targets[purge->count++];
    (void)snprintf(target->location, sizeof target->location, "%s", file.location);
    target->label = file.label;
    target->generation = generation;
    target->naming = naming;
}

/* Returns true if the file is gone, which includes a 404. */
static bool is_gone(const struct fanout_response *response)
{
    return response->st == ST_OK &&
           (response->http == 204 || response->http == 200 || response->http == 404);
}

/* Returns true if the file cannot appear later either. A volume that was hanging may still complete
 * an abandoned write just after it recovers, so a 404 counts only if it has been up for a while. */
static bool is_gone_for_good(const struct purge *purge, const struct fanout_response *response,
                             const char *location)
{
    return is_gone(response) &&
           (response->http != 404 || volumes_settled(purge->worker->master->volumes, location));
}

/* Returns true if the key has a tombstone that should be on a volume, but is on none. A tombstone
 * that minikeyvalue has left over a current version (record.h) would destroy that version. */
static bool needs_mark(const struct purge *purge)
{
    const struct record *rec = purge->rec;
    bool covers_current = record_violations(rec, purge->key) & RECORD_ENTOMBS_CURRENT;
    return record_lacks_tombstone_file(rec) && !covers_current;
}

/* The shield consists of the garbage of this generation, from the position `first` in the list. */
struct shield {
    bool is_needed;
    uint64_t generation;
    size_t first;
};

/* Finds the files that must stay, so that a rebuild cannot return to an overwritten version. The
 * last version is the one that is listed last (record_mark_deleted()), whereas a higher generation
 * may be a failed write without files. A file on an unavailable volume may be lost, so it does not
 * count. */
static struct shield find_shield(const struct purge *purge)
{
    const struct record *rec = purge->rec;
    struct shield shield = {};
    if (!needs_mark(purge))
        return shield;

    struct label labels[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = rec->garbage.count; i-- > 0 && count < RECORD_REPLICAS_MAX;) {
        const struct garbage_entry *file = &rec->garbage.list[i];
        bool is_wanted =
            count ? file->generation == shield.generation : file->generation <= rec->tombstone;
        if (!is_wanted ||
            !volume_erasable(volumes_state(purge->worker->master->volumes, file->location)))
            continue;

        shield.generation = file->generation;
        shield.first = i;
        labels[count++] = file->label;
        if (form_is_readable(labels, count, ALL_FILES))
            break;
    }

    for (size_t i = 0; i < rec->garbage.count; i++)
        shield.is_needed |= rec->garbage.list[i].generation < shield.generation;
    return shield;
}

/* Returns true if erase() has left a shield that is no longer needed. */
static bool may_erase_shield(const struct purge *purge)
{
    return purge->has_shield && !find_shield(purge).is_needed;
}

static bool must_set_aside(const struct purge *purge, const struct replica_file *target)
{
    const struct master *master = purge->worker->master;
    const struct garbage_entry file = {.generation = target->generation, .naming = target->naming};
    return index_is_inherited_intent(master->index, purge->key, purge->rec, &file) &&
           volumes_support(master->volumes, target->location, FEATURE_SET_ASIDE);
}

/* Sends a DELETE for each target. `header` is NULL to delete replicas, or a Larder-Tombstone header
 * to write or remove tombstones. */
static void send_deletes(struct purge *purge, const char *header, fanout_done *done)
{
    struct fanout_item *items = xcalloc(purge->count + 1, sizeof *items);

    char set_aside[64];
    (void)snprintf(set_aside, sizeof set_aside, HEADER_SET_ASIDE ": %" PRIu64, loop_wall_ms());
    for (size_t i = 0; i < purge->count; i++) {
        const struct replica_file *target = &purge->targets[i];
        items[i] = (struct fanout_item){target->location, target->generation, target->naming,
                                        target->label, header};
        if (!header && must_set_aside(purge, target))
            items[i].header = set_aside;
    }
    fanout_start(purge->worker, purge->request, "DELETE", purge->key, items, purge->count,
                 TIMEOUT_MS, done, purge);
    free(items);
}

static void send_tombstones(struct purge *purge)
{
    char header[48];
    (void)snprintf(header, sizeof header, HEADER_TOMBSTONE ": %" PRIu64, purge->rec->tombstone);
    send_deletes(purge, header, purge_marked);
}

/* --- The steps --- */

/* Drops the garbage, holders and maybes on volumes that were removed from the store. */
static void forget_removed(struct purge *purge)
{
    struct volumes *volumes = purge->worker->master->volumes;
    struct record *rec = purge->rec;
    for (size_t i = rec->garbage.count; i-- > 0;) {
        const struct garbage_entry *copy = &rec->garbage.list[i];
        if (volumes_is_removed(volumes, copy->location))
            record_drop_file(rec, copy);
    }

    for (size_t i = rec->holder_count; i-- > 0;)
        if (volumes_is_removed(volumes, rec->holders[i]))
            record_drop_holder(rec, rec->holders[i]);
    for (size_t i = rec->maybe_count; i-- > 0;)
        if (volumes_is_removed(volumes, rec->maybes[i]))
            record_drop_holder(rec, rec->maybes[i]);
}

/* Adds the garbage that is due to the targets: either the surplus files (surplus.h), or all others
 * except the shield. A careful purge skips the volumes that have come up only recently. */
static void add_due(struct purge *purge, bool surplus, struct shield shield)
{
    struct volumes *volumes = purge->worker->master->volumes;
    const struct garbage_list *garbage = &purge->rec->garbage;
    uint64_t now = loop_wall_ms();
    size_t limit = purge->careful ? CAREFUL_MAX : garbage->count;
    for (size_t i = 0; i < garbage->count && purge->count < limit; i++) {
        const struct garbage_entry *copy = &garbage->list[i];
        if (surplus_applies(purge->rec, copy->generation) != surplus ||
            !garbage_is_due(copy, now) || !volume_erasable(volumes_state(volumes, copy->location)))
            continue;
        bool must_wait = purge->careful && !volumes_settled(volumes, copy->location);
        bool is_shield =
            shield.is_needed && copy->generation == shield.generation && i >= shield.first;
        if (!must_wait && !is_shield)
            add_target(purge, garbage_file(copy), copy->generation, copy->naming);
    }
}

/* Deletes the targets and the garbage of other versions. The fanout is started even without
 * targets, because the following steps must run in any case. */
static void erase(struct purge *purge)
{
    struct shield shield = find_shield(purge);
    purge->has_shield = shield.is_needed;
    add_due(purge, false, shield);
    send_deletes(purge, NULL, purge_erased);
}

static void erase_shield(struct purge *purge)
{
    purge->count = 0;
    erase(purge);
}

/* Keeps only the targets that may be removed, and continues with erase(). */
static void surplus_checked(void *arg, uint64_t removable)
{
    struct purge *purge = arg;
    size_t checked = purge->count;
    purge->count = 0;
    for (size_t i = 0; i < checked; i++)
        if (removable >> i & 1)
            purge->targets[purge->count++] = purge->targets[i];

    erase(purge);
}

/* Finds out which of the surplus files may be removed, and continues with erase(). Only a careful
 * purge does that, and any other leaves those files alone. */
static void check_surplus(struct purge *purge)
{
    purge->count = 0;
    if (purge->careful)
        add_due(purge, true, (struct shield){});

    if (purge->count)
        surplus_check(purge->worker, purge->request, purge->key, purge->rec, purge->targets,
                      purge->count, surplus_checked, purge);
    else
        erase(purge);
}

static enum spread_fit accepts_tombstone(const void *, const struct ranked *location)
{
    return location->kind == VOLUME_LARDER && volume_erasable(location->state) ? SPREAD_FIT
                                                                               : SPREAD_UNFIT;
}

/* Writes the tombstone to --replicas larder-volumes that accept deletes, in different zones if
 * possible. New maybes are committed first. No commit is needed if an earlier attempt has already
 * recorded them all. */
static enum status mark(struct purge *purge)
{
    struct record *rec = purge->rec;
    struct ranked *ranked;
    size_t count;
    purge->old_maybes = rec->maybe_count;
    enum status st = volumes_rank(purge->worker->master->volumes, purge->key, &ranked, &count);
    if (st)
        return st;

    purge->count = 0;
    struct spread spread = {.ranked = ranked, .ranked_count = count, .fit = accepts_tombstone};
    spread_choose(&spread, purge->worker->master->config->replicas);
    for (size_t i = 0; i < spread.count; i++) {
        add_target(purge, replica_at(spread.chosen[i]->location), 0, NAMING_LARDER);
        record_add_maybe(rec, spread.chosen[i]->location);
    }
    free(ranked);

    if (rec->maybe_count == purge->old_maybes) {
        send_tombstones(purge);
        return ST_OK;
    }

    index_change_begin(&purge->change, purge->worker->loop, purge_intent_saved, purge);
    purge->change.uses_reserve = true;
    index_change_record(&purge->change, purge->key, rec);
    index_commit(purge->worker->master->index, &purge->change);
    return ST_OK;
}

/* Removes the tombstone from all holders and maybes that are available. */
static void unmark(struct purge *purge)
{
    const struct record *rec = purge->rec;
    purge->count = 0;
    for (size_t i = 0; i < rec->holder_count + rec->maybe_count; i++) {
        const char *location =
            i < rec->holder_count ? rec->holders[i] : rec->maybes[i - rec->holder_count];
        if (volume_erasable(volumes_state(purge->worker->master->volumes, location)))
            add_target(purge, replica_at(location), 0, NAMING_LARDER);
    }
    send_deletes(purge, HEADER_TOMBSTONE ": drop", purge_unmarked);
}

static void log_set_aside(const struct purge *purge, const struct replica_file *file)
{
    SCOPED_BUF key = {};
    key_encode(&key, purge->key->bytes, purge->key->len);
    log_event(LOG_WARN, "bury", "event=set-aside place=%s generation=%" PRIu64 " key=%s",
              file->location, file->generation, buf_text(&key));
}

/* Drops the deleted files from the garbage list, and chooses the next step. */
static void purge_erased(void *arg, const struct fanout_response *responses, size_t count)
{
    struct purge *purge = arg;
    struct record *rec = purge->rec;
    purge->has_erased = true;
    for (size_t i = 0; i < count; i++) {
        struct replica_file *target = &purge->targets[i];
        const struct garbage_entry file = {target->generation, target->naming, target->label,
                                           target->location, 0};
        if (!responses[i].st && responses[i].http == 204 && must_set_aside(purge, target))
            log_set_aside(purge, target);
        if (is_gone_for_good(purge, &responses[i], target->location))
            record_drop_file(rec, &file);
    }

    enum status st = ST_OK;
    if (may_erase_shield(purge))
        erase_shield(purge);
    else if (needs_mark(purge))
        st = mark(purge);
    else if (rec->garbage.count == 0 && rec->holder_count + rec->maybe_count)
        unmark(purge);
    else
        purge_finish(purge);
    if (st)
        purge_fail(purge, st);
}

/* Continues after mark(). All garbage but the shield is removed even if no volume has stored the
 * tombstone, because deletes must still free space if the disks or the index are full. */
static void continue_after_mark(struct purge *purge)
{
    if (!purge->has_erased)
        check_surplus(purge);
    else if (may_erase_shield(purge))
        erase_shield(purge);
    else
        purge_finish(purge);
}

/* Sends the tombstones, now that the index lists their locations. If the commit has failed, the new
 * maybes are dropped, so that the next mark() does not take them for committed. */
static void purge_intent_saved(void *arg, enum status st)
{
    struct purge *purge = arg;
    if (!st) {
        send_tombstones(purge);
        return;
    }

    log_failure(purge, st);
    struct record *rec = purge->rec;
    while (rec->maybe_count > purge->old_maybes)
        record_drop_holder(rec, rec->maybes[rec->maybe_count - 1]);
    continue_after_mark(purge);
}

/* Makes each location that accepted the tombstone a holder. The others remain maybes. */
static void purge_marked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct purge *purge = arg;
    for (size_t i = 0; i < count; i++) {
        bool accepted = is_gone(&responses[i]) && responses[i].http != 404;
        if (accepted)
            record_add_holder(purge->rec, purge->targets[i].location);
    }
    continue_after_mark(purge);
}

/* Forgets the locations that no longer have the tombstone. The others are retried by a later
 * purge. */
static void purge_unmarked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct purge *purge = arg;
    for (size_t i = 0; i < count; i++)
        if (is_gone_for_good(purge, &responses[i], purge->targets[i].location))
            record_drop_holder(purge->rec, purge->targets[i].location);
    purge_finish(purge);
}

static void purge_free(struct purge *purge)
{
    index_change_free(&purge->change);
    free(purge->targets);
    free(purge);
}

static void purge_finish(struct purge *purge)
{
    /* The tombstone is no longer needed once no garbage, holders or maybes remain. */
    struct record *rec = purge->rec;
    if (rec->garbage.count + rec->holder_count + rec->maybe_count == 0)
        rec->has_tombstone = false;
    purge->done(purge->arg);
    purge_free(purge);
}

/* Returns true if the garbage of a deleted key includes an earlier version than the last. */
static bool has_overwritten_files(const struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation < rec->tombstone)
            return true;
    return false;
}

enum status purge_start(struct worker *worker, const char *request, const struct key *key,
                        struct record *rec, bool careful, void (*done)(void *arg), void *arg)
{
    struct purge *purge = xcalloc(1, sizeof *purge);
    purge->worker = worker;
    (void)snprintf(purge->request, sizeof purge->request, "%s", request);
    purge->key = key;
    purge->rec = rec;
    purge->careful = careful;
    purge->done = done;
    purge->arg = arg;

    forget_removed(purge);
    bool marks_first = needs_mark(purge) && has_overwritten_files(rec);
    if (!marks_first) {
        check_surplus(purge);
        return ST_OK;
    }

    enum status st = mark(purge);
    if (st)
        purge_free(purge);
    return st;
}
