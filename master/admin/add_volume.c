/*
 * POST /admin/add-volume: a volume joins the store, or comes back under another address.
 *
 * Who answers at the address is asked first. A volume that the store knows by its identity, and
 * that does not answer any more where it was, is reached at the new address from now on; its name,
 * and with it all records, stay. While it does answer there (a directory was copied, or there are
 * two ways to one volume) that is refused: 409.
 *
 * Without anybody there, or with a server that has no identity, the address becomes the name of a
 * new volume. A volume that registers itself tells its identity (`Larder-Identity`), and is taken
 * only where the master finds that one there: 503 or 409 else.
 *
 * `replace`: whoever answers at the address is the volume of that name (or that is reached there)
 * from now on, whatever was there before.
 *
 * The path:
 *   join_start      the one at the address is asked who it is
 *   join_met        … it is new, or there already, or a volume that was elsewhere until now
 *   join_compared   in that case the old address was asked: is it still there, too?
 *   join_heard      … it is: the process that the store uses, under a second address, or a copy?
 *   join_recorded   index and table have it
 *   join_settle     its disks are this store's, or it takes too long
 *   join_finish
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/http_client.h"
#include "common/http/http_server.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/shards/broadcast.h"
#include "master/volumes/probe.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"

enum {
    SETTLE_MS = 3000,
    SETTLE_POLL_MS = 50,
    CONTACT_DELAY_MS =
        1500, /* longer than a volume says that it has heard its owner, right or wrong */
    CONTACT_RETRY_MS = 300,
    CONTACT_PROBES = 5 /* health checks may be late */
};

struct join;
/* Somebody was asked, or did not answer: `st` says which. */
typedef void probe_handler(struct join *join, const struct volume_report *report, enum status st);

/* Lives on one loop, from join_start() to join_finish(), which answers the request. */
struct join {
    struct worker *worker;
    struct http_request *req;
    char address[VOLUME_NAME_MAX + 1];
    probe_handler *on_probe;        /* who gets the answer that is waited for */
    char id[IDENTITY_SIZE + 1];     /* of who answers at the address; "": nobody, or has none */
    bool responds;                  /* somebody does, */
    bool registers;                 /* the volume sent the request itself */
    bool is_master;                 /* … who is no volume */
    bool unowned;                   /* it tells whose it is, and is nobody's */
    char name[VOLUME_NAME_MAX + 1]; /* of the volume that is changed */
    char old_address[VOLUME_NAME_MAX + 1]; /* where that was reached before; "": it has not moved */
    struct registry_change change;
    const char *event; /* for the log, when it is done */
    struct loop_timer *timer;
    unsigned probes; /* for join_heard() */
    uint64_t until_ms;
};

static probe_handler join_probed, join_probed_old, join_probed_again;
static void join_recorded(void *arg, enum status st);
static void join_due(void *arg);
static void join_settle(struct join *join);
static void join_finish(struct join *join, enum status st, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* --- asking who answers at an address --- */

static void probe_done(void *arg, struct http_call *call, enum status st)
{
    struct join *join = arg;
    struct volume_report report = {0};
    probe_read(&report, call, st);
    join->is_master = !st && probe_is_master(call);
    join->on_probe(join, &report, st); /* which may be the end of the join */
    free(report.subvolumes);
    free(report.owners);
}

static void probe(struct join *join, const char *address, probe_handler *on_probe)
{
    join->on_probe = on_probe;
    if (!probe_start(join->worker, address, NULL, probe_done, join))
        join_finish(join, ST_NO_MEMORY, NULL);
}

void join_start(struct worker *worker, struct http_request *req, const char *address)
{
    struct join *join = calloc(1, sizeof *join);
    if (join)
        join->timer = loop_timer_new(worker->loop, join_due, join);
    if (!join || !join->timer) {
        free(join);
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    join->worker = worker;
    join->req = req;
    join->change =
        (struct registry_change){.done = join_recorded, .arg = join, .loop = worker->loop};
    memcpy(join->address, address, strlen(address) + 1);
    probe(join, address, join_probed);
}

/* --- what is done to the facts: the registry calls decide() when it is this change's turn, so
 * another request may have been faster --- */

static void submit(struct join *join, const char *name, const char *event,
                   enum status (*decide)(void *arg, bool known, struct volume_facts *facts))
{
    join->event = event;
    join->change.decide = decide;
    memcpy(join->change.name, name, strlen(name) + 1);
    registry_submit(join->worker->master->registry, &join->change);
}

/* A volume that was removed cannot register itself again; only an operator can add it back. */
static bool is_barred(const struct join *join)
{
    return join->registers && join->id[0] &&
           volumes_removed_id(join->worker->master->volumes, join->id);
}

/* A new one, or one that was taken out and comes back. */
static enum status decide_new(void *arg, bool known, struct volume_facts *facts)
{
    const struct join *join = arg;
    struct volumes *volumes = join->worker->master->volumes;
    char name[VOLUME_NAME_MAX + 1];
    if ((known && !facts->removed) || volumes_at(volumes, join->address, name) ||
        (join->id[0] && volumes_with_id(volumes, join->id, name)) || is_barred(join))
        return ST_CONFLICT;
    facts->removed = facts->draining = false;
    facts->fresh = true;
    facts->added_ms = loop_wall_ms();
    memcpy(facts->address, join->address, sizeof facts->address);
    memcpy(facts->id, join->id, sizeof facts->id);
    facts->forgets_id = true;
    return ST_OK;
}

/* An operator's word: nothing is asked, and nothing can be in conflict with it. */
static enum status decide_replaced(void *arg, bool known UNUSED, struct volume_facts *facts)
{
    const struct join *join = arg;
    facts->removed = false;
    memcpy(facts->address, join->address, sizeof facts->address);
    facts->id[0] = 0; /* the next health check takes the new one */
    facts->fresh = false;
    facts->replaced_ms = loop_wall_ms(); /* None of its replicas can be assumed to exist. */
    facts->forgets_id = true;
    return ST_OK;
}

static enum status decide_moved(void *arg, bool known, struct volume_facts *facts)
{
    const struct join *join = arg;
    if (!known || facts->removed || strcmp(facts->id, join->id) != 0 ||
        strcmp(facts->address, join->old_address) != 0)
        return ST_CONFLICT; /* it is not what it was when it was asked */
    memcpy(facts->address, join->address, sizeof facts->address);
    return ST_OK;
}

/* An entry under which nobody was ever known. */
static enum status decide_unlisted(void *arg UNUSED, bool known, struct volume_facts *facts)
{
    if (!known || facts->removed || facts->id[0])
        return ST_CONFLICT;
    facts->removed = true;
    return ST_OK;
}

/* --- who answers there --- */

/* The operator accepts who answers. But the name of a volume that is up elsewhere is not given to
 * another, and what is another store's stays that: only values without an owner are an operator's
 * to give. */
static void replace(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    char why[VOLUMES_WHY];
    if (!volumes_at(volumes, join->address, join->name))
        memcpy(join->name, join->address, sizeof join->name);
    bool known = volumes_facts(volumes, join->name, &facts) && !facts.removed;
    if (known && strcmp(facts.address, join->address) != 0 &&
        volumes_state(volumes, join->name) < VOLUME_DOWN)
        join_finish(join, ST_CONFLICT,
                    "the volume %s is up at %s: remove that one first, or use another address",
                    join->name, facts.address);
    else if (known && !join->unowned && volumes_refused(volumes, join->name, why))
        join_finish(join, ST_CONFLICT, "%s", why);
    else
        submit(join, join->name, "replaced", decide_replaced);
}

/* Nobody is known by that identity, or it has none: then the address decides. */
static void add(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    if (volumes_at(volumes, join->address, join->name)) {
        (void)volumes_facts(volumes, join->name, &facts);
        bool differs = facts.id[0] && join->responds && strcmp(facts.id, join->id) != 0;
        join_finish(join, ST_OK, "the volume is already in the store%s",
                    differs ? ", but the server at its address has a different identity and is not "
                              "used; see 'Replaced' in larder-volume(8)"
                            : "");
    } else if (volumes_facts(volumes, join->address, &facts) && !facts.removed) {
        join_finish(join, ST_CONFLICT,
                    "%s is already the name of a volume, which has moved to %s. Use another "
                    "address or port for the new volume",
                    join->address, facts.address);
    } else {
        submit(join, join->address, "added", decide_new);
    }
}

static void join_probed(struct join *join, const struct volume_report *report,
                        enum status st UNUSED)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    join->responds = report->answered;
    join->unowned = report->owners && !report->owners->owner.store[0];
    memcpy(join->id, report->id, sizeof join->id);
    /* A volume that registers itself must be found where it says that it is. */
    const char *claim = http_request_header(join->req, "Larder-Identity");
    join->registers = claim != NULL;
    bool misplaced = claim && strlen(claim) == IDENTITY_SIZE && strcmp(claim, join->id) != 0;
    bool known = join->id[0] && volumes_with_id(volumes, join->id, join->name);
    if (known)
        (void)volumes_facts(volumes, join->name, &facts);
    if (misplaced && join->responds) {
        join_finish(join, ST_CONFLICT, "a different server responds at %s (%s). Check --base",
                    join->address, join->id[0] ? join->id : "it has no identity");
    } else if (misplaced) {
        join_finish(join, ST_UNAVAILABLE, "the master got no response from %s: %s", join->address,
                    report->why[0] ? report->why : "check --base and the network");
    } else if (join->is_master) {
        join_finish(join, ST_CONFLICT, "the server at %s is a master, not a volume. Check the port",
                    join->address);
    } else if (known && strcmp(facts.address, join->address) != 0) {
        memcpy(join->old_address, facts.address, sizeof join->old_address);
        probe(join, join->old_address, join_probed_old);
    } else if (http_request_has(join->req, "replace")) {
        replace(join);
    } else if (known) {
        join_finish(join, ST_OK, "the volume is already in the store");
    } else if (is_barred(join)) {
        join_finish(join, ST_CONFLICT,
                    "this volume was removed from the store with 'larder remove-volume', so it "
                    "cannot register again. Stop it, or run 'larder add-volume %s' to add it back",
                    join->address);
    } else {
        add(join);
    }
}

/* --- who answers where it was --- */

/* --volumes may have made an entry of its own for the new address, before anybody knew whose it is.
 * It never held a value, and leaves first: join_recorded() comes back here. */
static void move(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    char name[VOLUME_NAME_MAX + 1];
    if (volumes_at(volumes, join->address, name) && strcmp(name, join->name) != 0 &&
        volumes_facts(volumes, name, &facts) && !facts.id[0] &&
        volumes_state(volumes, name) == VOLUME_FOREIGN)
        submit(join, name, NULL, decide_unlisted);
    else
        submit(join, join->name, "moved", decide_moved);
}

/* Three ends: it has left; it is there, too; or nobody knows yet, and the volume asks again. Where
 * nobody listens there is nobody; one that is slow, or answers with an error, may be there all the
 * same: it must have been silent for longer. */
static void join_probed_old(struct join *join, const struct volume_report *report, enum status st)
{
    bool gone = st == ST_UNAVAILABLE ||
                volumes_state(join->worker->master->volumes, join->name) >= VOLUME_DOWN;
    if (report->answered ? strcmp(report->id, join->id) != 0 : gone)
        move(join);
    else if (report->answered)
        loop_timer_set(join->timer, CONTACT_DELAY_MS);
    else
        join_finish(join, ST_UNAVAILABLE,
                    "the volume %s may still be running at %s; try again in a second", join->name,
                    join->old_address);
}

/* The health checks of this master go to the old address, and nobody but the process there hears
 * them. One that was just started says so, too, but not for long. */
static void join_probed_again(struct join *join, const struct volume_report *report,
                              enum status st UNUSED)
{
    struct epoch epoch;
    bool same = false;
    if (index_epoch(join->worker->master->index, &epoch) && strcmp(report->id, join->id) == 0)
        for (size_t i = 0; report->owners && i < report->subvolume_count; i++)
            same = same || (report->owners[i].heard &&
                            strcmp(report->owners[i].owner.turn.id, epoch.id) == 0);
    if (same)
        move(join);
    else if (++join->probes < CONTACT_PROBES)
        loop_timer_set(join->timer, CONTACT_RETRY_MS);
    else
        join_finish(join, ST_CONFLICT,
                    "the volume %s is up at %s with the same identity. Stop one of the two: a copy "
                    "of a volume's directory cannot be added as a new volume",
                    join->name, join->old_address);
}

/* --- the end --- */

/* Index and table have the change; health checks ask at the new address from the next period on,
 * and claim its disks. */
static void join_recorded(void *arg, enum status st)
{
    struct join *join = arg;
    if (st == ST_CONFLICT) {
        join_finish(join, st, "another request changed the volume; try again");
    } else if (st) {
        join_finish(join, st, NULL);
    } else if (!join->event) { /* what was in its way is not there any more */
        move(join);
    } else {
        log_event(LOG_INFO, "volumes", "volume=%s event=%s address=%s%s%s", join->change.name,
                  join->event, join->address, join->old_address[0] ? " before=" : "",
                  join->old_address);
        join->until_ms = loop_now_ms() + SETTLE_MS;
        join_settle(join);
    }
}

/* Before the change it is time to ask again who is there, after it to look at its disks. */
static void join_due(void *arg)
{
    struct join *join = arg;
    if (join->event)
        join_settle(join);
    else
        probe(join, join->address, join_probed_again);
}

/* Who is told that the volume is there may use it: so its disks are waited for, but not for long,
 * as they may be another's, or away. */
static void join_settle(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    const char *name = join->change.name;
    char why[VOLUMES_WHY];
    if (join->responds && loop_now_ms() < join->until_ms && !volumes_are_claimed(volumes, name))
        loop_timer_set(join->timer, SETTLE_POLL_MS);
    else if (join->old_address[0])
        join_finish(join, ST_OK, "the volume %s is now at %s", join->name, join->address);
    else if (volumes_refused(volumes, name, why))
        join_finish(join, ST_OK, "the volume is added, but not used: %s", why);
    else if (http_request_has(join->req, "replace"))
        join_finish(join, ST_OK, "the replacement volume is accepted");
    else
        join_finish(join, ST_OK, "the volume is added%s",
                    join->responds ? "" : ", but does not respond yet");
}

/* `format`: the text of the answer; NULL: that of the status. */
static void join_finish(struct join *join, enum status st, const char *format, ...)
{
    char text[VOLUMES_WHY + 64];
    va_list args;
    va_start(args, format);
    if (format)
        (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (st || !format)
        http_reply_status(join->req, st, format ? text : NULL);
    else
        shards_reply_when_known(join->worker, join->req, text);
    registry_change_free(&join->change);
    loop_timer_free(join->timer);
    free(join);
}
