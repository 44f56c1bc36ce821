/*
 * The path: HEALTH (a plain server?) → IDENTITY (a larder-volume had this directory before?) → READ
 * (whose is it?) → claims_look() → plain_owner_write() → WRITE → READ → WRITE …
 * Before a claim, and always in a store with shards, READ begins with a round of plain_shards.c.
 *
 * There is no conditional PUT, so of two masters that claim a volume at the same time the last one
 * wins: both read it again a second later, when neither has a claim under way any more, and only
 * who finds its own then uses the volume. Who has not read it lately does not write, either.
 */
#include "master/volumes/plain_owner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/owner.h"
#include "common/http/http_client.h"
#include "master/config.h"
#include "master/context.h"
#include "master/shards/map/shards.h"
#include "master/volumes/plain_shards.h"
#include "master/volumes/probe.h"
#include "master/volumes/reach.h"
#include "master/volumes/volumes.h"

enum {
    PERIOD_MS = 400,     /* a little less than two of health.c's */
    READ_BACK_MS = 1000, /* from a claim until it is read */
    FRESH_MS = 1000,     /* what was read may be acted on for so long */
    CLEAN_MS = 10000,    /* from a claim until garbage is removed: others have noticed it by then */
    COUNTS = 64
};

enum step { HEALTH, IDENTITY, READ, WRITE };

struct plain_owner {
    struct worker *worker;
    char address[VOLUME_NAME_MAX + 1]; /* of which all below is known */
    enum step step;                    /* the next request, or the one under way */
    unsigned shard;                    /* whose owner is read and written */
    struct plain_shards shards;
    bool hides_list;    /* of the shards; and so their owners, which the same rule would allow */
    bool shards_read;   /* this READ has had its round of `shards` */
    bool store_marker;  /* the claim is for the store, not yet for this shard: it goes to `owner` */
    unsigned leftovers; /* files still to be removed from a volume that has left */
    bool has_id;
    bool supports_owner; /* an owner was read there once: it is never used without */
    int refused; /* status by which the server did not take the file: it is used without; 0: none */
    bool refusal_logged; /* … which was logged */
    bool fresh;          /* the owner was read, and nothing was decided about it yet */
    bool claiming; /* what was written last, or is to be, is a claim that was not read again yet */
    bool ours;
    bool written; /* by this master, and no other was read there since */
    char id[IDENTITY_SIZE + 1];
    struct buf text;     /* of the owner, as it was read */
    uint64_t changed_ms; /* of loop_now_ms(): it was another text before */
    uint64_t read_ms, due_ms, claimed_ms;
    struct owner owner; /* this master's */
    unsigned count;
    struct buf body;                /* of the PUT under way */
    struct http_call *release_call; /* that lets go of the volume; NULL: none */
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

/* Of several masters the owner is the one that writes, already before its turn has begun. */
static bool may_own(const struct master *master)
{
    return (!master->cluster || master_term(master)) && shards_self(master->shards);
}

/* --- asking --- */

/* The count stands behind the line as so many spaces: larder's volumes, which may have the
 * directory next, read the same file and pass over them. */
static void write_body(struct plain_owner *plain)
{
    buf_clear(&plain->body);
    owner_write(&plain->owner, &plain->body);
    buf_addf(&plain->body, "%*s\n", (int)(++plain->count % COUNTS), "");
}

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
        const struct buf *body = owner_of_file(file) ? &plain->body : &plain->shards.new_list;
        write_body(plain);
        spec.has_body = true;
        spec.body = buf_text(body);
        spec.body_length = (int64_t)body->len;
    }
    if (!buf_ok(&plain->body))
        return NULL;
    return reach_address(plain->worker, address, path, REACH_ANONYMOUS, &spec);
}

static void reset(struct plain_owner *plain)
{
    plain->step = HEALTH;
    plain->has_id = plain->supports_owner = plain->claiming = plain->ours = false;
    plain->refused = 0;
    plain->shards_read = plain->written = plain->hides_list = false;
    plain->shards.step = PLAIN_DONE;
    plain_shards_free(&plain->shards);
}

struct http_call *plain_owner_ask(struct plain_owner *plain, const char *address, const char *id,
                                  void (*done)(void *arg, struct http_call *call, enum status st),
                                  void *arg)
{
    char file[OWNER_FILE_SIZE];
    const struct master *master = plain->worker->master;
    unsigned shard = shards_self(master->shards);
    bool sharded = shards_active(master->shards);
    if (strcmp(plain->address, address) != 0 || plain->shard != shard) {
        plain->shard = shard;
        (void)snprintf(plain->address, sizeof plain->address, "%s", address);
        reset(plain);
    }
    if (plain->step >= READ && !may_own(plain->worker->master)) {
        plain->step = HEALTH; /* the owner is another master's business now */
        plain->claiming = plain->ours = false;
    }
    if (plain->step == WRITE && loop_now_ms() - plain->read_ms > FRESH_MS) {
        plain->step = READ;
        plain->claiming = false;
    }
    if (plain->step != READ) {
        plain->shards_read = false;
        plain->shards.step = PLAIN_DONE;
    } else if (!plain->shards_read && (sharded || !plain->ours)) {
        plain->shards_read = true;
        plain_shards_begin(&plain->shards, sharded ? shard : 0);
    }
    if (plain->shards.step != PLAIN_DONE)
        return start(plain, plain_shards_request(&plain->shards, file), address, file, done, arg);
    if (plain->step == HEALTH)
        return probe_start(plain->worker, address, id, done, arg);
    if (plain->step == IDENTITY)
        return start(plain, "GET", address, "id", done, arg);
    owner_file(plain->step == WRITE && plain->store_marker ? 1 : shard, file);
    return start(plain, plain->step == WRITE ? "PUT" : "GET", address, file, done, arg);
}

/* --- answers --- */

/* Whether the status may mean that this server never keeps the file, and not "later". */
static bool may_be_final(const struct plain_owner *plain, int status)
{
    return !plain->supports_owner && status != 408 && status != 429 &&
           (status < 500 || status == 501);
}

static void refuse(struct plain_owner *plain, int status)
{
    plain->claiming = plain->ours = false;
    if (!may_be_final(plain, status))
        return;
    plain->refused = status;
    plain->step = HEALTH;
}

/* Only of a server that is known to be none of larder's: one of those refuses the file as well. */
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

/* What comes behind the answer of a plain server. */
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

/* A claim that is answered well, and not there then, was not kept. */
static void read_owner(struct plain_owner *plain, int status, const char *text, size_t len)
{
    struct owner owner;
    plain->read_ms = loop_now_ms();
    if (len != plain->text.len || memcmp(text, buf_text(&plain->text), len) != 0) {
        plain->changed_ms = plain->read_ms;
        buf_clear(&plain->text);
        buf_add(&plain->text, text, len);
    }
    bool claimed = plain->claiming;
    plain->fresh = true;
    plain->claiming = plain->ours = false;
    bool owned = owner_parse(&owner, buf_text(&plain->text));
    plain->written = plain->written && (!owned || !strcmp(owner.turn.id, plain->owner.turn.id) ||
                                        plain->store_marker);
    if (owned || (plain->shard > 1 && plain_shards_first(&plain->shards)))
        plain->supports_owner = true;
    else if (claimed || (status != 200 && status != 404))
        refuse(plain, status);
}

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
    (void)!owner_parse(&report->owners->owner, buf_text(&plain->text)); /* "" without one */
    report->owners->heard = loop_now_ms() - plain->changed_ms < PLAIN_SILENT_MS;
    plain_shards_report(&plain->shards, report);
}

/* False: the server is silent. What cannot be written, as on a full disk, is found missing again.
 */
static bool read_shards(struct plain_owner *plain, int status, const char *text)
{
    bool transient = status == 408 || status == 429 || (status >= 500 && status != 501);
    if (status && !(transient && plain->shards.step >= PLAIN_LIST)) {
        if (plain->shards.step == PLAIN_LIST)
            plain->hides_list = status != 200 && status != 404;
        plain_shards_answered(&plain->shards, text);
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
    if (plain->shards.step != PLAIN_DONE)
        return !read_shards(plain, status, text);
    plain->shards_read = false;
    if (step == HEALTH) {
        probe_read(report, call, st);
        if (report->kind == VOLUME_LARDER)
            reset(plain);
        if (!report->answered || report->kind == VOLUME_LARDER)
            return true;
        step_from_health(plain, name);
    } else if (st ||
               (step != WRITE && status != 200 && status != 404 && !may_be_final(plain, status))) {
        /* silent; a full disk can still be read */
        plain->step = step == WRITE ? READ : step;
        if (status / 100 == 4) /* it may be one of larder's by now */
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
    if (plain->step != step && step != WRITE)
        return false;
    report->answered = true;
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

/* --- what is decided --- */

void plain_owner_write(struct plain_owner *plain, const struct owner *owner, bool claiming)
{
    if (!plain->fresh)
        return;
    plain->fresh = false;
    plain->written = true;
    plain->owner = *owner;
    plain->store_marker = plain->shard > 1 && !plain_shards_first(&plain->shards);
    if (plain->store_marker) {
        plain->owner.turn = (struct epoch){.id = OWNER_NO_EPOCH};
        (void)snprintf(plain->owner.master, sizeof plain->owner.master, OWNER_GONE);
    }
    plain->claiming = claiming;
    plain->ours = !claiming;
    if (claiming)
        plain->claimed_ms = loop_now_ms();
    plain->step = WRITE;
}

void plain_owner_tell(struct plain_owner *plain, const char *list)
{
    buf_clear(&plain->shards.new_list);
    buf_addf(&plain->shards.new_list, "%s\n", list);
}

bool plain_owner_is_due(const struct plain_owner *plain)
{
    return loop_now_ms() >= plain->due_ms;
}

bool plain_owner_claims(const struct plain_owner *plain)
{
    return plain->claiming && plain->step == WRITE;
}

/* --- the end --- */

static void released(void *arg, struct http_call *call, enum status st)
{
    struct plain_owner *plain = arg;
    int status = st ? 0 : http_call_status(call);
    plain->release_call = NULL;
    if (plain->leftovers)
        plain->release_call =
            start(plain, "DELETE", plain->address,
                  --plain->leftovers ? OWNER_FILE : OWNER_LIST_FILE, released, plain);
    if (status / 100 != 2 && status != 404)
        log_event(LOG_WARN, "plain-owner",
                  "volume=%s event=not-let-go status=%d error=\"%s\" advice=\"the next master will "
                  "wait two seconds before it claims the volume\"",
                  plain->owner.place, status,
                  st == ST_UNAVAILABLE ? "no response" : status_text(st ? st : ST_PEER));
}

void plain_owner_end(struct plain_owner *plain, const char *address, bool leaves)
{
    char file[OWNER_FILE_SIZE];
    bool shared = leaves && shards_active(plain->worker->master->shards);
    bool ours = plain->ours || (leaves && plain->written);
    const struct owner *first = plain_shards_first(&plain->shards);
    shared = shared && (!first || strcmp(first->store, plain->owner.store) == 0);
    if (!ours || plain->release_call || !may_own(plain->worker->master))
        return;
    plain->ours = plain->claiming = plain->written = false;
    plain->leftovers = !shared ? 0 : plain->shard > 1 ? 2 : 1;
    owner_file(plain->shard, file);
    plain->step = HEALTH;
    (void)snprintf(plain->owner.master, sizeof plain->owner.master, OWNER_GONE);
    plain->release_call = start(plain, leaves ? "DELETE" : "PUT", address, file, released, plain);
}

bool plain_owner_is_idle(const struct plain_owner *plain)
{
    return !plain->release_call;
}
