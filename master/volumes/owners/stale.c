/* Recognizes a stale volume by the owner that its disks report. See stale.h. */
#include "master/volumes/owners/stale.h"

#include <stdio.h>
#include <string.h>

#include "common/access/accounts/account_merge.h"
#include "master/buckets/any_versioned.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/changes.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"
#include "master/volumes/disks.h"

/* Returns the owner of the volume's own directory if that is this store, and otherwise NULL. */
static const struct owner *our_owner(struct master *master, const struct volume_report *report)
{
    char store[IDENTITY_SIZE + 1];
    if (!report->owners || !report->subvolume_count)
        return NULL;
    index_store(master->index, store);
    return strcmp(report->owners->owner.store, store) == 0 ? &report->owners->owner : NULL;
}

bool stale_has_unknown_changes(struct master *master, const struct volume_report *report)
{
    const char *store = report->owners->owner.store;
    for (size_t i = 0; i < report->subvolume_count; i++) {
        const struct disk_owner *disk = &report->owners[i];
        if (strcmp(disk->owner.store, store) == 0 && !disk->other_shard &&
            strcmp(disk->owner.epoch.id, OWNER_NO_EPOCH) != 0 &&
            !index_knows_epoch(master->index, &disk->owner.epoch))
            return true;
    }
    return false;
}

/* Returns true if no object was deleted or replaced since the volume last heard from this master.
 * Its files can then undo nothing, so an operator who gave it up by mistake may add it again. The
 * events do not cover other shards or noncurrent versions. */
static bool has_missed_nothing(struct master *master, const struct owner *owner)
{
    struct epoch epoch;
    return !shards_active(master->shards) && !any_bucket_is_versioned(master) &&
           index_epoch(master->index, &epoch) && strcmp(epoch.id, owner->epoch.id) == 0 &&
           changes_last_removal(master->changes) <= owner->epoch.number;
}

/* Says how to reuse the disk. `larder server` keeps a volume in the subdirectory "volume" of the
 * directory that its commands take. */
static void add_advice(struct buf *text, const struct master *master,
                       const struct volume_report *report)
{
    const char *last = strrchr(report->dir, '/');
    bool is_supervised = master->config->credentials_role != SOURCE_SEPARATE;
    if (!is_supervised || !last || strcmp(last, "/volume") != 0) {
        buf_adds(
            text,
            "Move the volume's directory away, start with an empty one, and run 'larder "
            "add-volume --replace HOST:PORT'. Then check the old files with 'larder recover DIR'");
        return;
    }

    const char *quote = strchr(report->dir, ' ') ? "\"" : "";
    buf_addf(text,
             "To refill the disk, and to recover what only it has, run 'larder disk replace "
             "%s%.*s%s' on %s",
             quote, (int)(last - report->dir), report->dir, quote,
             *report->host ? report->host : "its machine");
}

static void explain(struct master *master, const struct volume_report *report, const char *event,
                    char why[VOLUMES_WHY])
{
    SCOPED_BUF advice = {};
    add_advice(&advice, master, report);
    (void)snprintf(why, VOLUMES_WHY,
                   "this disk has files from before the store %s, which could bring back deleted "
                   "or replaced objects.%s It is not used, and nothing on it is erased. %s; see "
                   "larder-recovery(7), 'A disk returns too late'",
                   event,
                   stale_has_unknown_changes(master, report)
                       ? " It may also have writes that the store never received."
                       : "",
                   buf_text(&advice));
}

bool stale_was_given_up(struct master *master, const struct volume_report *report,
                        char why[VOLUMES_WHY])
{
    struct volume_facts facts;
    const struct owner *owner = our_owner(master, report);
    if (!owner || !volumes_facts(master->volumes, owner->location, &facts) ||
        !(facts.removed || stale_awaits_check(&facts)))
        return false;

    bool was_drained = facts.local.drained && strcmp(facts.id, report->id) == 0;
    if (was_drained || has_missed_nothing(master, owner))
        return false;

    explain(master, report, "gave it up", why);
    return true;
}

/* Returns true if the volume has ever been replaced, so that an older disk with its name may
 * exist. */
static bool had_predecessor(const struct volume_facts *facts)
{
    return facts->replaced_ms || facts->local.disks[0].replacements;
}

bool stale_was_replaced(struct master *master, const struct volume_report *report, bool replaces,
                        char why[VOLUMES_WHY])
{
    struct volume_facts facts;
    const struct owner *owner = our_owner(master, report);
    if (!owner || !volumes_facts(master->volumes, owner->location, &facts) || facts.removed)
        return false;

    bool has_successor = facts.id[0] && strcmp(facts.id, report->id) != 0;
    /* Without a predecessor, this is the member's own disk, which has only lost its identity. */
    bool is_harmless = !stale_has_unknown_changes(master, report) &&
                       (!had_predecessor(&facts) || has_missed_nothing(master, owner));
    if (!has_successor || (replaces && is_harmless))
        return false;

    explain(master, report, "replaced it", why);
    return true;
}

bool stale_may_appear(struct master *master, const char *name, char why[VOLUMES_WHY])
{
    struct volume_facts facts;
    if (!volumes_facts(master->volumes, name, &facts))
        return false;

    bool was_given_up = stale_left_with_files(&facts);
    if (!was_given_up && (facts.removed || !had_predecessor(&facts)))
        return false;

    (void)snprintf(why, VOLUMES_WHY,
                   "%s does not respond, and may have the files of a disk that the store has %s, "
                   "which could bring back deleted or replaced objects. Start the volume server, "
                   "so that its disk can be checked, and run this command again",
                   name, was_given_up ? "given up" : "replaced");
    return true;
}

/* Returns true if the volume's history branched off before this index's sequence number. A newer
 * copy of the index would have continued from that number. In a cluster of `larder server`, a lower
 * number comes from a machine that ran alone from a snapshot. */
static bool has_branched_earlier(struct master *master, const struct volume_report *report)
{
    return master->cluster && master->config->cluster_maintain &&
           report->owners->owner.epoch.number < index_sequence(master->index);
}

/* A member is stale if it has the files of a volume that was given up, or if the store went on
 * without it and it has changes that the index lacks. A master without an epoch does not judge the
 * second case, because it may merely be catching up with the log. */
bool stale_member(struct master *master, const char *name, const struct volume_report *report,
                  char why[VOLUMES_WHY])
{
    struct volume_facts facts;
    struct epoch epoch;
    if (!our_owner(master, report) || !trust_may_judge_volumes(master) ||
        !volumes_facts(master->volumes, name, &facts))
        return false;

    /* Check a server that was added, or accepted as a replacement, before it had said what it
     * is. */
    if ((facts.fresh || facts.replaced_ms) && shards_keep_volumes(master->shards) &&
        stale_was_given_up(master, report, why))
        return true;
    if (facts.fresh)
        return false;

    bool was_left = facts.local.left_behind || has_branched_earlier(master, report);
    if (!was_left || !index_epoch(master->index, &epoch) ||
        !stale_has_unknown_changes(master, report))
        return false;

    explain(master, report, "went on without it", why);
    return true;
}

/* Returns true if the owner's location is a single disk that was given up. A member's disk counts
 * as removed from when it is given up until a check finds its successor. */
static bool is_given_up_disk(struct master *master, const struct owner *owner)
{
    char volume[VOLUME_NAME_MAX + 1];
    return owner->store[0] && volumes_is_removed(master->volumes, owner->location) &&
           disks_find(master->volumes, owner->location, volume);
}

/* A restored index keeps no disk out, because it does not know whether the disk has been replaced
 * since. */
void stale_keep_out_disks(struct master *master, const char *name, struct volume_report *report)
{
    struct volume_facts facts;
    if (!our_owner(master, report) || !trust_may_judge_volumes(master) ||
        !volumes_facts(master->volumes, name, &facts))
        return;

    for (size_t i = 0; i < report->subvolume_count; i++) {
        struct subvolume_report *disk = &report->subvolumes[i];
        size_t number = disks_number(disk->name);
        if (!number || number >= VOLUME_DISKS || !volume_readable(disk->state))
            continue;

        /* A new disk must get no owner until the index has accepted it, or it would look old. */
        if (facts.given_up[number])
            disk->state = VOLUME_READ_ONLY;
        if (!is_given_up_disk(master, &report->owners[i].owner))
            continue;

        disk->state = VOLUME_DOWN;
        report->owners[i] = (struct disk_owner){};
        (void)snprintf(
            report->why, sizeof report->why,
            "its disk %s was given up, and is not used, because its files could bring "
            "back deleted or replaced objects. First follow larder-recovery(7), 'Recover objects "
            "from an old disk', and then larder-services(7), 'Swap the disk of a subvolume'",
            disk->name);
    }
}
