/*
 * Sends health checks to the volumes, on the first event loop. This file decides only when to check
 * a volume. The volume table (volumes_table.c) decides the volume's state.
 *
 * Each check has these steps:
 *
 * 1. health_tick() calls send_check() for each volume that is due.
 * 2. check_finished() passes the response to claims_check(), which handles disk ownership, and then
 *    to volumes_checked(), which updates the table.
 * 3. If necessary, the volume's ID, zoning and disks are saved in the index, and the volume is sent
 *    its name.
 *
 * At most one check per volume is in progress, so a hung volume ties up only one connection. A
 * volume's address may change during a check. Each check therefore records the address that it
 * used, and the table ignores a response from an old address.
 */
#include "master/volumes/health_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "master/buckets/any_versioned.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"
#include "master/volumes/claims.h"
#include "master/volumes/disk_memory.h"
#include "master/volumes/disks.h"
#include "master/volumes/members.h"
#include "master/volumes/plain_owner.h"
#include "master/volumes/registry.h"
#include "master/volumes/sharing.h"
#include "master/volumes/volumes.h"
#include "master/volumes/votes.h"

/* The period is short, so that an unresponsive volume is noticed at most half a second plus
 * --voltimeout after it stops responding. A few small requests per second are no burden on a
 * volume. */
enum {
    PERIOD_MS = 250,
    UP_PERIODS = 2, /* A volume that is up is checked on every second tick. */
    /* The timeout for sending a name, which the volume writes to disk. */
    NAME_TIMEOUT_MS = 10 * 1000,
    NAME_RETRY_MS = 30 * 1000 /* The minimum interval between attempts to send a name. */
};

/* The state of the health checks of one volume. */
struct check {
    struct health_check *health;
    size_t volume;
    char address[VOLUME_NAME_MAX + 1]; /* The address to which the last check was sent. */
    struct http_call *call;            /* The check in progress, or NULL. */
    struct registry_change change;     /* Saves the volume's ID or disks in the index. */
    char id[IDENTITY_SIZE + 1];
    struct zoning zoning;        /* The zone and weight that `change` saves. */
    bool saving;                 /* `change` is in progress. */
    bool decides;                /* See disks_update(). */
    struct http_call *name_call; /* The request from send_name() in progress, or NULL. */
    uint64_t name_sent_ms;       /* When the name was last sent, from loop_now_ms(), or 0. */
    bool open;                 /* A warning that the volume accepts unsigned requests was logged. */
    bool unsaved;              /* The volume's ID is not in the index yet. */
    struct plain_owner *plain; /* Sends the checks, and tracks the owner of a WebDAV volume. */
    struct claims *claims;     /* The claims on the volume's disks. */
};

struct health_check {
    struct worker *worker;
    struct loop_timer *timer;
    struct check **checks; /* One for each entry of the volume table. */
    size_t count;
    unsigned periods;
    struct votes *votes;
    struct member_list *members;
    struct disk_saver saver;
    struct index_change restored;     /* Marks the index as restored if it is outdated. */
    bool stopping;                    /* The disks are being released, and checks have stopped. */
    struct index_change epoch;        /* Begins this master's epoch in a cluster. */
    char epoch_id[IDENTITY_SIZE + 1]; /* The ID of the epoch that is being committed. */
    uint64_t epoch_term; /* The term of that epoch, or 0 if no commit is in progress. */
};

static void send_check(struct check *check);

/* --- saving IDs and disks in the index --- */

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
static enum status decide_identity(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct check *check = arg;
    if (strcmp(facts->id, check->id) != 0 || facts->removed)
        return ST_CONFLICT;
    facts->fresh = false; /* The ID is saved only after this store has claimed the volume. */
    return ST_OK;
}

static enum status decide_disks(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct check *check = arg;
    struct master *master = check->health->worker->master;
    bool changed = disks_update(master->volumes, check->change.name, check->decides, facts);
    return changed && !facts->removed ? ST_OK : ST_CONFLICT;
}

static enum status decide_zoning(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct check *check = arg;
    bool applies = strcmp(facts->id, check->id) == 0 && !facts->removed;
    return applies && zoning_merge(&facts->zoning, &check->zoning) ? ST_OK : ST_CONFLICT;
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
    registry_submit(check->health->worker->master->registry, &check->change);
}

/* Saves any changes to the volume's disks. Modifies `facts`, which is the caller's copy. */
static void save_disks(struct check *check, const char *name, struct volume_facts *facts)
{
    struct master *master = check->health->worker->master;
    if (facts->removed || (facts->fresh && facts->id[0]))
        return;
    disk_memory_save(&check->health->saver, master, disks_learn(master->volumes, name));
    if (check->saving || !master_may_write(master) || !trust_may_maintain(master) ||
        index_health(master->index))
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
    struct master *master = check->health->worker->master;
    struct zoning zoning = facts->zoning;
    if (check->saving || !zoning_merge(&zoning, &report->zoning) || facts->fresh ||
        strcmp(facts->id, report->id) != 0 || !master_may_write(master) ||
        !trust_may_maintain(master) || index_health(master->index) ||
        (shards_active(master->shards) && !shards_keep_volumes(master->shards)))
        return;
    char weight[WEIGHT_TEXT];
    log_event(LOG_INFO, "health", "volume=%s event=zoning-changed zone=\"%s\" weight=%s", name,
              zoning.zone, zoning_weight_text(&zoning, weight));
    check->zoning = report->zoning;
    memcpy(check->id, report->id, sizeof check->id);
    submit_change(check, name, decide_zoning);
}

/* --- names --- */

/* If the request failed, later checks still see the wrong name, and it is sent again after
 * NAME_RETRY_MS. */
static void name_sent(void *arg, struct http_call *call, enum status st)
{
    struct check *check = arg;
    check->name_call = NULL;
    int status = st ? 0 : http_call_status(call);
    if (status != 200 && status != 404) /* Releases that do not store names return 404. */
        log_event(LOG_WARN, "health", "volume=%s event=name-not-taken status=%d error=\"%s\"",
                  volumes_name(check->health->worker->master->volumes, check->volume), status,
                  status_text(st ? st : ST_PEER));
}

/* Sends the volume its name. The volume stores the name with its objects, so that a rebuilt index
 * can use it even if the volume's address has changed. Attempts are rate-limited, because the
 * volume may keep reporting a wrong name: its disk may be full, or another master may keep sending
 * a different name. */
static void send_name(struct check *check, const char *name)
{
    uint64_t now = loop_now_ms();
    if (check->name_call || (check->name_sent_ms && now - check->name_sent_ms < NAME_RETRY_MS))
        return;
    static const char *const headers[] = {"Larder-Internal: 1", NULL};
    struct worker *worker = check->health->worker;
    struct buf url = BUF_INIT;
    buf_addf(&url, "%s%s/admin/name?name=", url_scheme(), check->address);
    key_encode(&url, name, strlen(name));
    const struct http_call_spec spec = {.method = "POST",
                                        .url = buf_text(&url),
                                        .headers = headers,
                                        .done = name_sent,
                                        .arg = check,
                                        .timeout_ms = NAME_TIMEOUT_MS};
    check->name_sent_ms = now;
    check->name_call = buf_ok(&url) ? http_call_start(worker->client, &spec) : NULL;
    buf_free(&url);
}

/* --- detecting an outdated index --- */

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
    index_change_restored(&health->restored, true);
    index_commit(master->index, &health->restored);
}

/* --- checking --- */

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

/* In a store with versions, makes a volume that does not support them read-only. */
static void restrict_if_old(const struct master *master, const char *name,
                            struct volume_report *report)
{
    if (!report->responded || report->foreign || report->features & FEATURE_VERSIONS ||
        !any_bucket_is_versioned(master))
        return;
    report->waits = true;
    volume_explain_no_versions(name, report->kind, report->why, sizeof report->why);
}

/* Handles the response to a health check, or its failure. */
static void check_finished(void *arg, struct http_call *call, enum status st)
{
    struct check *check = arg;
    struct master *master = check->health->worker->master;
    struct volumes *volumes = master->volumes;
    const char *name = volumes_name(volumes, check->volume);
    struct sharing sharing = {.shard = 0};
    struct volume_report report = {.address = check->address, .sharing = &sharing};
    check->call = NULL;
    if (!plain_owner_read(check->plain, name, &report, call, st)) {
        send_check(check);
        return;
    }
    char id[IDENTITY_SIZE + 1];
    memcpy(id, report.id, sizeof id);
    /* The volume may have been removed during the check. */
    bool removed = volumes_is_removed(volumes, name);
    claims_hold(check->claims, votes_hold(check->health->votes));
    bool ours = !removed && claims_check(check->claims, name, &report, !trust_is_accepted(master));
    if (claims_found_newer(check->claims))
        mark_restored(check->health, report.unknown_shards ? report.why : NULL);
    if (!removed && votes_record(check->health->votes, check->volume, claims_vote(check->claims)))
        loop_timer_set(check->health->timer, 0); /* The disks may be claimed now. */
    if (ours && report.owners && !votes_hold(check->health->votes))
        trust_note_accepted(master);
    sharing_free(&sharing);
    restrict_if_old(master, name, &report);
    warn_if_open(check, name, &report);
    check->unsaved |= volumes_checked(volumes, check->volume, &report);
    struct volume_facts facts;
    check->unsaved |= volumes_facts(volumes, name, &facts) && facts.fresh;
    /* Only the leader saves the ID. A follower saves it if it becomes the leader later. */
    if (check->unsaved && !check->saving && ours && id[0] && master_may_write(master)) {
        check->unsaved = false;
        /* With the ID in the index, a replaced volume is detected even after a restart. */
        memcpy(check->id, id, sizeof check->id);
        submit_change(check, name, decide_identity);
    }
    if (ours)
        save_zoning(check, name, &facts, &report);
    save_disks(check, name, &facts);
    free(report.owners);
    free(report.subvolumes);
    /* Send the volume its name if it reported a different one. Skip that if the state is
     * VOLUME_UNKNOWN: the volume's address then changed during the check, so the response came from
     * a different server. */
    enum volume_state state = volumes_state(volumes, name);
    if (report.kind == VOLUME_LARDER && strcmp(report.name, name) != 0 && state != VOLUME_UNKNOWN &&
        state < VOLUME_DOWN)
        send_name(check, name);
    if (plain_owner_has_claim(check->plain))
        send_check(check);
}

/* Sends a check to the volume's current address. If out of memory, a later tick tries again. */
static void send_check(struct check *check)
{
    struct worker *worker = check->health->worker;
    struct volume_facts facts;
    const char *name = volumes_name(worker->master->volumes, check->volume);
    (void)volumes_facts(worker->master->volumes, name, &facts);
    memcpy(check->address, facts.address, sizeof check->address);
    check->call = plain_owner_request(check->plain, check->address, facts.id[0] ? facts.id : NULL,
                                      check_finished, check);
    if (check->call)
        volumes_check_started(worker->master->volumes, check->volume);
}

/* Checks the volume again after claims have succeeded or the volume has accepted the shard list, so
 * that the table shows the result promptly. */
static void claims_settled(void *arg)
{
    struct check *check = arg;
    if (!check->health->stopping && !check->call)
        send_check(check);
}

/* --- epochs in a cluster --- */

static void epoch_committed(void *arg, enum status st)
{
    struct health_check *health = arg;
    if (!st) {
        index_hold_epoch(health->worker->master->index, health->epoch_id, health->epoch_term);
        loop_timer_set(health->timer, 0); /* Claim the disks immediately. */
    }
    health->epoch_term = 0;
}

/* Begins an epoch if this master is the leader of a cluster and has none yet. A single master has
 * an epoch from the time it starts. */
static void begin_epoch(struct health_check *health)
{
    struct epoch epoch;
    struct master *master = health->worker->master;
    uint64_t term = master_term(master);
    if (!term || health->epoch_term || index_epoch(master->index, &epoch) ||
        durable_new_identity(health->epoch_id))
        return;
    health->epoch_term = term;
    index_change_begin(&health->epoch, health->worker->loop, epoch_committed, health);
    health->epoch.term = term;
    index_change_epoch(master->index, &health->epoch, health->epoch_id);
    index_commit(master->index, &health->epoch);
}

/* Creates the check state for any volumes that have been added since the last tick. */
static void add_checks(struct health_check *health, size_t count)
{
    struct check **more = realloc(health->checks, (count + 1) * sizeof(struct check *));
    if (!more)
        return;
    health->checks = more;
    while (health->count < count) {
        struct check *check = calloc(1, sizeof *check);
        if (!check)
            return;
        check->health = health;
        check->volume = health->count;
        check->plain = plain_owner_new(health->worker);
        check->claims =
            check->plain ? claims_new(health->worker, check->plain, claims_settled, check) : NULL;
        if (!check->claims) {
            plain_owner_free(check->plain);
            free(check);
            return;
        }
        health->checks[health->count++] = check;
    }
}

/* Sends the checks that are due. Removed volumes keep their position in the table, but are not
 * checked. */
static void health_tick(void *arg)
{
    struct health_check *health = arg;
    if (health->stopping)
        return;
    begin_epoch(health);
    add_checks(health, volumes_count(health->worker->master->volumes));
    votes_update(health->votes);
    member_list_update(health->members);
    bool all = health->periods++ % UP_PERIODS == 0;
    struct volumes *volumes = health->worker->master->volumes;
    for (size_t i = 0; i < health->count; i++) {
        struct check *check = health->checks[i];
        bool up = volumes_state(volumes, volumes_name(volumes, i)) == VOLUME_UP;
        bool removed = volumes_is_removed(volumes, volumes_name(volumes, i));
        if (!removed && claims_owns(check->claims))
            member_list_send(health->members, i);
        /* Wait for the request in progress. Even a removed volume is not released until then,
         * because the request may be writing the volume's owner file. */
        if (check->call)
            continue;
        if (removed) /* claims_end() does nothing if this store owns none of the disks. */
            claims_end(check->claims);
        else if ((all || !up) && plain_owner_is_due(check->plain))
            send_check(check);
    }
    loop_timer_set(health->timer, PERIOD_MS);
}

struct health_check *health_check_new(struct worker *worker)
{
    struct health_check *health = calloc(1, sizeof *health);
    if (!health)
        return NULL;
    health->worker = worker;
    health->timer = loop_timer_new(worker->loop, health_tick, health);
    health->votes = votes_new(worker->master);
    health->members = member_list_new(worker);
    if (!health->timer || !health->votes || !health->members) {
        health_check_free(health);
        return NULL;
    }
    loop_timer_set(health->timer, 0);
    return health;
}

/* Call this only after all event loops have stopped. It frees registry changes that may still be in
 * progress, which is not allowed any earlier (registry.h). */
void health_check_free(void *job)
{
    struct health_check *health = job;
    if (!health)
        return;
    loop_timer_free(health->timer);
    for (size_t i = 0; i < health->count; i++) {
        if (health->checks[i]->call)
            http_call_cancel(health->checks[i]->call);
        if (health->checks[i]->name_call)
            http_call_cancel(health->checks[i]->name_call);
        claims_free(health->checks[i]->claims);
        plain_owner_free(health->checks[i]->plain);
        registry_change_free(&health->checks[i]->change);
        free(health->checks[i]);
    }
    member_list_free(health->members);
    votes_free(health->votes);
    index_change_free(&health->epoch);
    index_change_free(&health->restored);
    free(health->checks);
    free(health);
}

void health_check_release_disks(struct health_check *health)
{
    health->stopping = true;
    loop_timer_clear(health->timer);
    for (size_t i = 0; i < health->count; i++) {
        struct check *check = health->checks[i];
        const char *name = volumes_name(health->worker->master->volumes, check->volume);
        if (check->call) /* Its response would cause the disks to be claimed again. */
            http_call_cancel(check->call);
        check->call = NULL;
        if (volumes_state(health->worker->master->volumes, name) < VOLUME_DOWN)
            claims_release(check->claims);
    }
}

bool health_check_idle(const void *job)
{
    const struct health_check *health = job;
    for (size_t i = 0; i < health->count; i++)
        if (!claims_idle(health->checks[i]->claims))
            return false;
    return true;
}
