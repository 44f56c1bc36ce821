/*
 * Acts on the result of a health check. check_apply_report() has these steps:
 *
 * 1. judge_owners() decides whether the volume belongs to this store (claims.h), and counts the
 *    volume's vote on the index (votes.h).
 * 2. The volume table (volumes_table.c) decides the volume's state.
 * 3. check_facts.c saves the volume's ID, zoning and disks in the index, if they have changed.
 * 4. check_name.c sends the volume its name, if it has another.
 */
#include <stdio.h>

#include "common/access/secret.h"
#include "common/base/log.h"
#include "common/protocol/features.h"
#include "master/buckets/any_versioned.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/volumes/checks/check_state.h"
#include "master/volumes/owners/claims.h"
#include "master/volumes/owners/stale.h"
#include "master/volumes/owners/votes.h"
#include "master/volumes/undeclared.h"
#include "master/volumes/webdav_limits.h"

static void restored_saved(void *arg, enum status st)
{
    struct health_check *health = arg;
    trust_end_marking(health->worker->master);
    if (!st)
        log_event(LOG_ERROR, "health",
                  "event=older-index error=\"the volumes have changes that are not in this index\" "
                  "advice=\"stop this master and use the newer index; if that is lost, run 'larder "
                  "verify --repair'\"");
}

/*
 * Marks an outdated index as restored, which prevents it from writing or deleting anything. Does
 * nothing if a volume has already accepted the index since startup, because a mismatch after that
 * is blamed on the volume and not on the index.
 *
 * If the index is outdated because the store has shards that it does not know, `shards` is the
 * message to log. Otherwise it is NULL.
 */
static void mark_restored(struct health_check *health, const char *shards)
{
    struct master *master = health->worker->master;
    if (!trust_begin_marking(master))
        return;
    if (shards)
        log_event(LOG_ERROR, "health", "event=unknown-shards error=\"%s\"", shards);

    index_change_begin(&health->restored, health->worker->loop, restored_saved, health);
    health->restored.uses_reserve = true;
    index_change_restored(&health->restored, true);
    index_commit(master->index, &health->restored);
}

/* Returns why the volume's disks must not be claimed now, or NULL. */
static const char *find_hold(struct check *check, const char *name, struct volume_report *report)
{
    struct master *master = check_master(check);
    struct volume_facts facts;
    (void)volumes_facts(master->volumes, name, &facts);
    const char *why = undeclared_hold(master, &facts, report);
    return why ? why : votes_hold(check->health->votes);
}

/* Judges the owners in the report, starts any claims, and records the volume's vote. Returns true
 * if the volume belongs to this store. A stale volume (stale.h) is marked as foreign, and votes as
 * if it had not responded. */
static bool judge_owners(struct check *check, const char *name, struct volume_report *report)
{
    struct health_check *health = check->health;
    struct master *master = check_master(check);

    /* The volume may have been removed during the check. */
    bool removed = volumes_is_removed(master->volumes, name);
    if (!removed && stale_member(master, name, report, report->why)) {
        report->foreign = report->stale = true;
        if (votes_record(health->votes, check->volume, VOTE_NO_RESPONSE))
            loop_timer_set(health->timer, 0);
        return false;
    }

    stale_keep_out_disks(master, name, report);
    claims_hold(check->claims, find_hold(check, name, report));
    bool ours = false;
    if (!removed)
        ours = claims_check(check->claims, name, report, !trust_is_accepted(master));

    /* Changes from a newer copy of the index mean that either the volume or this index is wrong.
     * The volume is foreign and stale if the index has been accepted, and otherwise the index is
     * marked as restored. */
    report->stale = report->foreign && claims_found_newer(check->claims);
    if (claims_found_newer(check->claims))
        mark_restored(health, report->unknown_shards ? report->why : NULL);

    if (!removed && votes_record(health->votes, check->volume, claims_vote(check->claims)))
        loop_timer_set(health->timer, 0); /* The disks may be claimed now. */
    if (ours && report->owners && !votes_hold(health->votes))
        trust_note_accepted(master);
    return ours;
}

/* Logs a warning if the master has a cluster secret and the volume does not. The volume is still
 * used. For a larder volume, the problem also appears in the status. For a WebDAV volume it does
 * not, because such a volume cannot have a secret. */
static void warn_if_open(struct check *check, const char *name, struct volume_report *report)
{
    if (!secret_is_set() || !report->responded || report->foreign)
        return;

    const char *why =
        report->kind == VOLUME_LARDER
            ? "it is open to anyone who can reach it; give it the master's --secret FILE"
            : "a WebDAV volume checks no signatures, so it is open to anyone who can reach it";
    if (!report->has_secret && !check->open)
        log_event(LOG_WARN, "health", "volume=%s event=open-volume advice=\"%s\"", name, why);
    check->open = !report->has_secret;
    if (check->open && report->kind == VOLUME_LARDER && !report->why[0])
        (void)snprintf(report->why, sizeof report->why, "%s", why);
}

/* In a store with versions or encrypted objects, makes a WebDAV volume read-only. */
static void restrict_if_webdav(const struct master *master, const char *name,
                               struct volume_report *report)
{
    if (!report->responded || report->foreign)
        return;

    const char *what;
    if (!(report->features & FEATURE_VERSIONS) && any_bucket_is_versioned(master))
        what = "object versions";
    else if (!(report->features & FEATURE_CLIENT_KEYS) && index_has_encrypted(master->index))
        what = "encrypted objects";
    else
        return;

    report->waits = true;
    webdav_explain_lack(name, what, report->why, sizeof report->why);
}

/* Marks a disk whose syncs take seconds as stalled, because it would delay every write. But if half
 * of the volumes have such disks, the store is only busy, and writes must keep all their
 * replicas. */
static void stall_if_slow(struct check *check, struct volume_report *report)
{
    struct volumes *volumes = check_master(check)->volumes;
    for (size_t i = 0; i < report->subvolume_count; i++) {
        struct subvolume_report *disk = &report->subvolumes[i];
        if (!disk->slow || disk->stalled_ms ||
            2 * (volumes_with_slow_disks(volumes, check->volume) + 1) >= volumes_members(volumes))
            continue;
        disk->stalled_ms = SLOW_SYNC_MS;
        if (disk->state == VOLUME_UP)
            disk->state = VOLUME_SLOW;
    }
}

void check_apply_report(struct check *check, struct volume_report *report)
{
    struct master *master = check_master(check);
    const char *name = check_volume_name(check);

    stall_if_slow(check, report);
    bool ours = judge_owners(check, name, report);
    restrict_if_webdav(master, name, report);
    warn_if_open(check, name, report);

    check->unsaved |= volumes_checked(master->volumes, check->volume, report);
    check_save_facts(check, report, ours);
    check_send_name(check, report);
}
