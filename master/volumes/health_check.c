/*
 * The path, for each volume: period_over → ask → volume_answered → claims_look() (whose its disks
 * are) → volumes_checked() (the table) → note_identity or tell_name, where there is reason to.
 *
 * Runs on the first loop. A check is reused for the next question, and there is one under way at a
 * time, so a volume that hangs has one connection waiting and not one more every period. What is
 * decided about a volume is decided in the table (volumes_table.c); here is only who is asked when.
 *
 * Answers may be late: a volume may have moved while it was asked. So a check remembers the address
 * that it asked, and the table ignores what comes from another.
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
#include "master/context.h"
#include "master/index/index.h"
#include "master/shards/map/shards.h"
#include "master/volumes/claims.h"
#include "master/volumes/disk_memory.h"
#include "master/volumes/disks.h"
#include "master/volumes/members.h"
#include "master/volumes/plain_owner.h"
#include "master/volumes/registry.h"
#include "master/volumes/sharing.h"
#include "master/volumes/trust.h"
#include "master/volumes/volumes.h"

/* A silence must be noticed within about a second, --voltimeout included; a few small requests a
 * second cost a volume nothing. */
enum {
    PERIOD_MS = 250,
    UP_PERIODS = 2,              /* volumes that are up are asked every second time */
    NAME_TIMEOUT_MS = 10 * 1000, /* to take its name: it writes that to a disk */
    NAME_RETRY_MS = 30 * 1000    /* between two tries */
};

/* One question under way. */
struct check {
    struct health_check *health;
    size_t volume;
    char address[VOLUME_NAME_MAX + 1]; /* that was asked */
    struct http_call *call;            /* NULL: none */
    struct registry_change change;     /* of its identity, where it was seen first */
    char id[IDENTITY_SIZE + 1];
    bool saving;                 /* `note` is the registry's now */
    bool decides;                /* see disks_update() */
    struct http_call *name_call; /* the volume its name; NULL: not now */
    uint64_t name_sent_ms;       /* of loop_now_ms(); 0: never */
    bool open;                   /* it takes what is not signed, and the log has that */
    bool unsaved;                /* its identity is not in the index yet */
    struct plain_owner *plain;   /* of a volume that is none of larder's */
    struct claims *claims;       /* of its disks */
};

struct health_check {
    struct worker *worker;
    struct loop_timer *timer;
    struct check **checks; /* one a volume */
    size_t count;
    unsigned periods;
    struct trust *trust;
    struct member_list *members;
    struct disk_saver saver;
    struct index_change restored;     /* that the index is an older copy */
    bool stopping;                    /* disks are let go of; nobody is asked any more */
    struct index_change epoch;        /* of several masters: that this one begins */
    char epoch_id[IDENTITY_SIZE + 1]; /* … its name */
    uint64_t epoch_term;              /* … the term that it is for; 0: none is under way */
};

static void send_check(struct check *check);

/* --- identities --- */

/* A conflict is no failure: the next check sees who is there then. */
static void change_saved(void *arg, enum status st)
{
    struct check *check = arg;
    check->saving = false;
    if (st && st != ST_CONFLICT)
        log_event(LOG_WARN, "health", "volume=%s event=identity-not-noted error=\"%s\"",
                  check->change.name, status_text(st));
}

/* The table has it already. Where it has another by now, an operator was faster. */
static enum status decide_identity(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct check *check = arg;
    if (strcmp(facts->id, check->id) != 0 || facts->removed)
        return ST_CONFLICT;
    facts->fresh = false; /* it is noted when it is this store's */
    return ST_OK;
}

static enum status decide_disks(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct check *check = arg;
    struct master *master = check->health->worker->master;
    bool changed = disks_update(master->volumes, check->change.name, check->decides, facts);
    return changed && !facts->removed ? ST_OK : ST_CONFLICT;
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

/* Stores what has changed about the volume's disks. `facts` is a copy, and is changed. */
static void save_disks(struct check *check, const char *name, struct volume_facts *facts)
{
    struct master *master = check->health->worker->master;
    if (facts->removed || (facts->fresh && facts->id[0]))
        return;
    disk_memory_save(&check->health->saver, master, disks_learn(master->volumes, name));
    if (check->saving || !master_may_write(master) || index_restored(master->index) ||
        index_health(master->index))
        return;
    check->decides = !shards_active(master->shards) || shards_keep_volumes(master->shards);
    if (disks_update(master->volumes, name, check->decides, facts))
        submit_change(check, name, decide_disks);
}

/* --- names --- */

/* What was not taken is told again after TELL_AGAIN_MS: the next check sees that the name is
 * another. */
static void name_sent(void *arg, struct http_call *call, enum status st)
{
    struct check *check = arg;
    check->name_call = NULL;
    int status = st ? 0 : http_call_status(call);
    if (status != 200 && status != 404) /* 404: a version that knows of no names */
        log_event(LOG_WARN, "health", "volume=%s event=name-not-taken status=%d error=\"%s\"",
                  volumes_name(check->health->worker->master->volumes, check->volume), status,
                  status_text(st ? st : ST_PEER));
}

/* The volume keeps its name beside its values, so that an index made anew from volumes knows it
 * even if it is reached at another address then. Tried again now and then, as its disk may be full,
 * or two masters may be at odds. */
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
                                        .fields = headers,
                                        .done = name_sent,
                                        .arg = check,
                                        .timeout_ms = NAME_TIMEOUT_MS};
    check->name_sent_ms = now;
    check->name_call = buf_ok(&url) ? http_call_start(worker->client, &spec) : NULL;
    buf_free(&url);
}

/* --- an older copy of the index --- */

static void restored_saved(void *arg, enum status st)
{
    struct health_check *health = arg;
    health->worker->master->noting_restored = false;
    if (!st)
        log_event(LOG_ERROR, "health",
                  "event=older-index error=\"the volumes have changes that are not in this index\" "
                  "advice=\"stop this master and use the newer index; if that is lost, run 'larder "
                  "verify --repair'\"");
}

/* An old index that comes back must neither write nor clean up; that is what one that was restored
 * from a backup does. Only at the start: later it is the volume that has gone astray. `shards`:
 * what to say where they are the reason. */
static void mark_restored(struct health_check *health, const char *shards)
{
    struct master *master = health->worker->master;
    if (master->vouched || master->noting_restored || index_restored(master->index))
        return;
    if (shards)
        log_event(LOG_ERROR, "health", "event=unknown-shards error=\"%s\"", shards);
    master->noting_restored = true;
    index_change_begin(&health->restored, health->worker->loop, restored_saved, health);
    index_change_restored(&health->restored, true);
    index_commit(master->index, &health->restored);
}

/* --- asking --- */

/* A volume without the store's secret is used all the same. A plain server cannot have one, so that
 * is no problem for the status. */
static void warn_if_open(struct check *check, const char *name, struct volume_report *report)
{
    if (!secret_is_set() || !report->answered || report->foreign)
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

/* The identity is copied first: volumes_checked() takes the report over. */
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
    bool removed = volumes_is_removed(volumes, name); /* meanwhile */
    claims_hold(check->claims, trust_hold(check->health->trust));
    bool ours = !removed && claims_look(check->claims, name, &report, !master->vouched);
    if (claims_found_newer(check->claims))
        mark_restored(check->health, report.unknown_shards ? report.why : NULL);
    if (!removed && trust_note(check->health->trust, check->volume, claims_vote(check->claims)))
        loop_timer_set(check->health->timer, 0); /* the disks may be claimed now */
    if (ours && report.owners && !trust_hold(check->health->trust))
        master->vouched = true;
    sharing_free(&sharing);
    warn_if_open(check, name, &report);
    check->unsaved |= volumes_checked(volumes, check->volume, &report);
    struct volume_facts facts;
    check->unsaved |= volumes_facts(volumes, name, &facts) && facts.fresh;
    /* Of several masters the one that writes notes it, if need be when it becomes that. */
    if (check->unsaved && ours && id[0] && master_may_write(master)) {
        check->unsaved = false;
        /* With the ID in the index, a replaced volume is detected even after a restart. */
        if (!check->saving) {
            memcpy(check->id, id, sizeof check->id);
            submit_change(check, name, decide_identity);
        }
    }
    save_disks(check, name, &facts);
    free(report.owners);
    free(report.subvolumes);
    /* Unknown is one that has moved since it was asked: who answered is another. */
    enum volume_state state = volumes_state(volumes, name);
    if (report.kind == VOLUME_LARDER && strcmp(report.name, name) != 0 && state != VOLUME_UNKNOWN &&
        state < VOLUME_DOWN)
        send_name(check, name);
    if (plain_owner_claims(check->plain))
        send_check(check);
}

/* By the address of this moment; without memory the volume is just asked a period later. */
static void send_check(struct check *check)
{
    struct worker *worker = check->health->worker;
    struct volume_facts facts;
    const char *name = volumes_name(worker->master->volumes, check->volume);
    (void)volumes_facts(worker->master->volumes, name, &facts);
    memcpy(check->address, facts.address, sizeof check->address);
    check->call = plain_owner_ask(check->plain, check->address, facts.id[0] ? facts.id : NULL,
                                  check_finished, check);
    if (check->call)
        volumes_asked(worker->master->volumes, check->volume);
}

/* What was claimed is seen to be ours by the next look; what was let go of is no more. */
static void claims_settled(void *arg)
{
    struct check *check = arg;
    if (!check->health->stopping && !check->call)
        send_check(check);
}

/* --- turns of several masters --- */

static void epoch_committed(void *arg, enum status st)
{
    struct health_check *health = arg;
    if (!st) {
        index_hold_epoch(health->worker->master->index, health->epoch_id, health->epoch_term);
        loop_timer_set(health->timer, 0); /* disks are claimed at once */
    }
    health->epoch_term = 0;
}

/* One master has a turn from its start on. */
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

/* There may be more volumes than at the last time. */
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

/* Removed volumes keep their position in the table, and are passed over. */
static void health_tick(void *arg)
{
    struct health_check *health = arg;
    if (health->stopping)
        return;
    begin_epoch(health);
    add_checks(health, volumes_count(health->worker->master->volumes));
    trust_update(health->trust);
    member_list_update(health->members);
    bool all = health->periods++ % UP_PERIODS == 0;
    struct volumes *volumes = health->worker->master->volumes;
    for (size_t i = 0; i < health->count; i++) {
        struct check *check = health->checks[i];
        bool up = volumes_state(volumes, volumes_name(volumes, i)) == VOLUME_UP;
        bool removed = volumes_is_removed(volumes, volumes_name(volumes, i));
        if (!removed && claims_owns(check->claims))
            member_list_send(health->members, i);
        if (check->call) /* For a removed volume, this request may still be writing an owner. */
            continue;
        if (removed) /* does nothing where none of its disks is ours */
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
    health->trust = trust_new(worker->master);
    health->members = member_list_new(worker);
    if (!health->timer || !health->trust || !health->members) {
        health_check_free(health);
        return NULL;
    }
    loop_timer_set(health->timer, 0);
    return health;
}

/* After all loops have ended: only then a note may be freed that is still under way (registry.h).
 */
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
    trust_free(health->trust);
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
        if (check->call) /* its answer would have disks claimed again */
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
