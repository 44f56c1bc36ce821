/*
 * This file sends the health checks of one volume, and maintains the owner file if the volume is a
 * WebDAV server. Each request is one of these steps:
 *
 * 1. HEALTH finds out what kind of server it is. A larder-volume stays at this step.
 * 2. IDENTITY reads the identity that a larder-volume may have left in the directory.
 * 3. READ reads the owner file. Before a claim, and always in a store with shards, it is preceded
 *    by a round of requests from webdav_shards.c.
 * 4. WRITE writes the owner file, if claims_check() has called webdav_owner_write(). READ and WRITE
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
#include "master/volumes/owners/webdav_owner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/owner.h"
#include "common/http/client/http_client.h"
#include "master/config.h"
#include "master/context.h"
#include "master/shards/map/shards.h"
#include "master/volumes/checks/probe.h"
#include "master/volumes/owners/webdav_shards.h"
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

/* What is known about the server. Each state includes those before it. */
enum server {
    UNIDENTIFIED,
    IDENTIFIED, /* IDENTITY has been done, and `id` has its result, which may be "". */
    /* The server has returned an owner file. If it rejects the file later, that is a failure, and
     * no reason to use the server without an owner. */
    STORES_OWNER
};

/* This master's hold on the volume. */
enum hold {
    NOT_WRITTEN, /* This master has not written the owner file, or has seen another owner since. */
    WRITTEN,     /* It has written the file, but is neither claiming nor renewing now. */
    CLAIMING,    /* The pending or last write is a claim that has not been read back. */
    RENEWING     /* The last read found this master's line, and it is being renewed. */
};

/* The requests that release the volume. */
struct releasing {
    enum { MARK_AS_RELEASED, DELETE_FILE } action; /* What happens to the owner file. */
    unsigned shard;                                /* The shard whose owner file that is. */
    unsigned leftovers;     /* The number of files still to be deleted from a removed volume. */
    struct http_call *call; /* The request in progress, or NULL. */
};

struct webdav_owner {
    struct worker *worker;
    char address[VOLUME_NAME_MAX + 1]; /* The address to which the state below applies. */
    enum step step;                    /* The step in progress, or the next one. */
    enum server server;
    enum hold hold;
    unsigned shard; /* The shard whose owner file is read and written. */
    struct webdav_shards shards;
    /* The server denies access to the shard list, and so presumably to the shards' owner files
     * too. */
    bool hides_list;
    bool shards_read; /* The round of `shards` has been started for this READ. */
    /* The next WRITE creates the file `owner` instead of this shard's `owner.N`. `owner` is
     * normally shard 1's file, and says which store the volume belongs to. If this shard finds it
     * missing, this shard creates it, with a line that names the store but no epoch or master. */
    bool store_marker;
    /* The HTTP status with which the server rejected the owner file, or 0. Such a server is used
     * without an owner. */
    int refused;
    bool refusal_logged;
    bool fresh; /* The owner was read, and webdav_owner_write() has not acted on it yet. */
    char id[IDENTITY_SIZE + 1];
    struct buf text;     /* The content of the owner file when it was last read. */
    uint64_t changed_ms; /* When `text` last changed (loop_now_ms()). */
    /* These times are from loop_now_ms(): when the last request was sent, when the owner file was
     * last read, when the next request is due, and when the last claim began. */
    uint64_t sent_ms, read_ms, due_ms, claimed_ms;
    bool slow_read;     /* The last read of the owner file took longer than FRESH_MS. */
    struct owner owner; /* The owner that this master writes. */
    unsigned count;     /* The number of calls of write_body(). */
    struct buf body;    /* The body of the PUT in progress. */
    struct releasing release;
};

struct webdav_owner *webdav_owner_new(struct worker *worker)
{
    struct webdav_owner *webdav = xcalloc(1, sizeof *webdav);
    webdav->worker = worker;
    return webdav;
}

void webdav_owner_free(struct webdav_owner *webdav)
{
    if (webdav->release.call)
        http_call_cancel(webdav->release.call);
    webdav_shards_free(&webdav->shards);
    buf_free(&webdav->text);
    buf_free(&webdav->body);
    free(webdav);
}

/* Returns true if this master may own volumes. In a cluster that is the leader, even before its
 * epoch has begun. */
static bool may_own(const struct master *master)
{
    return (!master->cluster || master_term(master)) && shards_self(master->shards);
}

/* Gives up a claim that has not been read back. */
static void drop_claim(struct webdav_owner *webdav)
{
    if (webdav->hold == CLAIMING)
        webdav->hold = WRITTEN;
}

/* Stops claiming or renewing, until claims.c decides to write again. */
static void stop_writing(struct webdav_owner *webdav)
{
    if (webdav->hold != NOT_WRITTEN)
        webdav->hold = WRITTEN;
}

/* --- Requests --- */

/* Builds the content of the owner file. A varying number of trailing spaces makes each write differ
 * from the last, which shows that the owner is active. A larder-volume that takes over the
 * directory ignores the spaces. */
static void write_body(struct webdav_owner *webdav)
{
    buf_clear(&webdav->body);
    owner_write(&webdav->owner, &webdav->body);
    webdav->count++;
    buf_addf(&webdav->body, "%*s\n", (int)(webdav->count % COUNTS), "");
}

/* Starts a request for a file in the volume's /.larder/. A PUT writes the owner line if the file is
 * an owner file, and otherwise the new shard list. */
static struct http_call *start(struct webdav_owner *webdav, const char *method, const char *address,
                               const char *file,
                               void (*done)(void *arg, struct http_call *call, enum status st),
                               void *arg)
{
    unsigned timeout = webdav->worker->master->config->voltimeout_ms;
    char path[sizeof "/.larder/" + OWNER_FILE_SIZE];
    (void)snprintf(path, sizeof path, "/.larder/%s", file);

    struct http_call_spec spec = {.method = method,
                                  .done = done,
                                  .arg = arg,
                                  .connect_timeout_ms = timeout,
                                  .timeout_ms = timeout};
    if (strcmp(method, "PUT") == 0) {
        const struct buf *body =
            owner_shard_of_file(file) ? &webdav->body : &webdav->shards.new_list;
        write_body(webdav);
        spec.has_body = true;
        spec.body = buf_text(body);
        spec.body_length = (int64_t)body->len;
    }

    webdav->sent_ms = loop_now_ms();
    return volume_request_at(webdav->worker, address, path, SEND_ANONYMOUSLY, &spec);
}

/* Forgets what is known about the server, so that the next request is a HEALTH. */
static void reset(struct webdav_owner *webdav)
{
    webdav->step = HEALTH;
    webdav->server = UNIDENTIFIED;
    webdav->hold = NOT_WRITTEN;
    webdav->refused = 0;
    webdav->shards_read = webdav->hides_list = false;
    webdav->shards.step = WEBDAV_DONE;
    webdav_shards_free(&webdav->shards);
}

static void read_for_release(struct webdav_owner *webdav);

/* Deletes the owner file of this shard, which has left the store. The remaining shards delete it
 * too, but this shard may have written it once more before it learnt that it had left. */
static void release_after_leaving(struct webdav_owner *webdav)
{
    if (webdav->shard <= 1 || webdav->hold == NOT_WRITTEN || webdav->release.call)
        return;

    webdav->release.leftovers = 0;
    webdav->release.action = DELETE_FILE;
    webdav->release.shard = webdav->shard;
    read_for_release(webdav);
}

struct http_call *
webdav_owner_request(struct webdav_owner *webdav, const char *address, const char *id,
                     void (*done)(void *arg, struct http_call *call, enum status st), void *arg)
{
    char file[OWNER_FILE_SIZE];
    const struct master *master = webdav->worker->master;
    unsigned shard = shards_self(master->shards);
    bool sharded = shards_active(master->shards);

    if (!shard && !strcmp(webdav->address, address))
        release_after_leaving(webdav);
    if (strcmp(webdav->address, address) != 0 || webdav->shard != shard) {
        webdav->shard = shard;
        (void)snprintf(webdav->address, sizeof webdav->address, "%s", address);
        reset(webdav);
    }

    if (webdav->step >= READ && !may_own(webdav->worker->master)) {
        webdav->step = HEALTH; /* Another master maintains the owner file now. */
        stop_writing(webdav);
    }

    /* A write must follow a recent read, so read the file again if that was too long ago. */
    if (webdav->step == WRITE && loop_now_ms() - webdav->read_ms > FRESH_MS) {
        webdav->step = READ;
        drop_claim(webdav);
    }

    /* Begin the round of webdav_shards.c if this READ needs one. */
    if (webdav->step != READ) {
        webdav->shards_read = false;
        webdav->shards.step = WEBDAV_DONE;
    } else if (!webdav->shards_read && (sharded || webdav->hold != RENEWING)) {
        webdav->shards_read = true;
        webdav_shards_begin(&webdav->shards, sharded ? shard : 0);
    }

    if (webdav->shards.step != WEBDAV_DONE) {
        const char *method = webdav_shards_request(&webdav->shards, file);
        return start(webdav, method, address, file, done, arg);
    }
    if (webdav->step == HEALTH)
        return probe_start(webdav->worker, address, id, done, arg);
    if (webdav->step == IDENTITY)
        return start(webdav, "GET", address, "id", done, arg);
    owner_file(webdav->step == WRITE && webdav->store_marker ? 1 : shard, file);
    return start(webdav, webdav->step == WRITE ? "PUT" : "GET", address, file, done, arg);
}

/* --- Responses --- */

/* Returns true if the status may mean that this server will never store the file, as opposed to a
 * temporary failure. */
static bool may_be_final(const struct webdav_owner *webdav, int status)
{
    return webdav->server != STORES_OWNER && status != 408 && status != 429 &&
           (status < 500 || status == 501);
}

/* Handles a server that did not store or return the owner file. If that may be final, the server is
 * used without an owner from now on. */
static void refuse(struct webdav_owner *webdav, int status)
{
    stop_writing(webdav);
    if (!may_be_final(webdav, status))
        return;
    webdav->refused = status;
    webdav->step = HEALTH;
}

/* Logs, once, that the server rejects the owner file. Call this only for a server that is known to
 * be a WebDAV server, because a larder-volume rejects the file too. */
static void log_refusal(struct webdav_owner *webdav, const char *name)
{
    if (!webdav->refusal_logged)
        log_event(LOG_WARN, "plain-owner",
                  "volume=%s event=no-owner status=%d error=\"this server does not store the file "
                  "/.larder/owner, so nothing stops another store, or an older copy of this index, "
                  "from using it\" advice=\"allow GET, PUT and DELETE of all files in /.larder/ "
                  "on it, then restart this master\"",
                  name, webdav->refused);
    webdav->refusal_logged = true;
}

/* Chooses the step that follows HEALTH or IDENTITY on a WebDAV server. */
static void step_from_health(struct webdav_owner *webdav, const char *name)
{
    if (webdav->server == UNIDENTIFIED) {
        webdav->step = IDENTITY;
    } else if (webdav->refused) {
        log_refusal(webdav, name);
    } else if (may_own(webdav->worker->master)) {
        webdav->step = READ;
        buf_clear(&webdav->text);
    }
}

static void read_id(struct webdav_owner *webdav, const char *text, size_t len)
{
    bool valid = len >= IDENTITY_SIZE && strspn(text, "0123456789abcdef") == IDENTITY_SIZE;
    (void)snprintf(webdav->id, sizeof webdav->id, "%s", valid ? text : "");
    webdav->server = IDENTIFIED;
    webdav->step = HEALTH;
}

/*
 * Stores the content of the owner file. Returns false if it may be outdated, so that no write may
 * rely on it.
 *
 * A response that arrives late may have waited while this master was frozen. But the server may
 * also just be slow, so a second late response with the same content is trusted.
 */
static bool note_content(struct webdav_owner *webdav, const char *text, size_t len)
{
    bool changed = len != webdav->text.len || memcmp(text, buf_text(&webdav->text), len) != 0;
    bool confirms = webdav->slow_read && !changed;
    webdav->read_ms = loop_now_ms();
    webdav->slow_read = webdav->read_ms - webdav->sent_ms > FRESH_MS;

    if (changed) {
        webdav->changed_ms = webdav->read_ms;
        buf_clear(&webdav->text);
        buf_add(&webdav->text, text, len);
    }
    return confirms || !webdav->slow_read;
}

/* Handles the response to READ. Nothing is renewed until claims.c has judged the owner. If a claim
 * was written successfully but cannot be read back, the server does not store the file. */
static void read_owner(struct webdav_owner *webdav, int status, const char *text, size_t len)
{
    struct owner owner;
    bool claimed = webdav->hold == CLAIMING;
    webdav->fresh = note_content(webdav, text, len);
    stop_writing(webdav);

    bool owned = owner_parse(&owner, buf_text(&webdav->text));
    if (owned && strcmp(owner.epoch.id, webdav->owner.epoch.id) != 0 && !webdav->store_marker)
        webdav->hold = NOT_WRITTEN;

    if (owned || (webdav->shard > 1 && webdav_shards_first(&webdav->shards)))
        webdav->server = STORES_OWNER;
    else if (claimed || (status != 200 && status != 404))
        refuse(webdav, status);
}

/* Reports the volume as one disk, with the owner that was last read. */
static void report_owner(const struct webdav_owner *webdav, struct volume_report *report)
{
    report->subvolumes = xcalloc(1, sizeof *report->subvolumes);
    report->owners = xcalloc(1, sizeof *report->owners);
    report->recent = loop_now_ms() - webdav->claimed_ms < CLEAN_MS;
    report->subvolume_count = 1;
    report->subvolumes->state = VOLUME_UP;
    /* Without an owner, `store` stays "". */
    (void)owner_parse(&report->owners->owner, buf_text(&webdav->text));
    report->owners->active = loop_now_ms() - webdav->changed_ms < WEBDAV_INACTIVE_MS;
    webdav_shards_report(&webdav->shards, report);
}

/* Handles a response in the round of webdav_shards.c. Returns false if the server counts as
 * unresponsive. A write that fails, for example on a full disk, is ignored, because a later round
 * repeats it. */
static bool read_shards(struct webdav_owner *webdav, int status, const char *text)
{
    bool transient = status == 408 || status == 429 || (status >= 500 && status != 501);
    bool has_failed = !status || (transient && webdav->shards.step >= WEBDAV_LIST);
    if (!has_failed) {
        if (webdav->shards.step == WEBDAV_LIST)
            webdav->hides_list = status != 200 && status != 404;
        webdav_shards_advance(&webdav->shards, text);
        return true;
    }

    webdav->shards_read = false;
    drop_claim(webdav);
    webdav->shards.step = WEBDAV_DONE;
    return false;
}

bool webdav_owner_read(struct webdav_owner *webdav, const char *name, struct volume_report *report,
                       struct http_call *call, enum status st)
{
    int status = st ? 0 : http_call_status(call);
    size_t len = 0;
    const char *text = status == 200 ? http_call_body(call, &len) : "";
    enum step step = webdav->step;
    webdav->due_ms = 0;

    if (!st && probe_is_master(call)) {
        reset(webdav);
        probe_read(report, call, st);
        return true;
    }

    /* During a round of webdav_shards.c, there is a report only if the server has failed. That
     * report is empty, which means "no response". */
    if (webdav->shards.step != WEBDAV_DONE)
        return !read_shards(webdav, status, text);

    webdav->shards_read = false;
    if (step == HEALTH) {
        probe_read(report, call, st);
        if (report->kind == VOLUME_LARDER)
            reset(webdav);
        if (!report->responded || report->kind == VOLUME_LARDER)
            return true;
        step_from_health(webdav, name);
    } else if (st ||
               (step != WRITE && status != 200 && status != 404 && !may_be_final(webdav, status))) {
        /* The check has failed. An error status for WRITE does not count, because a full disk is
         * still readable. */
        webdav->step = step == WRITE ? READ : step;
        if (status / 100 == 4) /* The server may have been replaced by a larder-volume. */
            webdav->step = HEALTH;
        drop_claim(webdav);
        return true;
    } else if (step == IDENTITY) {
        read_id(webdav, text, len);
        step_from_health(webdav, name);
    } else if (step == READ) {
        read_owner(webdav, status, text, len);
    } else {
        webdav->step = READ;
        if (webdav->hold == CLAIMING && status / 100 != 2)
            refuse(webdav, status);
    }

    /* If a new step has begun, there is no report yet, and its request is sent at once. A WRITE is
     * followed by a pause instead. */
    if (webdav->step != step && step != WRITE)
        return false;

    report->responded = true;
    report->kind = VOLUME_WEBDAV;
    report->lacks_shards = webdav->hides_list || webdav->refused;
    report->sharing->shard = webdav->shard;
    memcpy(report->id, webdav->id, sizeof report->id);
    if (webdav->step == READ) {
        webdav->due_ms = loop_now_ms() + (webdav->hold == CLAIMING ? READ_BACK_MS : PERIOD_MS);
        report_owner(webdav, report);
    }
    return true;
}

/* --- Decisions of claims.c --- */

void webdav_owner_write(struct webdav_owner *webdav, const struct owner *owner, bool claiming)
{
    if (!webdav->fresh)
        return;

    webdav->fresh = false;
    webdav->owner = *owner;
    webdav->store_marker = webdav->shard > 1 && !webdav_shards_first(&webdav->shards);
    if (webdav->store_marker) {
        webdav->owner.epoch = (struct epoch){.id = OWNER_NO_EPOCH};
        (void)snprintf(webdav->owner.master, sizeof webdav->owner.master, OWNER_RELEASED);
    }

    webdav->hold = claiming ? CLAIMING : RENEWING;
    if (claiming)
        webdav->claimed_ms = loop_now_ms();
    webdav->step = WRITE;
}

void webdav_owner_set_list(struct webdav_owner *webdav, const char *list)
{
    buf_clear(&webdav->shards.new_list);
    buf_addf(&webdav->shards.new_list, "%s\n", list);
}

bool webdav_owner_is_due(const struct webdav_owner *webdav)
{
    return loop_now_ms() >= webdav->due_ms;
}

bool webdav_owner_has_claim(const struct webdav_owner *webdav)
{
    return webdav->hold == CLAIMING && webdav->step == WRITE;
}

/* --- Releasing the volume --- */

/* Handles the response to a release, and deletes the next of the release's leftovers, if any. */
static void released(void *arg, struct http_call *call, enum status st)
{
    struct webdav_owner *webdav = arg;
    int status = st ? 0 : http_call_status(call);
    webdav->release.call = NULL;

    if (webdav->release.leftovers) {
        webdav->release.leftovers--;
        const char *file = webdav->release.leftovers ? OWNER_FILE : OWNER_LIST_FILE;
        webdav->release.call = start(webdav, "DELETE", webdav->address, file, released, webdav);
    }

    if (status / 100 != 2 && status != 404)
        log_event(LOG_WARN, "plain-owner",
                  "volume=%s event=not-let-go status=%d error=\"%s\" advice=\"the next master will "
                  "wait two seconds before it claims the volume\"",
                  webdav->owner.location, status,
                  st == ST_UNAVAILABLE ? "no response" : status_text(st ? st : ST_PEER));
}

/* Handles the read that precedes a release. It deletes the owner file or marks it as released,
 * unless another master has claimed the volume since the previous read. */
static void release_if_ours(void *arg, struct http_call *call, enum status st)
{
    struct webdav_owner *webdav = arg;
    char file[OWNER_FILE_SIZE];
    struct owner found;
    size_t len = 0;
    int status = st ? 0 : http_call_status(call);
    const char *text = status == 200 ? http_call_body(call, &len) : "";
    webdav->release.call = NULL;

    if (status != 200 && status != 404) {
        webdav->release.leftovers = 0;
        released(webdav, call, st);
        return;
    }

    if (owner_parse(&found, text) && strcmp(found.epoch.id, webdav->owner.epoch.id) != 0 &&
        strcmp(text, buf_text(&webdav->text)) != 0)
        return;

    owner_file(webdav->release.shard, file);
    bool deletes = webdav->release.action == DELETE_FILE;
    bool is_fresh = note_content(webdav, text, len);
    if (!is_fresh)
        read_for_release(webdav);
    else if (deletes || status == 200)
        webdav->release.call =
            start(webdav, deletes ? "DELETE" : "PUT", webdav->address, file, released, webdav);
}

static void read_for_release(struct webdav_owner *webdav)
{
    char file[OWNER_FILE_SIZE];
    owner_file(webdav->release.shard, file);
    webdav->release.call = start(webdav, "GET", webdav->address, file, release_if_ours, webdav);
}

void webdav_owner_end(struct webdav_owner *webdav, bool leaves)
{
    /* The shards' common files are deleted only if the volume leaves a store with shards, and does
     * not belong to another store by now. An earlier write is enough to release a volume that
     * leaves, or whose last read was too slow to confirm the owner. */
    bool shared = leaves && shards_active(webdav->worker->master->shards);
    bool ours =
        webdav->hold == RENEWING || (webdav->hold != NOT_WRITTEN && (leaves || webdav->slow_read));
    const struct owner *first = webdav_shards_first(&webdav->shards);
    shared = shared && (!first || strcmp(first->store, webdav->owner.store) == 0);
    if (!ours || webdav->release.call || !may_own(webdav->worker->master))
        return;

    webdav->hold = NOT_WRITTEN;
    if (!shared)
        webdav->release.leftovers = 0;
    else if (webdav->shard > 1)
        webdav->release.leftovers = 2; /* OWNER_FILE, then OWNER_LIST_FILE. */
    else
        webdav->release.leftovers = 1; /* Only OWNER_LIST_FILE. */

    webdav->step = HEALTH;
    webdav->release.action = leaves ? DELETE_FILE : MARK_AS_RELEASED;
    webdav->release.shard = webdav->shard;
    (void)snprintf(webdav->owner.master, sizeof webdav->owner.master, OWNER_RELEASED);
    read_for_release(webdav);
}

bool webdav_owner_is_idle(const struct webdav_owner *webdav)
{
    return !webdav->release.call;
}
