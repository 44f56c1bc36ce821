/* Saves in the index what a health check has shown: a volume's ID, its zoning, its disks, and
 * whether the store has gone on without it. */
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"
#include "master/volumes/checks/check_state.h"
#include "master/volumes/disks.h"
#include "master/volumes/owners/claims.h"
#include "master/volumes/owners/stale.h"

/* Logs a change that could not be saved. ST_CONFLICT is not logged: it only means that the change
 * no longer applies, and the next check starts from the volume's current state. */
static void change_saved(void *arg, enum status st)
{
    struct check *check = arg;
    check->saving = false;
    if (st && st != ST_CONFLICT)
        log_event(LOG_WARN, "health", "volume=%s event=identity-not-noted error=\"%s\"",
                  check->change.name, status_text(st));
}

/* Approves saving the ID, which the volume table already has. If the table has a different ID by
 * now, an operator has changed the volume in the meantime. */
static enum status decide_identity(void *arg, bool, struct volume_facts *facts)
{
    const struct check *check = arg;
    if (strcmp(facts->id, check->id) != 0 || facts->removed)
        return ST_CONFLICT;
    facts->fresh = false; /* The ID is saved only after this store has claimed the volume. */
    return ST_OK;
}

/* This and the next two functions apply a change to the volume's current facts, when the registry
 * gets to it. They return ST_CONFLICT if the change no longer applies. */
static enum status decide_disks(void *arg, bool, struct volume_facts *facts)
{
    const struct check *check = arg;
    struct master *master = check_master(check);
    bool changed = disks_update(master->volumes, check->change.name, check->decides, facts);
    return changed && !facts->removed ? ST_OK : ST_CONFLICT;
}

static enum status decide_zoning(void *arg, bool, struct volume_facts *facts)
{
    const struct check *check = arg;
    bool applies = strcmp(facts->id, check->id) == 0 && !facts->removed;
    if (!applies)
        return ST_CONFLICT;

    bool changed = zoning_merge(&facts->zoning, &check->zoning);
    return changed ? ST_OK : ST_CONFLICT;
}

static enum status decide_left_behind(void *arg, bool known, struct volume_facts *facts)
{
    const struct check *check = arg;
    facts->local.left_behind = check->left_behind;
    return known && !facts->removed ? ST_OK : ST_CONFLICT;
}

static enum status decide_successor(void *arg, bool known, struct volume_facts *facts)
{
    const struct check *check = arg;
    if (!known || facts->removed || strcmp(facts->id, check->id) == 0)
        return ST_CONFLICT;

    memcpy(facts->id, check->id, sizeof facts->id);
    facts->replaced_ms = loop_wall_ms(); /* None of the old disk's replicas can be assumed. */
    return ST_OK;
}

static enum status decide_unverified(void *, bool known, struct volume_facts *facts)
{
    facts->local.unverified = facts->local.left_behind = true;
    return known && !facts->removed ? ST_OK : ST_CONFLICT;
}

static void submit_change(struct check *check, const char *name,
                          enum status (*decide)(void *arg, bool known, struct volume_facts *facts))
{
    check->saving = true;
    memcpy(check->change.name, name, strlen(name) + 1);
    check->change.decide = decide;
    check->change.done = change_saved;
    check->change.arg = check;
    check->change.loop = check->health->worker->loop;
    registry_submit(check_master(check)->registry, &check->change);
}

static bool may_save_facts(struct master *master)
{
    return master_may_write(master) && trust_may_maintain(master) && !index_health(master->index);
}

/* Remembers the marks and stamps of the volume's disks, and saves any changes to its facts
 * (disks.h). A volume that has an identity but has never been claimed is skipped. Modifies `facts`,
 * which is the caller's copy. */
static void save_disks(struct check *check, const char *name, struct volume_facts *facts)
{
    struct master *master = check_master(check);
    if (facts->removed || (facts->fresh && facts->id[0]))
        return;

    bool has_learned = disks_learn(master->volumes, name);
    disk_memory_save(&check->health->saver, master, has_learned);
    if (check->saving || !may_save_facts(master))
        return;

    check->decides = !shards_active(master->shards) || shards_keep_volumes(master->shards);
    if (disks_update(master->volumes, name, check->decides, facts))
        submit_change(check, name, decide_disks);
}

/* Saves the volume's own --zone and --weight if they differ from its facts. In a store with shards,
 * only the first shard does that, and the others copy its list. */
static void save_zoning(struct check *check, const char *name, const struct volume_facts *facts,
                        const struct volume_report *report)
{
    struct master *master = check_master(check);
    if (check->saving)
        return;

    struct zoning zoning = facts->zoning;
    bool differs = zoning_merge(&zoning, &report->zoning);
    if (!differs || facts->fresh || strcmp(facts->id, report->id) != 0 || !may_save_facts(master))
        return;
    if (shards_active(master->shards) && !shards_keep_volumes(master->shards))
        return;

    char weight[WEIGHT_TEXT];
    log_event(LOG_INFO, "health", "volume=%s event=zoning-changed zone=\"%s\" weight=%s", name,
              zoning.zone, zoning_weight_text(&zoning, weight));
    check->zoning = report->zoning;
    memcpy(check->id, report->id, sizeof check->id);
    submit_change(check, name, decide_zoning);
}

/* Saves the volume's ID in the index, so that a replaced volume is detected even after a restart.
 * Only the leader saves it. A follower saves it if it becomes the leader later. */
static void save_identity(struct check *check, const char *name, const char *id)
{
    if (!check->unsaved || check->saving || !id[0] || !master_may_write(check_master(check)))
        return;
    check->unsaved = false;
    memcpy(check->id, id, sizeof check->id);
    submit_change(check, name, decide_identity);
}

/* Returns true if the index goes on from a point that the volume may have passed in another
 * history (stale.h). A takeover does that to every volume, and the leader of a cluster to those
 * that are down throughout its term. */
static bool leaves_behind(const struct check *check, const struct volume_report *report)
{
    struct master *master = check_master(check);
    if (!master->cluster)
        return index_is_takeover(master->index);
    return !report->responded && check->owned_term != master_term(master) &&
           trust_is_accepted(master) && trust_may_maintain(master);
}

/* Sets the fact `left_behind` if leaves_behind() is true, and clears it once this master owns the
 * volume again. */
static void save_left_behind(struct check *check, const char *name,
                             const struct volume_facts *facts, const struct volume_report *report,
                             bool ours)
{
    struct master *master = check_master(check);
    bool owns = ours && claims_owns(check->claims);
    if (owns)
        check->owned_term = master_term(master);

    bool changes = facts->local.left_behind ? owns : leaves_behind(check, report);
    if (!changes || check->saving || facts->removed || facts->fresh || !master_may_write(master) ||
        index_health(master->index))
        return;

    check->left_behind = !facts->local.left_behind;
    submit_change(check, name, decide_left_behind);
}

/* Sets the fact `unverified` for a volume that the reconciliation of a takeover cannot read.
 * repair/audit/returned.h clears it. The same change sets `left_behind`, because the takeover may
 * end before the next check. */
static void save_unverified(struct check *check, const char *name, const struct volume_facts *facts,
                            const struct volume_report *report)
{
    struct master *master = check_master(check);
    bool is_skipped = index_is_takeover(master->index) && (!report->responded || report->foreign);
    if (is_skipped && !facts->local.unverified && !check->saving && !facts->removed &&
        !facts->fresh && master_may_write(master) && !index_health(master->index))
        submit_change(check, name, decide_unverified);
}

/* Returns true if the server's disk has taken the volume's place since this index was saved. The
 * store has then claimed the disk under the volume's name, and has made changes that the index
 * lacks. A disk that was replaced before the index was saved has seen no such changes. */
static bool is_successor(struct master *master, const char *name, const struct volume_facts *facts,
                         const struct volume_report *report)
{
    char store[IDENTITY_SIZE + 1], other[VOLUME_NAME_MAX + 1];
    bool has_other_identity = facts->id[0] && report->id[0] && strcmp(facts->id, report->id) != 0;
    if (!has_other_identity || !report->owners || !report->subvolume_count ||
        volumes_with_id(master->volumes, report->id, other))
        return false;

    const struct owner *owner = &report->owners->owner;
    index_store(master->index, store);
    return strcmp(owner->store, store) == 0 && strcmp(owner->location, name) == 0 &&
           stale_has_unknown_changes(master, report);
}

/* Repeats, in a restored index, the replacement of a disk that happened after the backup. */
static void save_successor(struct check *check, const char *name, const struct volume_facts *facts,
                           const struct volume_report *report)
{
    struct master *master = check_master(check);
    if (check->saving || facts->removed || !trust_needs_reconciling(master) ||
        !master_may_write(master) || index_health(master->index))
        return;
    if (shards_active(master->shards) && !shards_keep_volumes(master->shards))
        return;
    if (!is_successor(master, name, facts, report))
        return;

    log_event(LOG_INFO, "health", "volume=%s event=replaced-since-backup", name);
    memcpy(check->id, report->id, sizeof check->id);
    submit_change(check, name, decide_successor);
}

/* Saves whatever the check has changed. `ours` is true if the volume belongs to this store. One
 * change is saved at a time, and later checks save the others. */
void check_save_facts(struct check *check, const struct volume_report *report, bool ours)
{
    const char *name = check_volume_name(check);
    struct volume_facts facts;

    /* A fresh volume's ID must be saved even if the table has it, because that clears `fresh`. */
    check->unsaved |= volumes_facts(check_master(check)->volumes, name, &facts) && facts.fresh;

    if (ours) {
        save_identity(check, name, report->id);
        save_zoning(check, name, &facts, report);
    }
    save_successor(check, name, &facts, report);
    save_unverified(check, name, &facts, report);
    save_left_behind(check, name, &facts, report, ours);
    save_disks(check, name, &facts);
}
