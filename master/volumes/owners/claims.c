/*
 * This file claims the disks of one volume for this master (larder-protocol(7), 'Owners').
 *
 * Each health check reports the owner of every disk. claims_check() applies the rules in
 * ownership.c to those owners, and sends a POST for each disk that may be claimed. When all the
 * responses have arrived, the `settled` callback starts another health check, which confirms that
 * the disks are ours.
 *
 * The volume server makes concurrent claims safe. It accepts a claim only if the claim names the
 * disk's current owner.
 */
#include "master/volumes/owners/claims.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/index/trust.h"
#include "master/volumes/owners/ownership.h"
#include "master/volumes/owners/sharing.h"
#include "master/volumes/owners/stale.h"
#include "master/volumes/owners/webdav_owner.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    PARALLEL_CLAIMS = 64, /* The maximum number of concurrent claims on one volume. */
    /* The minimum time between two requests that send the shard list to one volume. Shards may
     * briefly disagree about the addresses in the list. Without this limit, they would keep
     * overwriting each other's lists. */
    LIST_INTERVAL_MS = 1000,
    /* The timeout of a claim. The volume server first finishes its changes in progress, and then
     * writes to the disk. */
    CLAIM_MS = 8000
};

/* The state of one disk, as of the last health check. */
struct disk {
    struct claims *claims;
    char name[16];
    struct epoch saw; /* The epoch of the owner that the claim replaces. */
    bool claimable;   /* The disk is to be claimed. */
    bool if_empty;    /* The claim requires a disk without objects. */
    /* The HTTP status of the last claim if it failed, -1 if there was no response, and otherwise
     * 0. */
    int refused;
    struct http_call *call;
};

struct claims {
    struct worker *worker;
    struct webdav_owner *webdav;
    void (*settled)(void *arg);
    void *arg;
    char name[VOLUME_NAME_MAX + 1]; /* The volume's name. */
    char address[VOLUME_NAME_MAX + 1];
    /* The owner to give the disks. Its `location` is set for each disk in turn. */
    struct owner owner;
    /* The disks, in the order of the volume's report. The array is not resized while claims are in
     * progress. */
    struct disk *disks;
    size_t count, next; /* `next` is the index of the next disk to claim. */
    size_t in_progress;
    struct http_call *release_call; /* The request that releases the disks, or NULL. */
    struct http_call *list_call;    /* The request that sends the shard list, or NULL. */
    struct buf list;                /* The body of `list_call`. */
    uint64_t list_sent_ms;          /* When the list was last sent (loop_now_ms()). */
    bool list_failed;               /* The last attempt to send the list failed, and was logged. */
    bool ours;                      /* This master owns a disk, and has to release it. */
    /* Set when this master owns the volume's own directory and has no disk left to claim. A new
     * disk does not clear it; only losing that directory does. */
    bool all_claimed;
    bool changed;     /* A claim has succeeded since the last health check. */
    const char *hold; /* See claims_hold(). */
    enum vote vote;   /* See claims_vote(). */
    bool owns;        /* See claims_owns(). */
    bool outdated;    /* See claims_found_newer(). */
};

struct claims *claims_new(struct worker *worker, struct webdav_owner *webdav,
                          void (*settled)(void *arg), void *arg)
{
    struct claims *claims = xcalloc(1, sizeof *claims);
    claims->worker = worker;
    claims->webdav = webdav;
    claims->settled = settled;
    claims->arg = arg;
    return claims;
}

void claims_free(struct claims *claims)
{
    for (size_t i = 0; i < claims->count; i++)
        if (claims->disks[i].call)
            http_call_cancel(claims->disks[i].call);
    if (claims->release_call)
        http_call_cancel(claims->release_call);
    if (claims->list_call)
        http_call_cancel(claims->list_call);

    buf_free(&claims->list);
    free(claims->disks);
    free(claims);
}

/* --- Requests --- */

/* Starts a POST that sets the owner of a disk. `owner` is an owner line, "gone" or "none". `saw` is
 * the epoch to be replaced, and may be NULL. If `if_empty` is set, the disk must have no
 * objects. */
static struct http_call *post(struct claims *claims, const char *disk, const char *owner,
                              const struct epoch *saw, bool if_empty,
                              void (*done)(void *arg, struct http_call *call, enum status st),
                              void *arg)
{
    const struct epoch *epoch = &claims->owner.epoch;
    SCOPED_BUF line = {};
    char path[64], current[80], seen[80];
    (void)snprintf(path, sizeof path, ROUTE_OWNER "?disk=%s", disk);
    (void)snprintf(current, sizeof current, HEADER_TURN ": %s %" PRIu64, epoch->id, epoch->number);
    buf_addf(&line, HEADER_OWNER ": %s", owner);

    const char *headers[5] = {buf_text(&line), current};
    size_t count = 2;
    if (saw && saw->id[0]) {
        (void)snprintf(seen, sizeof seen, HEADER_SAW ": %s %" PRIu64, saw->id, saw->number);
        headers[count++] = seen;
    }
    if (if_empty)
        headers[count] = HEADER_EMPTY ": 1";

    const struct http_call_spec spec = {
        .method = "POST",
        .headers = headers,
        .done = done,
        .arg = arg,
        .timeout_ms = CLAIM_MS + volumes_spin_up_ms(claims->worker->master->volumes, NULL)};
    return volume_request_at(claims->worker, claims->address, path, SEND_AS_SHARD, &spec);
}

static void claim_done(void *arg, struct http_call *call, enum status st);

/* Sets the replica location in `claims->owner` to that of `disk`. Returns false if the name is too
 * long. */
static bool set_location(struct claims *claims, const char *disk)
{
    struct owner *owner = &claims->owner;
    int len = snprintf(owner->location, sizeof owner->location, "%s%s%s", claims->name,
                       disk[0] ? "/" : "", disk);
    return len > 0 && (size_t)len < sizeof owner->location;
}

/* Starts claims for the remaining claimable disks, up to PARALLEL_CLAIMS at a time. */
static void claim_next(struct claims *claims)
{
    while (claims->next < claims->count && claims->in_progress < PARALLEL_CLAIMS) {
        struct disk *disk = &claims->disks[claims->next++];
        SCOPED_BUF line = {};
        if (!disk->claimable || !set_location(claims, disk->name))
            continue;

        owner_write(&claims->owner, &line);
        disk->call =
            post(claims, disk->name, buf_text(&line), &disk->saw, disk->if_empty, claim_done, disk);
        claims->in_progress++;
    }
}

/* Handles the response to a claim. A failed claim is retried after the next health check. Repeated
 * failures with the same status are logged only once. */
static void claim_done(void *arg, struct http_call *call, enum status st)
{
    struct disk *disk = arg;
    struct claims *claims = disk->claims;
    int status = st ? -1 : http_call_status(call);
    bool claimed = status == 200;
    disk->call = NULL;

    if (claimed) {
        claims->changed = true;
        claims->ours = true;
    } else if (status != disk->refused) {
        size_t len;
        const char *text = st ? status_text(st) : http_call_body(call, &len);
        log_event(LOG_WARN, "claims", "volume=%s disk=%s event=not-claimed error=\"%.*s\"",
                  claims->name, disk->name, (int)strcspn(text, "\r\n"), text);
    }
    disk->refused = claimed ? 0 : status;

    claims->in_progress--;
    claim_next(claims);
    if (claims->in_progress == 0 && claims->changed)
        claims->settled(claims->arg);
}

static void list_sent(void *arg, struct http_call *call, enum status st)
{
    struct claims *claims = arg;
    size_t len;
    bool accepted = !st && http_call_status(call) == 200;
    const char *text = st ? status_text(st) : http_call_body(call, &len);

    if (!accepted && !claims->list_failed)
        log_event(LOG_WARN, "claims", "volume=%s event=shards-not-told error=\"%.*s\"",
                  claims->name, (int)strcspn(text, "\r\n"), text);

    claims->list_failed = !accepted;
    claims->list_call = NULL;
    if (accepted)
        claims->settled(claims->arg);
}

/* Sends the shard list to the volume. If that fails, a later health check finds that the list is
 * still needed. */
static void send_list(struct claims *claims, const char *list)
{
    if (claims->list_call || loop_now_ms() - claims->list_sent_ms < LIST_INTERVAL_MS)
        return;

    claims->list_sent_ms = loop_now_ms();
    buf_clear(&claims->list);
    buf_adds(&claims->list, list);

    const struct http_call_spec spec = {.method = "POST",
                                        .has_body = true,
                                        .body = buf_text(&claims->list),
                                        .body_length = (int64_t)claims->list.len,
                                        .done = list_sent,
                                        .arg = claims,
                                        .timeout_ms = CLAIM_MS};
    claims->list_call =
        volume_request_at(claims->worker, claims->address, ROUTE_SHARDS, SEND_AS_OWNER, &spec);
}

/* --- Checking the owners of all disks --- */

/* Returns the entry at position `i`, or NULL if there is none or it belongs to a different disk. */
static struct disk *disk_at(struct claims *claims, size_t i, const char *name)
{
    return i < claims->count && strcmp(claims->disks[i].name, name) == 0 ? &claims->disks[i] : NULL;
}

/* Creates a new entry for each disk in the report, keeping only the status of its last claim. No
 * claim may be in progress. */
static void reset_disks(struct claims *claims, const struct volume_report *report)
{
    claims->disks =
        xreallocarray(claims->disks, report->subvolume_count + 1, sizeof *claims->disks);

    for (size_t i = 0; i < report->subvolume_count; i++) {
        struct disk *disk = &claims->disks[i];
        const char *name = report->subvolumes[i].name;
        int refused = disk_at(claims, i, name) ? disk->refused : 0;
        *disk = (struct disk){.claims = claims, .refused = refused};
        memcpy(disk->name, name, sizeof disk->name);
    }
    claims->count = report->subvolume_count;
}

static bool has_no_keys(struct index *index)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, "/", 1, NULL);
    bool has_key = index_cursor_next(&cursor);
    return !index_cursor_end(&cursor) && !has_key;
}

/* Fills in the members of `disk_case` that describe the disk's current owner. */
static void describe_owner(struct ownership_case *disk_case, struct master *master,
                           const struct disk_owner *found)
{
    const struct owner *owner = &found->owner;
    bool owned = owner->store[0];
    disk_case->owner = owner;
    disk_case->active = found->active;
    disk_case->other_shard = found->other_shard;
    /* A disk from a volume that was removed from the store may be mounted anywhere. */
    disk_case->moved = owned && volumes_is_removed(master->volumes, owner->location);
    disk_case->knows_epoch =
        owned && strcmp(owner->epoch.id, disk_case->epoch.id) != 0 &&
        index_epoch_last(master->index, owner->epoch.id, &disk_case->last) == ST_OK;
    disk_case->blank =
        owned && strcmp(owner->store, disk_case->store) != 0 && has_no_keys(master->index);
}

/* Returns the state of a disk that this master does not own. It is foreign if it belongs to another
 * store or has unknown objects, and read-only otherwise. A disk that a newer index has written to
 * is foreign too, except at startup, when the index is blamed instead. */
static enum volume_state state_for(enum ownership owned, bool has_objects, bool starting)
{
    bool refused = owned == OWNERSHIP_OTHER || (owned == OWNERSHIP_OLDER && !starting) ||
                   (owned == OWNERSHIP_EMPTY && has_objects);
    return refused ? VOLUME_FOREIGN : VOLUME_READ_ONLY;
}

/* Returns true if the volume rejected the last claim. A 503 does not count, because it may only
 * mean that the disk was slow. */
static bool is_refused(const struct disk *disk)
{
    return disk && disk->refused > 0 && disk->refused != 503;
}

/* Calls sharing_judge(), and sends the volume the shard list if it needs one. */
static enum ownership check_shards(struct claims *claims, struct volume_report *report,
                                   enum ownership root)
{
    SCOPED_BUF list = {};
    enum ownership best = sharing_judge(claims->worker->master, claims->name, report, root, &list);
    if (!list.len)
        return best;

    if (report->kind == VOLUME_WEBDAV)
        webdav_owner_set_list(claims->webdav, buf_text(&list));
    else
        send_list(claims, buf_text(&list));
    return best;
}

/* Does everything that claims_check() does, except for computing the result of claims_vote(). The
 * first disk in the report is the volume's own directory, called the root here. Whether another
 * disk without an owner may be claimed depends on who owns the root. */
static bool check_disks(struct claims *claims, const char *name, struct volume_report *report,
                        bool starting)
{
    struct master *master = claims->worker->master;
    struct volume_facts facts;
    char why[OWNERSHIP_WHY];
    struct owner *self = &claims->owner;

    if (!sharing_applies(master, report))
        return false;

    /* There is nothing to claim on a volume that reports no owners, or on a follower. */
    if (!report->owners || (master->cluster && !master_term(master)))
        return report->responded && !report->waits;

    (void)volumes_facts(master->volumes, name, &facts);
    /* A different volume has taken over the address, so its disks must not be claimed. */
    if (facts.id[0] && strcmp(facts.id, report->id) != 0)
        return false;

    bool webdav = report->kind == VOLUME_WEBDAV;
    bool idle = claims->in_progress == 0;
    (void)snprintf(claims->address, sizeof claims->address, "%s", report->address);
    (void)snprintf(claims->name, sizeof claims->name, "%s", name);
    index_store(master->index, self->store);
    config_address(master->config, http_server_port(master->workers[0].server), self->master,
                   sizeof self->master);

    claims->changed = false;
    if (idle)
        reset_disks(claims, report);

    struct ownership_case disk_case = {.store = self->store,
                                       .master = self->master,
                                       .location = self->location,
                                       .volume = name,
                                       /* A volume is fresh if this store has never claimed it. If a
                                        * fresh volume has no owner, it may be claimed only if it is
                                        * empty. This rule does not apply to WebDAV volumes. Earlier
                                        * releases recorded no owner on them, so one without an
                                        * owner may hold this store's objects. */
                                       .fresh = facts.fresh && !webdav,
                                       .restored = !trust_may_judge_volumes(master)};
    disk_case.has_epoch = index_epoch(master->index, &disk_case.epoch);
    self->epoch = disk_case.epoch;

    /* The comparisons below rely on the order of enum ownership, which goes from best to worst.
     * `best` is the best verdict that the state of the shards allows. */
    enum ownership root = OWNERSHIP_OTHER, best = OWNERSHIP_OURS;
    for (size_t i = 0; i < report->subvolume_count; i++) {
        struct subvolume_report *disk = &report->subvolumes[i];
        const struct disk_owner *found = &report->owners[i];
        struct disk *claim = disk_at(claims, i, disk->name);
        bool is_root = disk->name[0] == '\0';
        if (!set_location(claims, disk->name))
            continue;

        describe_owner(&disk_case, master, found);
        enum ownership owned = ownership_judge(&disk_case, why);

        /* A hold (claims_hold()) turns every possible claim into a wait. */
        if (claims->hold && (owned == OWNERSHIP_FREE || owned == OWNERSHIP_EMPTY)) {
            owned = OWNERSHIP_WAIT;
            (void)snprintf(why, sizeof why, "%s", claims->hold);
        }

        /* The state of the shards can worsen the verdict on every disk. */
        bool same_store = strcmp(found->owner.store, self->store) == 0;
        bool other_shard = same_store && found->other_shard;
        if (i == 0)
            best = check_shards(claims, report, owned);
        if (owned < best) {
            owned = best;
            (void)snprintf(why, sizeof why, "%s", report->why);
        }

        /* A root that this store owns shows that the volume has been claimed, so its other disks
         * need not be empty. */
        if (is_root && found->owner.store[0] && owned <= OWNERSHIP_FREE)
            disk_case.fresh = false;
        if (is_root)
            root = owned;
        else if (owned == OWNERSHIP_EMPTY && root != OWNERSHIP_OURS)
            /* Claim the root first, because its owner determines which store the objects belong
             * to. */
            owned = OWNERSHIP_WAIT;
        if (other_shard && owned == OWNERSHIP_FREE && root > OWNERSHIP_FREE)
            /* So far, only another shard has claimed this disk. Wait until this master owns the
             * root or may claim it, because the root's owner shows which copy of this shard's index
             * is the current one. */
            owned = OWNERSHIP_WAIT;

        /* On a WebDAV volume, writing the owner file both makes a claim and renews one. */
        if (webdav && owned <= OWNERSHIP_FREE)
            webdav_owner_write(claims->webdav, self, owned == OWNERSHIP_FREE);
        if (owned == OWNERSHIP_OURS) {
            claims->ours = !webdav;
            continue;
        }

        /* The master learns that a disk has objects only when a claim fails with 409. A WebDAV
         * server cannot check whether it is empty, so the master assumes that it has objects. A
         * volume that was foreign at the last check stays so until a claim succeeds. */
        bool was_foreign = is_root && claims->vote == VOTE_OTHER_STORE;
        bool has_objects =
            owned == OWNERSHIP_EMPTY && (webdav || was_foreign || (claim && claim->refused == 409));

        if (owned == OWNERSHIP_EMPTY && !has_objects)
            why[0] = '\0';
        if (why[0] && !report->why[0]) {
            (void)snprintf(report->why, sizeof report->why, "%s", why);
            if (webdav && owned == OWNERSHIP_EMPTY)
                (void)strncat(report->why, "; if that store is gone, remove .larder/owner there",
                              sizeof report->why - strlen(report->why) - 1);
        }

        claims->outdated = claims->outdated || owned == OWNERSHIP_OLDER;
        /* `larder verify --repair` does not start while a disk has an active owner other than this
         * master. The repair must not start either if the volume reports shards that this index
         * does not know. To block it in that case, report the owner as active. */
        if (same_store && (!other_shard || report->unknown_shards)) {
            disk->owner = found->owner.epoch;
            disk->owner_active = found->active || report->unknown_shards;
        }

        if (disk_case.restored && owned == OWNERSHIP_WAIT)
            /* The disk need not be marked read-only, because a restored index writes nothing until
             * it has been repaired. */
            continue;
        enum volume_state state = state_for(owned, has_objects && why[0], starting);
        if (is_root) {
            report->waits = state != VOLUME_FOREIGN;
            report->foreign = state == VOLUME_FOREIGN;
        }

        /* Prepare the claim on a disk of a larder-volume. A disk that only another shard owns has
         * no epoch of this shard to replace. */
        bool usable = volume_erasable(disk->state);
        if (idle && claim && usable && !webdav) {
            claim->claimable = owned == OWNERSHIP_FREE || owned == OWNERSHIP_EMPTY;
            claim->if_empty = owned == OWNERSHIP_EMPTY;
            claim->saw = other_shard ? (struct epoch){.number = 0} : found->owner.epoch;
        }

        /* An upload from any shard can create a new disk directory on a volume that this master
         * owns. Such a disk stays writable while it is being claimed. */
        bool just_created =
            other_shard ? !disk_case.moved
                        : claims->all_claimed && !found->owner.store[0] && !is_refused(claim);
        if (just_created && owned == OWNERSHIP_FREE && root == OWNERSHIP_OURS)
            continue;

        /* Count the claims for which writes should wait. They do not wait for a disk that has a
         * problem or is stalled. */
        report->claims += usable && !why[0] && !disk->stalled_ms;
        if (disk->state < state)
            disk->state = state;
    }

    claims->owns = root == OWNERSHIP_OURS;
    claims->all_claimed = root == OWNERSHIP_OURS && (claims->all_claimed || !report->claims);

    /* At startup, if a newer copy of this index has written to one disk, claim none of the volume's
     * disks. A claim would lock out the master that has the newer index. */
    if (idle && !(starting && claims->outdated)) {
        claims->next = 0;
        claim_next(claims);
    }
    return !report->waits && !report->foreign;
}

/* Returns what the report indicates about this index. A master without an epoch cannot distinguish
 * an outdated index from one that is still catching up with the log, so its result may be
 * VOTE_UNJUDGED. */
static enum vote find_vote(struct master *master, const char *name,
                           const struct volume_report *report, bool outdated)
{
    struct volume_facts facts;
    char store[IDENTITY_SIZE + 1];
    (void)volumes_facts(master->volumes, name, &facts);
    if (!report->responded || (facts.id[0] && strcmp(facts.id, report->id) != 0))
        return VOTE_NO_RESPONSE;
    if (!report->owners || !report->subvolume_count)
        return report->foreign ? VOTE_NO_RESPONSE : VOTE_ACCEPTS;

    bool follows = master->cluster && !master_term(master);
    const char *owner = report->owners->owner.store;
    index_store(master->index, store);
    if (strcmp(owner, store) != 0)
        return report->foreign || (follows && owner[0]) ? VOTE_OTHER_STORE : VOTE_UNCLAIMED;
    if (sharing_is_gone(master, report))
        return VOTE_SHARD_GONE;
    if (outdated)
        return VOTE_NEWER_INDEX;

    struct epoch epoch;
    bool judged = index_epoch(master->index, &epoch) || !stale_has_unknown_changes(master, report);
    return judged ? VOTE_ACCEPTS : VOTE_UNJUDGED;
}

bool claims_check(struct claims *claims, const char *name, struct volume_report *report,
                  bool starting)
{
    claims->owns = claims->outdated = false;
    bool ours = check_disks(claims, name, report, starting);
    claims->vote = find_vote(claims->worker->master, name, report, claims->outdated);
    return ours;
}

void claims_hold(struct claims *claims, const char *why)
{
    claims->hold = why;
}

enum vote claims_vote(const struct claims *claims)
{
    return claims->vote;
}

bool claims_owns(const struct claims *claims)
{
    return claims->owns;
}

bool claims_found_newer(const struct claims *claims)
{
    return claims->outdated;
}

/* --- Releasing the disks --- */

bool claims_idle(const struct claims *claims)
{
    return claims->in_progress == 0 && !claims->release_call &&
           webdav_owner_is_idle(claims->webdav);
}

static void released(void *arg, struct http_call *call, enum status st)
{
    struct claims *claims = arg;
    int status = st ? 0 : http_call_status(call);
    claims->release_call = NULL;
    if (status != 200)
        log_event(LOG_WARN, "claims",
                  "volume=%s event=not-let-go status=%d error=\"%s\" advice=\"the next master will "
                  "wait one second before it claims the volume\"",
                  claims->name, status,
                  st == ST_UNAVAILABLE ? "no response" : status_text(st ? st : ST_PEER));
}

/* Releases the disks with a single request, which the volume server applies to all disks that this
 * master owns. `leaves` is set if the volume was removed from the store. */
static void release(struct claims *claims, const char *owner, bool leaves)
{
    webdav_owner_end(claims->webdav, leaves);
    if (claims->ours && !claims->release_call &&
        index_epoch(claims->worker->master->index, &claims->owner.epoch))
        claims->release_call = post(claims, "", owner, NULL, leaves, released, claims);
    claims->ours = false;
}

void claims_release(struct claims *claims)
{
    release(claims, "gone", false);
}

void claims_end(struct claims *claims)
{
    /* Do not release the disks while a claim is in progress. The claim could reach the volume after
     * the release, and would then remain in effect. */
    if (claims->in_progress == 0)
        release(claims, "none", true);
}
