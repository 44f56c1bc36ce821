/*
 * This file handles POST /admin/add-volume, which adds a volume server to the store or records a
 * new address for an existing one. A volume's name is the address under which it was first added,
 * and its identity is a unique ID that it reports in health checks.
 *
 * The master first probes the address, which means that it sends a health check there.
 *
 * - If the identity belongs to a volume that has left its old address, the master uses the new
 *   address from now on. The volume keeps its name, so the keys' index records stay unchanged.
 * - If the old and the new address both report that identity, there are two cases. If both lead to
 *   one process, the master uses the new address as above. A second process, started on a copy of
 *   the directory, is refused with 409.
 * - If no server responds, or the identity is new or absent, the address becomes the name of a new
 *   volume, unless a volume already has that name or address.
 *
 * A server with the old files of a volume that was given up or replaced is refused (stale.h). So
 * is a replacement that does not respond, if it would get the name of such a volume. A store with
 * default encryption also refuses a new server without --encrypted-disks (undeclared.h).
 *
 * A volume that registers itself sends its identity in the Larder-Identity header. The request
 * fails with 503 or 409 unless the probe finds that identity.
 *
 * With ?replace, the server at the address takes the place of the volume that has this name or
 * address, even if their identities differ. ?replace is ignored if the server's identity belongs to
 * a volume at another address.
 *
 * ?zone and ?weight set the zone and the weight of a new or existing volume. They are refused if
 * they contradict the volume's own options.
 *
 * The steps are:
 *
 * 1. add_volume_start() probes the address.
 * 2. join_probed() determines whether the volume is new, already present, or has moved.
 * 3. join_probed_old() checks whether a moved volume still responds at its old address.
 * 4. If it does, join_probed_again() and join_compare_stamps() check whether both addresses lead to
 *    one process.
 * 5. join_recorded() runs when the change is in the index and in the volume table.
 * 6. join_settle() waits briefly until the master has claimed the volume's disks, which makes it
 *    their owner.
 * 7. join_finish() sends the response.
 *
 * An empty ?zone removes the zone, and an invalid value gets 400. The response is 409 if the
 * address is the name of another volume, if the server there is a master, or if ?replace finds a
 * server of another store. A volume is added even if the master may not claim its disks, and the
 * response then explains the problem.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "master/admin/admin.h"
#include "master/buckets/any_versioned.h"
#include "master/context.h"
#include "master/http/request_log.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/shards/broadcast.h"
#include "master/volumes/checks/probe.h"
#include "master/volumes/owners/stale.h"
#include "master/volumes/registry.h"
#include "master/volumes/undeclared.h"
#include "master/volumes/volumes.h"
#include "master/volumes/webdav_limits.h"

enum {
    SETTLE_MS = 8000, /* A volume that registers itself waits 10 seconds for the response. */
    FOREIGN_MS = 3000,
    SETTLE_POLL_MS = 50,
    /* For one second after a volume starts or gets a health check, it reports the master that owns
     * its disks as active (ACTIVE_MS in the volume's owner.c). This delay must be longer than that
     * second; see join_probed_again(). */
    CONTACT_DELAY_MS = 1500,
    CONTACT_RETRY_MS = 300,
    CONTACT_PROBES = 5 /* Several probes are needed because a health check may be late. */
};

struct join;
/* Receives the result of a probe. `st` is an error if no response arrived. */
typedef void probe_handler(struct join *join, const struct volume_report *report, enum status st);

/* The state of one request. It stays on one event loop, and join_finish() frees it. */
struct join {
    struct worker *worker;
    struct http_request *req;
    char address[VOLUME_NAME_MAX + 1];
    probe_handler *on_probe;        /* The handler for the probe in progress. */
    char id[IDENTITY_SIZE + 1];     /* The identity found at `address`, or "". */
    bool responds;                  /* A server responds at `address`. */
    bool registers;                 /* The volume sent the request itself. */
    bool is_master;                 /* The probed server is a master. */
    bool unowned;                   /* The server reports that no store owns it. */
    char name[VOLUME_NAME_MAX + 1]; /* The name of the volume being changed. */
    /* The volume's previous address, or "" if it has not moved. */
    char old_address[VOLUME_NAME_MAX + 1];
    uint64_t stamp;          /* first_stamp() of the server at `address`. */
    struct zoning requested; /* The values of ?zone and ?weight. */
    bool clears_zone;        /* ?zone is present and empty. */
    struct zoning own;       /* The options of the server at `address`. */
    struct registry_change change;
    /* The event to log when the change is recorded. It is NULL before the change is submitted, and
     * while move() removes a duplicate entry. */
    const char *event;
    struct loop_timer *timer;
    unsigned probes; /* The number of failed checks; see retry_or_refuse(). */
    uint64_t arrived_ms, recorded_ms;
};

static probe_handler join_probed, join_probed_old, join_probed_again, join_compare_stamps;
static void join_recorded(void *arg, enum status st);
static void join_due(void *arg);
static void join_settle(struct join *join);
static void join_finish(struct join *join, enum status st, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* --- Probing an address --- */

static void probe_done(void *arg, struct http_call *call, enum status st)
{
    struct join *join = arg;
    struct volume_report report = {};
    probe_read(&report, call, st);
    join->is_master = !st && probe_is_master(call);

    join->on_probe(join, &report, st); /* The handler may free `join`. */
    free(report.subvolumes);
    free(report.owners);
}

static void probe(struct join *join, const char *address, probe_handler *on_probe)
{
    join->on_probe = on_probe;
    (void)probe_start(join->worker, address, NULL, probe_done, join);
}

/* Parses ?zone or ?weight, if it is present. If it is invalid, ends the request and returns
 * false. */
static bool read_parameter(struct join *join, const char *name,
                           const char *(*parse)(struct zoning *zoning, const char *text))
{
    char text[2 * ZONE_MAX];
    size_t query_len;
    const char *query = http_request_query(join->req, &query_len);
    long len = key_query(query, query_len, name, text, sizeof text);
    /* A length of -1 means that the parameter is absent. */
    if (len == -1)
        return true;

    const char *problem = len < 0 || strlen(text) != (size_t)len ? "is malformed or too long"
                                                                 : parse(&join->requested, text);
    if (problem)
        join_finish(join, ST_BAD_REQUEST, "the value of ?%s %s", name, problem);
    return !problem;
}

void add_volume_start(struct worker *worker, struct http_request *req, const char *address)
{
    struct join *join = xcalloc(1, sizeof *join);
    join->timer = loop_timer_new(worker->loop, join_due, join);
    join->worker = worker;
    join->req = req;
    join->arrived_ms = loop_now_ms();
    join->change =
        (struct registry_change){.done = join_recorded, .arg = join, .loop = worker->loop};
    memcpy(join->address, address, strlen(address) + 1);

    if (!read_parameter(join, "zone", zoning_parse_zone) ||
        !read_parameter(join, "weight", zoning_parse_weight))
        return;
    join->clears_zone = http_request_has(req, "zone") && !join->requested.zone[0];

    probe(join, address, join_probed);
}

/*
 * --- Changing the volume's registry entry ---
 *
 * The registry runs changes one at a time and calls a decide function for each. That function must
 * check its preconditions again, because another request may have changed the entry since the
 * probe.
 */

static void submit(struct join *join, const char *name, const char *event,
                   enum status (*decide)(void *arg, bool known, struct volume_facts *facts))
{
    join->event = event;
    join->change.decide = decide;
    memcpy(join->change.name, name, strlen(name) + 1);
    registry_submit(join->worker->master->registry, &join->change);
}

/*
 * Returns true if a volume that was removed tries to register itself again. Only an operator can
 * add it back.
 */
static bool is_barred(const struct join *join)
{
    return join->registers && join->id[0] &&
           volumes_removed_id(join->worker->master->volumes, join->id);
}

/* Returns whether the host has a remnant of a form, a shell or a template, as in "volume=host" or
 * "$HOST". Only a new volume is checked, so that one with such a name can still be removed. */
static bool has_stray_punctuation(const char *address)
{
    return strcspn(address, "=&$;'`{}()*|") < strcspn(address, "/");
}

static bool requests_zoning(const struct join *join)
{
    return join->clears_zone || join->requested.zone[0] || join->requested.weight;
}

/*
 * Sets the volume's zone and weight from the request, and then from the volume server's own
 * options, which take precedence.
 */
static void apply_zoning(const struct join *join, struct volume_facts *facts)
{
    if (join->clears_zone)
        facts->zoning.zone[0] = 0;
    (void)zoning_merge(&facts->zoning, &join->requested);
    (void)zoning_merge(&facts->zoning, &join->own);
}

static enum status decide_zoning(void *arg, bool known, struct volume_facts *facts)
{
    apply_zoning(arg, facts);
    return known && !facts->removed ? ST_OK : ST_CONFLICT;
}

/* Adds a new volume, or one that was removed earlier. */
static enum status decide_new(void *arg, bool known, struct volume_facts *facts)
{
    const struct join *join = arg;
    struct volumes *volumes = join->worker->master->volumes;
    char name[VOLUME_NAME_MAX + 1];
    if ((known && !facts->removed) || volumes_at(volumes, join->address, name) ||
        (join->id[0] && volumes_with_id(volumes, join->id, name)) || is_barred(join))
        return ST_CONFLICT;

    /*
     * A volume that was given up, and is added again while its server is down, may still have its
     * old files. They count as stale until a server passes a health check (stale_awaits_check()).
     */
    facts->local.left_behind = facts->removed && !facts->local.drained && !join->responds &&
                               trust_may_judge_volumes(join->worker->master);

    facts->removed = facts->draining = false;
    facts->fresh = true;
    facts->local.unverified = false;
    facts->added_ms = loop_wall_ms();
    memcpy(facts->address, join->address, sizeof facts->address);
    memcpy(facts->id, join->id, sizeof facts->id);
    facts->zoning = (struct zoning){.weight = 0};
    apply_zoning(join, facts);
    facts->forgets_id = true;
    return ST_OK;
}

/* Accepts a replacement volume. The operator asked for it, so it never conflicts. */
static enum status decide_replaced(void *arg, bool, struct volume_facts *facts)
{
    const struct join *join = arg;
    facts->removed = false;
    memcpy(facts->address, join->address, sizeof facts->address);
    facts->id[0] = 0; /* The next health check records the new identity. */
    facts->fresh = false;
    facts->local.unverified = false;
    facts->replaced_ms = loop_wall_ms(); /* None of its replicas can be assumed to exist. */
    apply_zoning(join, facts);
    facts->forgets_id = true;
    return ST_OK;
}

static enum status decide_moved(void *arg, bool known, struct volume_facts *facts)
{
    const struct join *join = arg;
    if (!known || facts->removed || strcmp(facts->id, join->id) != 0 ||
        strcmp(facts->address, join->old_address) != 0)
        return ST_CONFLICT; /* The entry has changed since the probe. */
    apply_zoning(join, facts);
    memcpy(facts->address, join->address, sizeof facts->address);
    return ST_OK;
}

/* Removes an entry for which no identity was ever recorded. */
static enum status decide_unlisted(void *, bool known, struct volume_facts *facts)
{
    if (!known || facts->removed || facts->id[0])
        return ST_CONFLICT;
    facts->removed = true;
    return ST_OK;
}

/* --- Handling the server at the new address --- */

/*
 * Handles ?replace, which fails in two cases:
 *
 * - The name belongs to a volume that is up at another address.
 * - The last health check found that this store must not use the server (volumes_refused()). This
 *   keeps an operator from taking over another store's data. That finding is ignored if the probe
 *   has just shown that no store owns the server.
 */
static void replace(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    char why[VOLUMES_WHY];
    if (!volumes_at(volumes, join->address, join->name))
        memcpy(join->name, join->address, sizeof join->name);

    bool known = volumes_facts(volumes, join->name, &facts) && !facts.removed;
    if (known && strcmp(facts.address, join->address) != 0 &&
        volume_readable(volumes_state(volumes, join->name)))
        join_finish(join, ST_CONFLICT,
                    "the volume %s is up at %s: remove that one first, or use another address",
                    join->name, facts.address);
    else if (known && !join->unowned && volumes_refused(volumes, join->name, why))
        join_finish(join, ST_CONFLICT, "%s", why);
    else
        submit(join, join->name, "replaced", decide_replaced);
}

/* Handles a volume that is already in the store, at the same address. */
static void keep(struct join *join)
{
    if (requests_zoning(join)) {
        submit(join, join->name, "zoning-changed", decide_zoning);
        return;
    }
    request_log_note_change(join->req, "unchanged", join->name);
    join_finish(join, ST_OK, "the volume is already in the store");
}

/* If ?zone or ?weight contradicts the volume's own option, ends the request and returns true. */
static bool refuse_conflict(struct join *join)
{
    const struct zoning *own = &join->own, *requested = &join->requested;
    char text[WEIGHT_TEXT];
    bool zone = own->zone[0] && (requested->zone[0] || join->clears_zone) &&
                strcmp(own->zone, requested->zone) != 0;
    bool weight = own->weight && requested->weight && own->weight != requested->weight;
    if (!zone && !weight)
        return false;

    join_finish(join, ST_CONFLICT,
                "the volume server runs with --%s %s, which takes precedence. Change or remove "
                "that option, and restart the volume server",
                zone ? "zone" : "weight", zone ? own->zone : zoning_weight_text(own, text));
    return true;
}

/* Adds a server whose identity is new or absent. Only its address can match an existing volume. */
static void add(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    if (volumes_at(volumes, join->address, join->name)) {
        (void)volumes_facts(volumes, join->name, &facts);
        bool differs = facts.id[0] && join->responds && strcmp(facts.id, join->id) != 0;
        if (differs && requests_zoning(join))
            join_finish(join, ST_CONFLICT,
                        "the server at this address has a different identity and is not used; see "
                        "larder-recovery(7), 'A volume is foreign'");
        else if (differs)
            join_finish(join, ST_OK,
                        "the volume is already in the store, but the server at its address has a "
                        "different identity and is not used; "
                        "see larder-recovery(7), 'A volume is foreign'");
        else
            keep(join);
    } else if (volumes_facts(volumes, join->address, &facts) && !facts.removed) {
        join_finish(join, ST_CONFLICT,
                    "%s is already the name of a volume, which has moved to %s. Use another "
                    "address or port for the new volume",
                    join->address, facts.address);
    } else if (!join->id[0] && has_stray_punctuation(join->address)) {
        join_finish(join, ST_BAD_REQUEST,
                    "%s was not added, because its host is not a valid name. Give only HOST:PORT, "
                    "without a field name or quotes, as in: curl -d localhost:3001",
                    join->address);
    } else {
        submit(join, join->address, "added", decide_new);
    }
}

/* Returns true, and explains why, if the server has or may have the old files of a volume that was
 * given up or replaced. No member has the server's identity. */
static bool is_stale(const struct join *join, const struct volume_report *report,
                     char why[VOLUMES_WHY])
{
    struct master *master = join->worker->master;
    if (!trust_may_judge_volumes(master) && !join->registers)
        return false;

    char name[VOLUME_NAME_MAX + 1];
    bool replaces = http_request_has(join->req, "replace");
    bool is_member = volumes_at(master->volumes, join->address, name);
    if (!replaces && is_member)
        return false; /* Nothing is added, and the health checks keep the server out. */

    if (!join->responds)
        return replaces && stale_may_appear(master, is_member ? name : join->address, why);
    return stale_was_given_up(master, report, why) ||
           stale_was_replaced(master, report, replaces, why);
}

/* Returns true if the request would add or replace a volume. `known` says whether a member has the
 * server's identity. */
static bool brings_new_disks(const struct join *join, bool known)
{
    char name[VOLUME_NAME_MAX + 1];
    return !known && (http_request_has(join->req, "replace") ||
                      !volumes_at(join->worker->master->volumes, join->address, name));
}

static void join_probed(struct join *join, const struct volume_report *report, enum status)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    char why[VOLUMES_WHY];

    join->responds = report->responded;
    join->unowned = report->owners && !report->owners->owner.store[0];
    memcpy(join->id, report->id, sizeof join->id);
    join->own = report->zoning;
    if (refuse_conflict(join))
        return;

    /* A volume that registers itself must be found at the address that it gives. */
    const char *claim = http_request_header(join->req, HEADER_IDENTITY);
    join->registers = claim != NULL;
    bool misplaced = claim && strlen(claim) == IDENTITY_SIZE && strcmp(claim, join->id) != 0;

    bool known = join->id[0] && volumes_with_id(volumes, join->id, join->name);
    if (known)
        (void)volumes_facts(volumes, join->name, &facts);
    bool is_new_server = !known && join->responds;

    if (report->release == RELEASE_REFUSED) {
        join_finish(join, ST_CONFLICT, "the volume server %s " RELEASE_REFUSAL ": upgrade it",
                    join->address);
    } else if (misplaced && join->responds) {
        join_finish(join, ST_CONFLICT, "a different server responds at %s (%s). Check --base",
                    join->address, join->id[0] ? join->id : "it has no identity");
    } else if (misplaced) {
        join_finish(join, ST_UNAVAILABLE, "the master got no response from %s: %s", join->address,
                    report->why[0] ? report->why : "check --base and the network");
    } else if (join->is_master) {
        join_finish(join, ST_CONFLICT, "the server at %s is a master, not a volume. Check the port",
                    join->address);
    } else if (is_new_server && !(report->features & FEATURE_VERSIONS) &&
               any_bucket_is_versioned(join->worker->master)) {
        webdav_explain_lack(join->address, "object versions", why, sizeof why);
        join_finish(join, ST_CONFLICT, "this store uses versioning, but %s", why);
    } else if (is_new_server && !(report->features & FEATURE_CLIENT_KEYS) &&
               index_has_encrypted(join->worker->master->index)) {
        webdav_explain_lack(join->address, "encrypted objects", why, sizeof why);
        join_finish(join, ST_CONFLICT, "this store uses SSE-C, but %s", why);
    } else if ((!known && is_stale(join, report, why)) ||
               (brings_new_disks(join, known) &&
                undeclared_refuse(join->worker->master, report, why))) {
        join_finish(join, ST_CONFLICT, "%s", why);
    } else if (known && strcmp(facts.address, join->address) != 0) {
        memcpy(join->old_address, facts.address, sizeof join->old_address);
        probe(join, join->old_address, join_probed_old);
    } else if (http_request_has(join->req, "replace")) {
        replace(join);
    } else if (known) {
        keep(join);
    } else if (is_barred(join)) {
        join_finish(join, ST_CONFLICT,
                    "this volume was removed from the store with 'larder remove-volume', so it "
                    "cannot register again. Stop it, or run 'larder add-volume %s' to add it back",
                    join->address);
    } else {
        add(join);
    }
}

/* --- Checking the old address --- */

/* Records the new address of a volume. --volumes may already have created a separate entry for that
 * address. Such an entry has never held an object, so it is removed first, and join_recorded() then
 * calls this function again. */
static void move(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    struct volume_facts facts;
    char name[VOLUME_NAME_MAX + 1];
    bool has_duplicate = volumes_at(volumes, join->address, name) &&
                         strcmp(name, join->name) != 0 && volumes_facts(volumes, name, &facts) &&
                         !facts.id[0] && volumes_state(volumes, name) == VOLUME_FOREIGN;
    if (has_duplicate)
        submit(join, name, NULL, decide_unlisted);
    else
        submit(join, join->name, "moved", decide_moved);
}

/*
 * Handles the probe of the old address:
 *
 * - If another identity responds, the volume has left.
 * - If the same identity responds, join_probed_again() decides.
 * - If the connection fails, the volume has left.
 * - A response timeout or a 5xx status proves nothing. The volume then counts as having left only
 *   if health checks have marked it down. Otherwise the request fails with 503, and the volume
 *   retries.
 */
static void join_probed_old(struct join *join, const struct volume_report *report, enum status st)
{
    bool gone = st == ST_UNAVAILABLE ||
                !volume_readable(volumes_state(join->worker->master->volumes, join->name));
    bool has_left = report->responded ? strcmp(report->id, join->id) != 0 : gone;
    if (has_left)
        move(join);
    else if (report->responded)
        loop_timer_set(join->timer, CONTACT_DELAY_MS);
    else
        join_finish(join, ST_UNAVAILABLE,
                    "the volume %s may still be running at %s; try again in a second", join->name,
                    join->old_address);
}

/*
 * Returns the first write stamp of the server's process, or 0. Each process writes a new stamp at
 * its start (volume/disk/write_stamp.h), so the stamp tells two processes apart.
 */
static uint64_t first_stamp(const struct volume_report *report)
{
    return report->subvolume_count ? report->subvolumes[0].stamps.first : 0;
}

static void retry_or_refuse(struct join *join)
{
    if (++join->probes < CONTACT_PROBES)
        loop_timer_set(join->timer, CONTACT_RETRY_MS);
    else
        join_finish(join, ST_CONFLICT,
                    "the volume %s is up at %s with the same identity. Stop one of the two: a copy "
                    "of a volume's directory cannot be added as a new volume",
                    join->name, join->old_address);
}

/*
 * Checks whether the new address leads to the process at the old address. A volume reports its
 * owner as active only if the owner has sent it a request within the last second. This master's
 * health checks go to the old address, so only the process there reports this master's epoch as
 * active.
 *
 * A second process on a copy of the directory reports the same during its first second, which is
 * why the first check waits CONTACT_DELAY_MS.
 */
static void join_probed_again(struct join *join, const struct volume_report *report, enum status)
{
    struct epoch epoch;
    bool same = false;
    if (index_epoch(join->worker->master->index, &epoch) && strcmp(report->id, join->id) == 0)
        for (size_t i = 0; report->owners && i < report->subvolume_count; i++)
            same = same || (report->owners[i].active &&
                            strcmp(report->owners[i].owner.epoch.id, epoch.id) == 0);

    join->stamp = first_stamp(report);
    if (same)
        probe(join, join->old_address, join_compare_stamps);
    else
        retry_or_refuse(join);
}

/*
 * Moves the volume if both addresses report the same first stamp. The check in join_probed_again()
 * is not enough, because a second process that has stalled may still be in its first second.
 */
static void join_compare_stamps(struct join *join, const struct volume_report *report, enum status)
{
    if (report->responded && first_stamp(report) == join->stamp)
        move(join);
    else
        retry_or_refuse(join);
}

/* --- Finishing --- */

static void finish_zoning(struct join *join)
{
    struct volume_facts facts;
    char weight[WEIGHT_TEXT];
    (void)volumes_facts(join->worker->master->volumes, join->name, &facts);
    const char *zone = facts.zoning.zone;
    (void)zoning_weight_text(&facts.zoning, weight);

    log_event(LOG_INFO, "volumes", "volume=%s event=%s zone=\"%s\" weight=%s", join->name,
              join->event, zone, weight);
    request_log_note_change(join->req, join->event, join->name);
    join_finish(join, ST_OK,
                "the volume is now in %s%s, with the weight %s; run 'larder rebalance' to move "
                "existing objects",
                *zone ? "the zone " : "its default zone", zone, weight);
}

/* Runs when the registry has applied or rejected the change. After a success, the next round of
 * health checks uses the new address and claims the volume's disks. */
static void join_recorded(void *arg, enum status st)
{
    struct join *join = arg;
    if (st == ST_CONFLICT) {
        join_finish(join, st, "another request changed the volume; try again");
    } else if (st) {
        join_finish(join, st, NULL);
    } else if (join->change.decide == decide_zoning) {
        finish_zoning(join);
    } else if (!join->event) { /* move() has removed the duplicate entry. */
        move(join);
    } else {
        log_event(LOG_INFO, "volumes", "volume=%s event=%s address=%s%s%s", join->change.name,
                  join->event, join->address, join->old_address[0] ? " before=" : "",
                  join->old_address);
        request_log_note_change(join->req, join->event, join->change.name);
        join->recorded_ms = loop_now_ms();
        join_settle(join);
    }
}

/* Handles the timer. Until the change is submitted, it repeats the probe. Afterwards, it checks
 * whether the disks have been claimed. */
static void join_due(void *arg)
{
    struct join *join = arg;
    if (join->event)
        join_settle(join);
    else
        probe(join, join->address, join_probed_again);
}

/* Waits until the volume's disks are claimed, so that the client can use the volume as soon as it
 * gets the response. The wait ends SETTLE_MS after the request arrived, because the volume may have
 * stalled, and after FOREIGN_MS if it is the wrong server or belongs to another store. */
static void join_settle(struct join *join)
{
    struct volumes *volumes = join->worker->master->volumes;
    const char *name = join->change.name;
    char why[VOLUMES_WHY];

    enum volume_state state = volumes_state(volumes, name);
    bool pending = join->responds && (state == VOLUME_DOWN || !volumes_are_claimed(volumes, name));
    const char *caveat = pending ? ", but not used yet. See 'larder status'" : "";
    uint64_t now = loop_now_ms();
    bool may_wait = now < join->arrived_ms + SETTLE_MS &&
                    (state != VOLUME_FOREIGN || now < join->recorded_ms + FOREIGN_MS);

    if (pending && may_wait)
        loop_timer_set(join->timer, SETTLE_POLL_MS);
    else if (join->old_address[0])
        join_finish(join, ST_OK, "the volume %s is now at %s%s", join->name, join->address, caveat);
    else if (volumes_refused(volumes, name, why))
        join_finish(join, ST_OK, "the volume is added, but not used: %s", why);
    else if (http_request_has(join->req, "replace"))
        join_finish(join, ST_OK, "the replacement volume is accepted%s", caveat);
    else if (join->responds)
        join_finish(join, ST_OK, "the volume is added%s", caveat);
    else
        join_finish(join, ST_OK,
                    "the volume is added, but does not respond yet. If the address is wrong, run "
                    "'larder remove-volume --lost %s'",
                    name);
}

/* Sends the response and frees `join`. If `format` is NULL, the default text for `st` is sent. */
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
