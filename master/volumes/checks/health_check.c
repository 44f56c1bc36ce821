/*
 * Sends health checks to the volumes, on the first event loop. This file decides only when to check
 * a volume. check_result.c acts on the response.
 *
 * At most one check per volume is in progress, so a hung volume ties up only one connection. A
 * volume's address may change during a check. Each check therefore records the address that it
 * used, and the table ignores a response from an old address.
 *
 * An idle follower checks only one volume at the full rate, the *sentinel*, which is on the
 * leader's machine. If that machine fails, the follower thus knows which volumes are down by the
 * time that it can be elected.
 */
#include "master/volumes/checks/health_check.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "master/volumes/checks/check_state.h"
#include "master/volumes/member_list.h"
#include "master/volumes/owners/claims.h"
#include "master/volumes/owners/sharing.h"
#include "master/volumes/owners/votes.h"
#include "master/volumes/owners/webdav_owner.h"
#include "master/volumes/placement/code_warning.h"

/* The period is short, so that an unresponsive volume is noticed at most half a second plus
 * --voltimeout after it stops responding. A few small requests per second are no burden on a
 * volume. */
enum {
    PERIOD_MS = 250,
    UP_PERIODS = 2,         /* A volume that is up is checked on every second tick. */
    IDLE_FOLLOWER_MS = 5000 /* The period for the volumes other than the sentinel. */
};

static void send_check(struct check *check);

/* Reports the last check as completed once everything that follows from it is saved and sent. */
static void report_completion(const struct check *check)
{
    const struct health_check *health = check->health;
    bool is_pending =
        check->needs_repeat || check->name_call || health->saver.busy ||
        (claims_owns(check->claims) && member_list_is_pending(health->members, check->volume));
    if (!is_pending)
        volumes_check_completed(check_master(check)->volumes, check->volume, check->started_ms);
}

/* Handles the response to a health check, or its failure. Checking a WebDAV volume can take several
 * requests (webdav_owner.h). */
static void check_finished(void *arg, struct http_call *call, enum status st)
{
    struct check *check = arg;
    struct sharing sharing = {.shard = 0};
    struct volume_report report = {.address = check->address, .sharing = &sharing};
    check->call = NULL;

    /* Report the volumes' time at once after a first response, because it must be known before the
     * volume is used. */
    bool had_date = check->date_ms;
    check_note_date(check, call, st);
    if (!had_date)
        check_report_dates(check->health);

    if (!webdav_owner_read(check->webdav, check_volume_name(check), &report, call, st)) {
        send_check(check);
        return;
    }

    check_apply_report(check, &report);
    check->needs_repeat = check->saving;
    sharing_free(&sharing);
    free(report.owners);
    free(report.subvolumes);

    if (webdav_owner_has_claim(check->webdav))
        send_check(check);
    report_completion(check);
}

/* Sends a check to the volume's current address. */
static void send_check(struct check *check)
{
    struct worker *worker = check->health->worker;
    struct volume_facts facts;
    const char *name = volumes_name(worker->master->volumes, check->volume);
    (void)volumes_facts(worker->master->volumes, name, &facts);
    memcpy(check->address, facts.address, sizeof check->address);

    check->started_ms = loop_now_ms();
    check->needs_repeat = true;
    check->call = webdav_owner_request(check->webdav, check->address, facts.id[0] ? facts.id : NULL,
                                       check_finished, check);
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

/* Creates the check state for any volumes that have been added since the last tick. */
static void add_checks(struct health_check *health, size_t count)
{
    health->checks = xreallocarray(health->checks, count + 1, sizeof(struct check *));

    while (health->count < count) {
        struct check *check = xcalloc(1, sizeof *check);
        check->health = health;
        check->volume = health->count;
        check->webdav = webdav_owner_new(health->worker);
        check->claims = claims_new(health->worker, check->webdav, claims_settled, check);
        health->checks[health->count++] = check;
    }
}

/* Returns true if the master is idle, all volumes are up, and no check is late or unfinished. */
static bool is_calm(const struct health_check *health)
{
    struct volumes *volumes = health->worker->master->volumes;
    if (!idle_now())
        return false;
    for (size_t i = 0; i < health->count; i++) {
        const char *name = volumes_name(volumes, i);
        if (!volumes_is_removed(volumes, name) &&
            (health->checks[i]->needs_repeat || volumes_state(volumes, name) != VOLUME_UP))
            return false;
    }
    return true;
}

/* Sends the checks that are due. Removed volumes keep their position in the table, but are not
 * checked. */
static void health_tick(void *arg)
{
    struct health_check *health = arg;
    if (health->stopping)
        return;

    check_begin_epoch(health);
    add_checks(health, volumes_count(health->worker->master->volumes));
    votes_update(health->votes);
    check_report_dates(health);
    if (!health->warned_of_code)
        health->warned_of_code = code_warning_log(health->worker->master);
    member_list_update(health->members);
    for (size_t i = 0; i < health->count; i++)
        report_completion(health->checks[i]);

    /* `all` is true on every second tick, when the volumes that are up are due too. */
    uint64_t beat = beat_number(UP_PERIODS * PERIOD_MS);
    health->periods++;
    bool all = beat != health->beat || health->periods >= UP_PERIODS;
    health->beat = beat;
    if (all)
        health->periods = 0;

    /* An idle follower *rests*: it checks only the sentinel at the full rate, and the other volumes
     * every IDLE_FOLLOWER_MS. When it stops resting, they are all due at once. */
    bool calm = is_calm(health);
    const char *sentinel = health->worker->master->sentinel;
    bool rests = calm && sentinel && !master_may_write(health->worker->master);
    uint64_t idle_beat = beat_number(IDLE_FOLLOWER_MS);
    bool others_due = rests ? idle_beat != health->idle_beat : all || health->rests;
    health->idle_beat = idle_beat;
    health->rests = rests;

    struct volumes *volumes = health->worker->master->volumes;
    for (size_t i = 0; i < health->count; i++) {
        struct check *check = health->checks[i];
        bool due = others_due || (all && rests && strcmp(check_volume_name(check), sentinel) == 0);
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
        else if ((due || !up || check->needs_repeat) && webdav_owner_is_due(check->webdav))
            send_check(check);
    }

    /* A calm leader skips every second tick. A follower keeps every tick, because a tick begins its
     * epoch if it is elected. */
    unsigned periods = calm && master_may_write(health->worker->master) ? UP_PERIODS : 1;
    loop_timer_set(health->timer, beat_delay_ms(periods * PERIOD_MS));
}

struct health_check *health_check_new(struct worker *worker)
{
    struct health_check *health = xcalloc(1, sizeof *health);
    health->worker = worker;
    health->timer = loop_timer_new(worker->loop, health_tick, health);
    health->votes = votes_new(worker->master);
    health->members = member_list_new(worker);
    loop_timer_set(health->timer, 0);
    return health;
}

/* Call this only after all event loops have stopped. It frees registry changes that may still be in
 * progress, which is not allowed any earlier (registry.h). */
void health_check_free(void *job)
{
    struct health_check *health = job;
    loop_timer_free(health->timer);
    for (size_t i = 0; i < health->count; i++) {
        if (health->checks[i]->call)
            http_call_cancel(health->checks[i]->call);
        if (health->checks[i]->name_call)
            http_call_cancel(health->checks[i]->name_call);
        claims_free(health->checks[i]->claims);
        webdav_owner_free(health->checks[i]->webdav);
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

        if (volume_readable(volumes_state(health->worker->master->volumes, name)))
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
