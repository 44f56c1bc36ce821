/*
 * Handles the admin routes that concern the volume server as a whole: /admin/scrub, /admin/health,
 * /admin/name, /admin/owner and /admin/shards. larder-protocol(7) describes their formats.
 *
 * A claim without ?disk applies to the volume's own directory. It succeeds even if the disk is too
 * full to store the owner file, so that the new owner can remove garbage. The file then still names
 * the previous owner. A new, empty disk needs no claim: its first object gives it the owner of the
 * volume's own directory. An epoch that has released its disks cannot claim any again.
 *
 * `Larder-Owner: none` also removes the owners of inactive shards. Requests without an epoch stay
 * restricted until every shard has released the disk.
 */
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/http/tls_expiry.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "volume/config.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/access_list.h"
#include "volume/masters/shard_list.h"
#include "volume/masters/store_name.h"
#include "volume/requests/flow.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

static void reply(struct http_request *req, const char *type, struct buf *text)
{
    buf_addc(text, '\n');
    http_text_reply(req, 200, type, text);
    buf_free(text);
}

/* --- /admin/scrub --- */

/* Reads the `rate` parameter, in bytes per second. If it is absent, there is no limit. Returns
 * false if it is zero or malformed, so that a typo cannot remove the limit. */
static bool read_rate(const struct http_request *req, uint64_t *rate)
{
    char text[32];
    long size = flow_query(req, "rate", text, sizeof text);
    *rate = UINT64_MAX;
    return size == -1 || (size > 0 && decimal_parse(text, rate) && *rate > 0);
}

void admin_scrub_start(struct service *service, struct http_request *req)
{
    uint64_t rate;
    struct scrub_report report;
    struct buf text = {};

    if (http_request_method(req) == HTTP_POST) {
        if (!read_rate(req, &rate)) {
            http_reply_status(req, ST_BAD_REQUEST,
                              "rate must be a positive number of bytes per second");
            return;
        }
        scrub_force(service->scrub, rate);
    }

    scrub_report(service->scrub, &report);
    scrub_report_write(&text, report);
    reply(req, HTTP_TEXT_JSON, &text);
}

/* --- /admin/health --- */

/* The state of a health report while it is being built. */
struct health_check {
    struct volume_health *report;
    struct subvolumes *disks;
    dev_t devices[64]; /* The file systems counted so far. Any beyond 64 may be counted twice. */
    unsigned device_count;
};

/* Remembers a file system, and returns false if it has been counted already. A file system that
 * several disks share must be counted only once. */
static bool add_device(struct health_check *health, dev_t device)
{
    for (unsigned i = 0; i < health->device_count; i++)
        if (health->devices[i] == device)
            return false;

    if (health->device_count < countof(health->devices))
        health->devices[health->device_count++] = device;
    return true;
}

/* Turns the number of a file system or drive into an ID that is the same for all volume servers on
 * this machine, until the next boot. A master uses the ID to find out what volumes share. */
static uint64_t device_id(uint64_t device)
{
    static thread_local char text[36];
    static thread_local ssize_t len;
    if (len <= 0) {
        int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
            len = read(fd, text, sizeof text);
            (void)close(fd);
        }
    }

    return hash_bytes(device, text, len > 0 ? (size_t)len : 0);
}

/* Returns a copy of a text in which control characters and bytes that are not UTF-8 are replaced by
 * '?'. The master's parser would reject the whole report for such a byte. */
static const char *printable(struct wire_memory *memory, const char *text)
{
    size_t len = strlen(text);
    char *copy = wire_allocate(memory, len + 1, 1);
    memcpy(copy, text, len + 1);
    for (size_t i = 0, step; i < len; i += step ? step : 1) {
        step = text_utf8(copy + i, len - i);
        if (!step || (unsigned char)copy[i] < ' ')
            copy[i] = '?';
    }
    return copy;
}

/* Adds the host name and the directory, which tell operators where the volume is. By the host name,
 * a master also recognizes zones that are machines. */
static void add_location(struct volume_health *report, const struct config *config)
{
    char host[ZONE_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    report->host = printable(&report->memory, host);
    report->dir = printable(&report->memory, config->absolute_dir);
}

/* Returns an owner in the format of the owner file, or "" if there is no owner. */
static const char *owner_line(struct wire_memory *memory, const struct owner *owner)
{
    SCOPED_BUF line = {};
    if (owner->store[0])
        owner_write(owner, &line);
    return wire_copy(memory, buf_text(&line));
}

struct seen_epoch {
    unsigned shard;
    bool heard; /* The epoch has sent a request within the last second. */
    struct owner owner;
};

/* The distinct epochs that own at least one disk. With the epoch, each disk records the sequence
 * number of the last durable change to that master's index (volume/disk/owner.h). If the disks
 * record different numbers for an epoch, the highest is kept. */
struct epoch_set {
    struct seen_epoch *list; /* Sorted by shard. */
    size_t count;
};

/* Adds a disk's owner to the set, or merges it with the entry that has its shard and epoch. */
static void collect_epoch(void *arg, const struct shard_owner *entry, bool heard)
{
    struct epoch_set *epochs = arg;
    size_t i = 0;
    for (; i < epochs->count && epochs->list[i].shard <= entry->shard; i++) {
        struct seen_epoch *seen = &epochs->list[i];
        if (seen->shard != entry->shard || strcmp(seen->owner.epoch.id, entry->owner.epoch.id) != 0)
            continue;
        seen->heard = seen->heard || heard;
        if (entry->owner.epoch.number > seen->owner.epoch.number)
            seen->owner = entry->owner;
        return;
    }

    struct seen_epoch *grown = xreallocarray(epochs->list, epochs->count + 1, sizeof *grown);
    memmove(grown + i + 1, grown + i, (epochs->count - i) * sizeof *grown);
    epochs->count++;
    grown[i] = (struct seen_epoch){.shard = entry->shard, .heard = heard, .owner = entry->owner};
    epochs->list = grown;
}

/* Adds the information about shards; see larder-protocol(7), 'Owners with shards'. */
static void add_shards(struct volume_health *report, struct service *service,
                       const struct http_request *req)
{
    struct wire_memory *memory = &report->memory;
    struct epoch_set epochs = {.count = 0};
    SCOPED_BUF list = {};
    bool lists_others = !http_request_header(req, HEADER_SHARD);

    for (unsigned i = 0; i < subvolumes_end(service->disks); i++)
        owners_each(service->disks, i, collect_epoch, &epochs);

    report->shards = wire_allocate(memory, epochs.count, sizeof *report->shards);
    report->others = wire_allocate(memory, epochs.count, sizeof *report->others);
    for (size_t i = 0; i < epochs.count; i++) {
        const struct seen_epoch *epoch = &epochs.list[i];
        if (i == 0 || epoch->shard != epochs.list[i - 1].shard)
            report->shards[report->shard_count++] = epoch->shard;
        if (lists_others && epoch->shard != 1)
            report->others[report->other_count++] = (struct other_owner){
                .owner = owner_line(memory, &epoch->owner), .heard = epoch->heard};
    }

    /* Ask for the shard list again only if the sender is a master whose list would be trusted. */
    bool is_untrusted = shard_list_get(service->shards, &list);
    report->resend_list =
        is_untrusted &&
        (secret_is_set() || access_list_contains(service->masters, http_request_peer(req)));
    report->shard_list = wire_copy(memory, buf_text(&list));
    free(epochs.list);
}

/* Adds the members that a disk has only with `?owners`. */
static void add_ownership(struct health_check *health, struct disk_health *disk,
                          const struct subvolume_report *found)
{
    struct wire_memory *memory = &health->report->memory;
    struct owner owner;
    bool is_owned = owners_report(health->disks, path_subvolume(disk->name, strlen(disk->name)),
                                  (unsigned)health->report->shard, &owner, &disk->heard);
    const char *line = owner_line(memory, &owner);

    disk->has_owners = true;
    disk->stamps.found = found->stamp.found;
    disk->stamps.first = found->stamp.first;
    disk->stamps.last = found->stamp.last;
    disk->id = wire_copy(memory, found->id);
    disk->device = device_id(found->device);
    for (size_t i = 0; i < found->drives.count; i++) /* A JSON number holds only 53 bits. */
        drives_add(&disk->drives, device_id(found->drives.ids[i]) >> 11);
    disk->used = found->used;
    disk->usable = found->usable;
    disk->inodes_percent = found->inodes_percent;
    disk->owner = is_owned ? line : "";
    disk->other = is_owned ? "" : line;
}

/* Adds a disk to the report, unless it has never existed. */
static void add_disk(struct health_check *health, struct subvolume *sub)
{
    struct volume_health *report = health->report;
    struct subvolume_report found;
    subvolume_report(sub, &found);
    if (!found.present)
        return;

    struct disk_health *disk = &report->disks[report->disk_count++];
    *disk = (struct disk_health){.name = wire_copy(&report->memory, found.name),
                                 .state = found.state,
                                 .free = found.free,
                                 .total = found.total,
                                 .errors = found.errors,
                                 .quarantined = found.quarantined,
                                 .no_attributes = found.no_attributes,
                                 .slow = found.slow,
                                 .stalled_ms = found.stalled_ms};
    if (report->has_shards)
        add_ownership(health, disk, &found);

    /* Raise `read_age_ms` to cover this disk's last read test. It is at least 1, because 0 stands
     * for an older server. A subvolume that has failed before it was found is read-only, but has no
     * disk to test. */
    bool is_tested = found.state != SUBVOLUME_MISSING && found.device;
    uint64_t read_age_ms = is_tested ? loop_now_ms() - found.tested_ms : 0;
    if (read_age_ms >= report->read_age_ms)
        report->read_age_ms = read_age_ms + 1;

    /* Add the space of each file system once. For DIR, whose name is "", see add_disks(). */
    if (!found.name[0] || found.state == SUBVOLUME_MISSING)
        return;
    bool is_new_device = add_device(health, found.device);
    if (is_new_device) {
        report->free += found.free;
        report->total += found.total;
    }
}

static void add_disks(struct volume_health *report, struct subvolumes *disks)
{
    struct health_check health = {.report = report, .disks = disks};
    unsigned end = subvolumes_end(disks); /* Another thread may add a disk meanwhile. */
    report->disks = wire_allocate(&report->memory, end, sizeof *report->disks);
    for (unsigned i = 0; i < end; i++) {
        struct subvolume *sub = subvolumes_find(disks, i);
        if (sub)
            add_disk(&health, sub);
    }

    const struct disk_health *top = volume_health_disk(report, "");
    if (!top)
        return;
    /* The state of DIR is reported as the state of the whole volume server, because DIR holds the
     * server's identity and lock file. */
    report->state = top->state;

    /* If DIR is the only disk, the objects are stored there, so report its space. */
    if (report->disk_count == 1 && top->state != SUBVOLUME_MISSING) {
        report->free = top->free;
        report->total = top->total;
    }
}

static void wake_disk(void *, struct subvolume *sub)
{
    subvolume_note_use(sub);
}

/* The features that this volume server has. */
enum {
    FEATURES = FEATURE_BATCHED_HEAD | FEATURE_TRAILERS | FEATURE_COPIES | FEATURE_LATE_MD5 |
               FEATURE_VERSIONS | FEATURE_LATE_CHECKSUM | FEATURE_DEPOSITS | FEATURE_FRAGMENTS |
               FEATURE_CLIENT_KEYS | FEATURE_KEPT_TIMES | FEATURE_SET_ASIDE
};

/* This runs on the event loop. It takes the disks' locks, but those are never held during I/O. */
void admin_health_start(struct service *service, struct http_request *req)
{
    const char *sender = http_request_header(req, HEADER_MASTER);
    char master[ACCESS_LIST_ADDRESS];
    char name[VOLUME_NAME_MAX + 1];
    struct buf text = {};
    SCOPED_BUF base = {};
    size_t len;
    const char *path = http_request_path(req, &len);
    buf_add(&base, path, len - strlen(ROUTE_HEALTH));

    if (sender)
        access_list_note_check(service->masters, http_request_peer(req), sender);
    if (http_request_header(req, HEADER_SPIN_UP))
        service->spin_up_noted_ms = loop_coarse_ms();
    if (http_request_has(req, "wake"))
        subvolumes_each(service->disks, wake_disk, NULL);

    if (!access_list_live_master(service->masters, master))
        master[0] = '\0';
    store_name_get(service->name, name);
    SCOPED_VOLUME_HEALTH report = {.id = subvolumes_id(service->disks),
                                   .name = name,
                                   .master = master,
                                   .has_secret = secret_is_set(),
                                   .encrypted = service->config->encrypted_disks,
                                   .minio_auto_encryption = service->config->minio_auto_encryption,
                                   .is_stopping = atomic_load(&service->has_given_notice),
                                   .takes_batches = true,
                                   .batch_base = buf_text(&base),
                                   .features = FEATURES,
                                   .zoning = service->config->zoning,
                                   .version = LARDER_VERSION,
                                   .certificate_expires = tls_expiry_announced(),
                                   .has_shards = http_request_has(req, "owners"),
                                   .shard = flow_shard(req)};

    add_disks(&report, service->disks);
    scrub_report(service->scrub, &report.scrub);
    if (report.has_shards) {
        add_location(&report, service->config);
        add_shards(&report, service, req);
    }

    volume_health_write(&text, &report);
    reply(req, HTTP_TEXT_JSON, &text);
}

/* --- /admin/name --- */

struct name_request {
    struct flow flow;
    char name[VOLUME_NAME_MAX + 1];
};

static void reply_name(struct service *service, struct http_request *req)
{
    char name[VOLUME_NAME_MAX + 1];
    struct buf text = {};
    store_name_get(service->name, name);
    json_begin(&text);
    json_put_text(&text, "name", name);
    json_close_object(&text);
    reply(req, HTTP_TEXT_JSON, &text);
}

/* Saves the name, whoever sent it. If the volume knows no master yet, the sender also becomes its
 * first master (access_list.h). This runs on the thread pool, because it may resolve host names and
 * write files. */
static void save_name(void *arg)
{
    struct name_request *request = arg;
    struct service *service = request->flow.service;
    access_list_trust_first(service->masters, http_request_peer(request->flow.req));
    request->flow.result = store_name_set(service->name, request->name);
}

static void name_saved(void *arg)
{
    struct name_request *request = arg;
    enum status st = request->flow.result;
    if (st && st != ST_BUSY)
        log_event(LOG_WARN, "called", "name=%s doing=\"write .larder/name\" error=\"%s\"",
                  request->name, status_text(st));

    if (st)
        http_reply_status(request->flow.req, st, NULL);
    else
        reply_name(request->flow.service, request->flow.req);
    flow_free(&request->flow);
}

void admin_name_start(struct service *service, struct http_request *req)
{
    char text[VOLUME_NAME_MAX + 64], name[VOLUME_NAME_MAX + 1];
    long size = flow_query(req, "name", text, sizeof text);
    if (http_request_method(req) != HTTP_POST) {
        reply_name(service, req);
        return;
    }
    if (size < 1 || placement_volume_name(text, (size_t)size, name)) {
        http_reply_status(req, ST_BAD_REQUEST, "expected ?name=host:port[/path], percent-encoded");
        return;
    }

    struct name_request *request = flow_new(sizeof *request, service, req, NULL);
    memcpy(request->name, name, sizeof name);
    flow_run(&request->flow, ST_OK, save_name, name_saved);
}

/* --- /admin/owner; see larder-protocol(7), 'Owners' --- */

struct claim_request {
    struct flow flow;
    struct owner_claim claim;
    bool releases; /* True for `Larder-Owner: gone` or `none`, which release all disks. */
    char why[OWNERS_WHY];
};

/*
 * Parses the headers of a claim. Larder-Turn has the sender's epoch, and Larder-Saw the owner that
 * it expects to replace. Returns false if a header is missing or malformed.
 */
static bool read_claim(const struct http_request *req, struct claim_request *request)
{
    struct owner_claim *claim = &request->claim;
    const char *owner = http_request_header(req, HEADER_OWNER);
    const char *saw = http_request_header(req, HEADER_SAW);
    const char *epoch_header = http_request_header(req, HEADER_TURN);
    bool gone = owner && strcmp(owner, "gone") == 0;
    claim->shard = owner_parse_shard(http_request_header(req, HEADER_SHARD));
    claim->only_if_empty = http_request_header(req, HEADER_EMPTY) != NULL;
    request->releases = gone || (owner && strcmp(owner, "none") == 0);

    if (gone)
        /* `gone` ends this master's claim but keeps the disks in the store, whereas `none` also
         * removes them from the store. A non-empty `owner.store` tells owners_release() to leave
         * them in the store. Only emptiness is tested, so a placeholder is enough. */
        claim->owner.store[0] = '-';

    if (!owner)
        return false;
    if (!request->releases && !owner_parse(&claim->owner, owner))
        return false;
    if (saw && !owner_parse_epoch(&claim->expected, saw))
        return false;
    return epoch_header && owner_parse_epoch(&claim->epoch, epoch_header);
}

static void reply_owner(struct service *service, struct http_request *req, unsigned subvolume)
{
    struct buf text = {};
    struct owner owner;
    bool heard;
    if (owners_report(service->disks, subvolume, flow_shard(req), &owner, &heard))
        owner_write(&owner, &text);
    else
        buf_adds(&text, "none");
    reply(req, "text/plain", &text);
}

static void apply_claim(void *arg)
{
    struct claim_request *request = arg;
    struct flow *flow = &request->flow;
    struct subvolumes *owners = flow->service->disks;
    if (request->releases)
        flow->result = owners_release(owners, &request->claim, request->why);
    else if (shard_list_admits(flow->service->shards, &request->claim, request->why))
        flow->result = owners_claim(owners, flow->op.subvolume, &request->claim, request->why);
    else
        flow->result = ST_CONFLICT;

    if (!flow->result && flow->op.subvolume == 0)
        shard_list_follow_owner(flow->service->shards);
}

static void claim_applied(void *arg)
{
    struct claim_request *request = arg;
    struct flow *flow = &request->flow;
    if (flow->result)
        http_reply_status(flow->req, flow->result, request->why[0] ? request->why : NULL);
    else
        reply_owner(flow->service, flow->req, flow->op.subvolume);
    flow_free(flow);
}

/* If the `disk` parameter is absent or empty, the request is about DIR itself. */
void admin_owner_start(struct service *service, struct http_request *req)
{
    char text[PATH_SUBVOLUME_NAME];
    long size = flow_query(req, "disk", text, sizeof text);
    unsigned subvolume = size > 0 ? path_subvolume(text, (size_t)size) : 0;
    if (size < -1 || (size > 0 && !subvolume)) {
        http_reply_status(req, ST_BAD_REQUEST, "expected ?disk=svXX");
        return;
    }

    if (http_request_method(req) != HTTP_POST) {
        reply_owner(service, req, subvolume);
        return;
    }

    struct claim_request *request = flow_new(sizeof *request, service, req, NULL);
    request->flow.op.subvolume = subvolume;
    enum status st = read_claim(req, request) ? ST_OK : ST_BAD_REQUEST;
    flow_run(&request->flow, st, apply_claim, claim_applied);
}

/* --- /admin/shards --- */

struct shards_request {
    struct flow flow;
    char why[OWNERS_WHY];
};

static void reply_shards(struct service *service, struct http_request *req)
{
    struct buf text = {};
    (void)shard_list_get(service->shards, &text);
    buf_adds(&text, text.len ? "" : "none");
    reply(req, "text/plain", &text);
}

static void save_shards(void *arg)
{
    struct shards_request *request = arg;
    struct flow *flow = &request->flow;
    flow->result = shard_list_set(flow->service->shards, buf_text(&flow->body), &flow->op.epoch,
                                  http_request_peer(flow->req), request->why);
}

static void shards_saved(void *arg)
{
    struct shards_request *request = arg;
    struct flow *flow = &request->flow;
    if (flow->result)
        http_reply_status(flow->req, flow->result, request->why[0] ? request->why : NULL);
    else
        reply_shards(flow->service, flow->req);
    flow_free(flow);
}

static void shards_read(void *flow, enum status st)
{
    flow_run(flow, st, save_shards, shards_saved);
}

void admin_shards_start(struct service *service, struct http_request *req)
{
    if (http_request_method(req) != HTTP_POST) {
        reply_shards(service, req);
        return;
    }

    struct shards_request *request = flow_new(sizeof *request, service, req, NULL);
    flow_read_body(&request->flow, OWNER_LIST_MAX, shards_read);
}
