/*
 * This file sends the health checks of one volume, and maintains the owner file if the volume is a
 * WebDAV server. Each request is one of these steps:
 *
 * 1. HEALTH finds out what kind of server it is. A larder-volume stays at this step.
 * 2. IDENTITY reads the identity that a larder-volume may have left in the directory.
 * 3. READ reads the owner file. Before a claim, and always in a store with shards, it is preceded
 *    by a round of requests from plain_shards.c.
 * 4. WRITE writes the owner file, if claims_check() has called plain_owner_write(). READ and WRITE
 *    then alternate.
 *
 * WebDAV servers have no conditional PUT, so if two masters claim a volume at the same time, the
 * last write wins. Each master reads the file again a second later, when both writes have finished,
 * and uses the volume only if it finds its own claim. A master claims a volume or renews its claim
 * only if it has read the file within FRESH_MS. A release also reads the file first.
 *
 * The file has the usual owner line, followed by 0 to 63 spaces. An owner whose file has not
 * changed for two seconds counts as inactive. Because of step 2, a volume is still recognized if
 * nginx takes over the directory of a larder-volume, or vice versa.
 *
 * With shards, the files have the same names as on a larder-volume. To find all owners, read
 * `owner`, and then `owner.N` for each shard N other than 1 in the shard list. `owner` also records
 * the volume's store, so it remains when shard 1 leaves. Another shard that finds it missing first
 * writes a placeholder line, which is marked as released and has a TURN of all zeros. The
 * placeholder keeps no index of that store from claiming the volume.
 */
#include "master/volumes/owners/plain_owner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/owner.h"
#include "common/http/client/http_client.h"
#include "master/config.h"
#include "master/context.h"
#include "master/shards/map/shards.h"
#include "master/volumes/checks/probe.h"
#include "master/volumes/owners/plain_shards.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    /* The pause between requests. health_check.c sends requests only on its ticks, every 250 ms.
     * This pause is just under two ticks, so a request is sent every half second. */
    PERIOD_MS = 400,
    READ_BACK_MS = 1000, /* The time from writing a claim to reading it back. */
    FRESH_MS = 1000,     /* The longest time allowed between a READ and its WRITE. */
    /* No garbage is removed for this long after a claim. Another master may still be using the
     * volume, and needs time to notice the claim and stop. */
    CLEAN_MS = 10000,
    COUNTS = 64 /* The owner file ends with fewer spaces than this; see write_body(). */
};

enum step { HEALTH, IDENTITY, READ, WRITE };

struct plain_owner {
    struct worker *worker;
    char address[VOLUME_NAME_MAX + 1]; /* The address to which the state below applies. */
    enum step step;                    /* The step in progress, or the next one. */
    unsigned shard;                    /* The shard whose owner file is read and written. */
    struct plain_shards shards;
    /* The server denies access to the shard list, and so presumably to the shards' owner files
     * too. */
    bool hides_list;
    bool shards_read; /* The round of `shards` has been started for this READ. */
    /* The next WRITE creates the file `owner` instead of this shard's `owner.N`. `owner` is
     * normally shard 1's file, and says which store the volume belongs to. If this shard finds it
     * missing, this shard creates it, with a line that names the store but no epoch or master. */
    bool store_marker;
    unsigned leftovers; /* The number of files still to be deleted from a removed volume. */
    bool has_id;        /* IDENTITY has been done, and `id` has its result, which may be "". */
    /* This server has returned an owner file before. If it rejects the file later, that is a
     * failure, and no reason to use the server without an owner. */
    bool supports_owner;
    /* The HTTP status with which the server rejected the owner file, or 0. Such a server is used
     * without an owner. */
    int refused;
    bool refusal_logged;
    bool fresh;    /* The owner was read, and plain_owner_write() has not acted on it yet. */
    bool claiming; /* The pending or last write is a claim that has not been read back. */
    bool ours;     /* The last read found this master's line, and it is being renewed. */
    bool written;  /* This master has written the file, and has not seen another owner since. */
    char id[IDENTITY_SIZE + 1];
    struct buf text;     /* The content of the owner file when it was last read. */
    uint64_t changed_ms; /* When `text` last changed (loop_now_ms()). */
    /* These times are from loop_now_ms(): when the last request was sent, when the owner file was
     * last read, when the next request is due, and when the last claim began. */
    uint64_t sent_ms, read_ms, due_ms, claimed_ms;
    bool slow_read;                 /* The last read of the owner file took longer than FRESH_MS. */
    bool leaves;                    /* The release deletes the owner file. */
    unsigned released_shard;        /* The shard whose owner file is being released. */
    struct owner owner;             /* The owner that this master writes. */
    unsigned count;                 /* The number of calls of write_body(). */
    struct buf body;                /* The body of the PUT in progress. */
    struct http_call *release_call; /* The request that releases the volume, or NULL. */
};

struct plain_owner *plain_owner_new(struct worker *worker)
{
    struct plain_owner *plain = calloc(1, sizeof *plain);
    if (plain)
        plain->worker = worker;
    return plain;
}

void plain_owner_free(struct plain_owner *plain)
{
    if (!plain)
        return;
    if (plain->release_call)
        http_call_cancel(plain->release_call);
    plain_shards_free(&plain->shards);
    buf_free(&plain->text);
    buf_free(&plain->body);
    free(plain);
}

/* Returns true if this master may own volumes. In a cluster that is the leader, even before its
 * epoch has begun. */
static bool may_own(const struct master *master)
{
    return (!master->cluster || master_term(master)) && shards_self(master->shards);
}

/* --- Requests --- */

/* Builds the content of the owner file. A varying number of trailing spaces makes each write differ
 * from the last, which shows that the owner is active. A larder-volume that takes over the
 * directory ignores the spaces. */
static void write_body(struct plain_owner *plain)
{
    buf_clear(&plain->body);
    owner_write(&plain->owner, &plain->body);
    plain->count++;
    buf_addf(&plain->body, "%*s\n", (int)(plain->count % COUNTS), "");
}

/* Starts a request for a file in the volume's /.larder/. A PUT writes the owner line if the file is
 * an owner file, and otherwise the new shard list. Returns NULL if memory runs out. */
static struct http_call *start(struct plain_owner *plain, const char *method, const char *address,
                               const char *file,
                               void (*done)(void *arg, struct http_call *call, enum status st),
                               void *arg)
{
    unsigned timeout = plain->worker->master->config->voltimeout_ms;
    char path[sizeof "/.larder/" + OWNER_FILE_SIZE];
    (void)snprintf(path, sizeof path, "/.larder/%s", file);

    struct http_call_spec spec = {.method = method,
                                  .done = done,
                                  .arg = arg,
                                  .connect_timeout_ms = timeout,
                                  .timeout_ms = timeout};
    if (strcmp(method, "PUT") == 0) {
        const struct buf *body = owner_shard_of_file(file) ? &plain->body : &plain->shards.new_list;
        write_body(plain);
        spec.has_body = true;
        spec.body = buf_text(body);
        spec.body_length = (int64_t)body->len;
    }
    if (!buf_ok(&plain->body))
        return NULL;

    plain->sent_ms = loop_now_ms();
    return volume_request_at(plain->worker, address, path, SEND_ANONYMOUSLY, &spec);
}

/* Forgets what is known about the server, so that the next request is a HEALTH. */
static void reset(struct plain_owner *plain)
{
    plain->step = HEALTH;
    plain->has_id = plain->supports_owner = plain->claiming = plain->ours = false;
    plain->refused = 0;
    plain->shards_read = plain->written = plain->hides_list = false;
    plain->shards.step = PLAIN_DONE;
    plain_shards_free(&plain->shards);
}

static void read_for_release(struct plain_owner *plain);

/* Deletes the owner file of this shard, which has left the store. The remaining shards delete it
 * too, but this shard may have written it once more before it learnt that it had left. */
static void release_after_leaving(struct plain_owner *plain)
{
    if (plain->shard <= 1 || !plain->written || plain->release_call)
        return;

    plain->leftovers = 0;
    plain->leaves = true;
    plain->released_shard = plain->shard;
    read_for_release(plain);
}

struct http_call *
plain_owner_request(struct plain_owner *plain, const char *address, const char *id,
                    void (*done)(void *arg, struct http_call *call, enum status st), void *arg)
{
    char file[OWNER_FILE_SIZE];
    const struct master *master = plain->worker->master;
    unsigned shard = shards_self(master->shards);
    bool sharded = shards_active(master->shards);

    if (!shard && !strcmp(plain->address, address))
        release_after_leaving(plain);
    if (strcmp(plain->address, address) != 0 || plain->shard != shard) {
        plain->shard = shard;
        (void)snprintf(plain->address, sizeof plain->address, "%s", address);
        reset(plain);
    }

    if (plain->step >= READ && !may_own(plain->worker->master)) {
        plain->step = HEALTH; /* Another master maintains the owner file now. */
        plain->claiming = plain->ours = false;
    }

    /* A write must follow a recent read, so read the file again if that was too long ago. */
    if (plain->step == WRITE && loop_now_ms() - plain->read_ms > FRESH_MS) {
        plain->step = READ;
        plain->claiming = false;
    }

    /* Begin the round of plain_shards.c if this READ needs one. */
    if (plain->step != READ) {
        plain->shards_read = false;
        plain->shards.step = PLAIN_DONE;
    } else if (!plain->shards_read && (sharded || !plain->ours)) {
        plain->shards_read = true;
        plain_shards_begin(&plain->shards, sharded ? shard : 0);
    }

    if (plain->shards.step != PLAIN_DONE) {
        const char *method = plain_shards_request(&plain->shards, file);
        return start(plain, method, address, file, done, arg);
    }
    if (plain->step == HEALTH)
        return probe_start(plain->worker, address, id, done, arg);
    if (plain->step == IDENTITY)
        return start(plain, "GET", address, "id", done, arg);
    owner_file(plain->step == WRITE && plain->store_marker ? 1 : shard, file);
    return start(plain, plain->step == WRITE ? "PUT" : "GET", address, file, done, arg);
}

/* --- Responses --- */

/* Returns true if the status may mean that this server will never store the file, as opposed to a
 * temporary failure. */
static bool may_be_final(const struct plain_owner *plain, int status)
{
    return !plain->supports_owner && status != 408 && status != 429 &&
           (status < 500 || status == 501);
}

/* Handles a server that did not store or return the owner file. If that may be final, the server is
 * used without an owner from now on. */
static void refuse(struct plain_owner *plain, int status)
{
    plain->claiming = plain->ours = false;
    if (!may_be_final(plain, status))
        return;
    plain->refused = status;
    plain->step = HEALTH;
}

/* Logs, once, that the server rejects the owner file. Call this only for a server that is known to
 * be a WebDAV server, because a larder-volume rejects the file too. */
static void log_refusal(struct plain_owner *plain, const char *name)
{
    if (!plain->refusal_logged)
        log_event(LOG_WARN, "plain-owner",
                  "volume=%s event=no-owner status=%d error=\"this server does not store the file "
                  "/.larder/owner, so nothing stops another store, or an older copy of this index, "
                  "from using it\" advice=\"allow GET, PUT and DELETE of all files in /.larder/ "
                  "on it, then restart this master\"",
                  name, plain->refused);
    plain->refusal_logged = true;
}

/* Chooses the step that follows HEALTH or IDENTITY on a WebDAV server. */
static void step_from_health(struct plain_owner *plain, const char *name)
{
    if (!plain->has_id) {
        plain->step = IDENTITY;
    } else if (plain->refused) {
        log_refusal(plain, name);
    } else if (may_own(plain->worker->master)) {
        plain->step = READ;
        buf_clear(&plain->text);
    }
}

static void read_id(struct plain_owner *plain, const char *text, size_t len)
{
    bool valid = len >= IDENTITY_SIZE && strspn(text, "0123456789abcdef") == IDENTITY_SIZE;
    (void)snprintf(plain->id, sizeof plain->id, "%s", valid ? text : "");
    plain->has_id = true;
    plain->step = HEALTH;
}

/*
 * Stores the content of the owner file. Returns false if it may be outdated, so that no write may
 * rely on it.
 *
 * A response that arrives late may have waited while this master was frozen. But the server may
 * also just be slow, so a second late response with the same content is trusted.
 */
static bool note_content(struct plain_owner *plain, const char *text, size_t len)
{
    bool changed = len != plain->text.len || memcmp(text, buf_text(&plain->text), len) != 0;
    bool confirms = plain->slow_read && !changed;
    plain->read_ms = loop_now_ms();
    plain->slow_read = plain->read_ms - plain->sent_ms > FRESH_MS;

    if (changed) {
        plain->changed_ms = plain->read_ms;
        buf_clear(&plain->text);
        buf_add(&plain->text, text, len);
    }
    return confirms || !plain->slow_read;
}

/* Handles the response to READ. `ours` stays false until claims.c has judged the owner. If a claim
 * was written successfully but cannot be read back, the server does not store the file. */
static void read_owner(struct plain_owner *plain, int status, const char *text, size_t len)
{
    struct owner owner;
    bool claimed = plain->claiming;
    plain->fresh = note_content(plain, text, len);
    plain->claiming = plain->ours = false;

    bool owned = owner_parse(&owner, buf_text(&plain->text));
    plain->written = plain->written && (!owned || !strcmp(owner.epoch.id, plain->owner.epoch.id) ||
                                        plain->store_marker);

    if (owned || (plain->shard > 1 && plain_shards_first(&plain->shards)))
        plain->supports_owner = true;
    else if (claimed || (status != 200 && status != 404))
        refuse(plain, status);
}

/* Reports the volume as one disk, with the owner that was last read. */
static void report_owner(const struct plain_owner *plain, struct volume_report *report)
{
    report->subvolumes = calloc(1, sizeof *report->subvolumes);
    report->owners = calloc(1, sizeof *report->owners);
    if (!report->subvolumes || !report->owners) {
        report->waits = true;
        return;
    }

    report->recent = loop_now_ms() - plain->claimed_ms < CLEAN_MS;
    report->subvolume_count = 1;
    report->subvolumes->state = VOLUME_UP;
    /* Without an owner, `store` stays "". */
    (void)!owner_parse(&report->owners->owner, buf_text(&plain->text));
    report->owners->active = loop_now_ms() - plain->changed_ms < PLAIN_INACTIVE_MS;
    plain_shards_report(&plain->shards, report);
}

/* Handles a response in the round of plain_shards.c. Returns false if the server counts as
 * unresponsive. A write that fails, for example on a full disk, is ignored, because a later round
 * repeats it. */
static bool read_shards(struct plain_owner *plain, int status, const char *text)
{
    bool transient = status == 408 || status == 429 || (status >= 500 && status != 501);
    bool has_failed = !status || (transient && plain->shards.step >= PLAIN_LIST);
    if (!has_failed) {
        if (plain->shards.step == PLAIN_LIST)
            plain->hides_list = status != 200 && status != 404;
        plain_shards_advance(&plain->shards, text);
        return true;
    }

    plain->shards_read = plain->claiming = false;
    plain->shards.step = PLAIN_DONE;
    return false;
}

bool plain_owner_read(struct plain_owner *plain, const char *name, struct volume_report *report,
                      struct http_call *call, enum status st)
{
    int status = st ? 0 : http_call_status(call);
    size_t len = 0;
    const char *text = status == 200 ? http_call_body(call, &len) : "";
    enum step step = plain->step;
    plain->due_ms = 0;

    if (!st && probe_is_master(call)) {
        reset(plain);
        probe_read(report, call, st);
        return true;
    }

    /* During a round of plain_shards.c, there is a report only if the server has failed. That
     * report is empty, which means "no response". */
    if (plain->shards.step != PLAIN_DONE)
        return !read_shards(plain, status, text);

    plain->shards_read = false;
    if (step == HEALTH) {
        probe_read(report, call, st);
        if (report->kind == VOLUME_LARDER)
            reset(plain);
        if (!report->responded || report->kind == VOLUME_LARDER)
            return true;
        step_from_health(plain, name);
    } else if (st ||
               (step != WRITE && status != 200 && status != 404 && !may_be_final(plain, status))) {
        /* The check has failed. An error status for WRITE does not count, because a full disk is
         * still readable. */
        plain->step = step == WRITE ? READ : step;
        if (status / 100 == 4) /* The server may have been replaced by a larder-volume. */
            plain->step = HEALTH;
        plain->claiming = false;
        return true;
    } else if (step == IDENTITY) {
        read_id(plain, text, len);
        step_from_health(plain, name);
    } else if (step == READ) {
        read_owner(plain, status, text, len);
    } else {
        plain->step = READ;
        if (plain->claiming && status / 100 != 2)
            refuse(plain, status);
    }

    /* If a new step has begun, there is no report yet, and its request is sent at once. A WRITE is
     * followed by a pause instead. */
    if (plain->step != step && step != WRITE)
        return false;

    report->responded = true;
    report->kind = VOLUME_PLAIN;
    report->lacks_shards = plain->hides_list || plain->refused;
    report->sharing->shard = plain->shard;
    memcpy(report->id, plain->id, sizeof report->id);
    if (plain->step == READ) {
        plain->due_ms = loop_now_ms() + (plain->claiming ? READ_BACK_MS : PERIOD_MS);
        report_owner(plain, report);
    }
    return true;
}

/* --- Decisions of claims.c --- */

void plain_owner_write(struct plain_owner *plain, const struct owner *owner, bool claiming)
{
    if (!plain->fresh)
        return;

    plain->fresh = false;
    plain->written = true;
    plain->owner = *owner;
    plain->store_marker = plain->shard > 1 && !plain_shards_first(&plain->shards);
    if (plain->store_marker) {
        plain->owner.epoch = (struct epoch){.id = OWNER_NO_EPOCH};
        (void)snprintf(plain->owner.master, sizeof plain->owner.master, OWNER_RELEASED);
    }

    plain->claiming = claiming;
    plain->ours = !claiming;
    if (claiming)
        plain->claimed_ms = loop_now_ms();
    plain->step = WRITE;
}

void plain_owner_set_list(struct plain_owner *plain, const char *list)
{
    buf_clear(&plain->shards.new_list);
    buf_addf(&plain->shards.new_list, "%s\n", list);
}

bool plain_owner_is_due(const struct plain_owner *plain)
{
    return loop_now_ms() >= plain->due_ms;
}

bool plain_owner_has_claim(const struct plain_owner *plain)
{
    return plain->claiming && plain->step == WRITE;
}

/* --- Releasing the volume --- */

/* Handles the response to a release, and deletes the next of the `leftovers`, if any. */
static void released(void *arg, struct http_call *call, enum status st)
{
    struct plain_owner *plain = arg;
    int status = st ? 0 : http_call_status(call);
    plain->release_call = NULL;

    if (plain->leftovers) {
        plain->leftovers--;
        const char *file = plain->leftovers ? OWNER_FILE : OWNER_LIST_FILE;
        plain->release_call = start(plain, "DELETE", plain->address, file, released, plain);
    }

    if (status / 100 != 2 && status != 404)
        log_event(LOG_WARN, "plain-owner",
                  "volume=%s event=not-let-go status=%d error=\"%s\" advice=\"the next master will "
                  "wait two seconds before it claims the volume\"",
                  plain->owner.location, status,
                  st == ST_UNAVAILABLE ? "no response" : status_text(st ? st : ST_PEER));
}

/* Handles the read that precedes a release. It deletes the owner file or marks it as released,
 * unless another master has claimed the volume since the previous read. */
static void release_if_ours(void *arg, struct http_call *call, enum status st)
{
    struct plain_owner *plain = arg;
    char file[OWNER_FILE_SIZE];
    struct owner found;
    size_t len = 0;
    int status = st ? 0 : http_call_status(call);
    const char *text = status == 200 ? http_call_body(call, &len) : "";
    plain->release_call = NULL;

    if (status != 200 && status != 404) {
        plain->leftovers = 0;
        released(plain, call, st);
        return;
    }

    if (owner_parse(&found, text) && strcmp(found.epoch.id, plain->owner.epoch.id) != 0 &&
        strcmp(text, buf_text(&plain->text)) != 0)
        return;

    owner_file(plain->released_shard, file);
    bool is_fresh = note_content(plain, text, len);
    if (!is_fresh)
        read_for_release(plain);
    else if (plain->leaves || status == 200)
        plain->release_call =
            start(plain, plain->leaves ? "DELETE" : "PUT", plain->address, file, released, plain);
}

static void read_for_release(struct plain_owner *plain)
{
    char file[OWNER_FILE_SIZE];
    owner_file(plain->released_shard, file);
    plain->release_call = start(plain, "GET", plain->address, file, release_if_ours, plain);
}

void plain_owner_end(struct plain_owner *plain, bool leaves)
{
    /* The shards' common files are deleted only if the volume leaves a store with shards, and does
     * not belong to another store by now. `written` is enough to release a volume that leaves, or
     * whose last read was too slow to confirm the owner. */
    bool shared = leaves && shards_active(plain->worker->master->shards);
    bool ours = plain->ours || (plain->written && (leaves || plain->slow_read));
    const struct owner *first = plain_shards_first(&plain->shards);
    shared = shared && (!first || strcmp(first->store, plain->owner.store) == 0);
    if (!ours || plain->release_call || !may_own(plain->worker->master))
        return;

    plain->ours = plain->claiming = plain->written = false;
    if (!shared)
        plain->leftovers = 0;
    else if (plain->shard > 1)
        plain->leftovers = 2; /* OWNER_FILE, then OWNER_LIST_FILE. */
    else
        plain->leftovers = 1; /* Only OWNER_LIST_FILE. */

    plain->step = HEALTH;
    plain->leaves = leaves;
    plain->released_shard = plain->shard;
    (void)snprintf(plain->owner.master, sizeof plain->owner.master, OWNER_RELEASED);
    read_for_release(plain);
}

bool plain_owner_is_idle(const struct plain_owner *plain)
{
    return !plain->release_call;
}
