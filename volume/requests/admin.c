/* What operators and masters ask of a volume as a whole, but for lists (list.c) and numbers
 * (metrics.c). */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/base/version.h"
#include "common/format/key.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/access_list.h"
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

/* The object that GET /admin/scrub answers with, and a part of the health. */
static void add_scrub(struct buf *text, struct scrub *scrub)
{
    struct scrub_report report;
    scrub_report(scrub, &report);
    buf_addf(text,
             "{\"running\":%s,\"forced\":%s,\"values\":%" PRIu64 ",\"bytes\":%" PRIu64
             ",\"damaged\":%" PRIu64 ",\"total_bytes_estimate\":%" PRIu64 ",\"started\":%" PRIu64
             ",\"finished\":%" PRIu64 ",\"untold\":%" PRIu64 "}",
             report.running ? "true" : "false", report.forced ? "true" : "false", report.values,
             report.bytes, report.damaged, report.total, report.started, report.finished,
             report.waiting);
}

/* Bytes a second; no limit without one. False where it is no number above 0: taking such a one for
 * 'no limit' would be the opposite of what was meant. */
static bool read_rate(const struct http_request *req, uint64_t *rate)
{
    char text[32];
    size_t len;
    const char *query = http_request_query(req, &len);
    long size = key_query(query, len, "rate", text, sizeof text);
    *rate = UINT64_MAX;
    return size == -1 || (size > 0 && flow_number(text, rate) && *rate > 0);
}

/* Answers at once: nothing of it touches a disk. */
void admin_scrub_start(struct service *service, struct http_request *req)
{
    uint64_t rate;
    struct buf text = BUF_INIT;
    if (http_request_method(req) == HTTP_POST) {
        if (!read_rate(req, &rate)) {
            http_reply_status(req, ST_BAD_REQUEST,
                              "rate must be a number of bytes a second, above 0");
            return;
        }
        scrub_force(service->scrub, rate);
    }
    add_scrub(&text, service->scrub);
    reply(req, HTTP_TEXT_JSON, &text);
}

/* --- /admin/health --- */

/* One answer, while it is made. */
struct health {
    struct buf text;
    struct subvolumes
        *owners;    /* to be told, too (`?owners`; it would be too long for older masters) */
    unsigned count; /* of subvolumes so far */
    enum subvolume_state state; /* of DIR itself */
    uint64_t free, total;       /* of all file systems, each once */
    dev_t devices[64];          /* that were counted; beyond, one may be counted twice */
    unsigned device_count;
};

/* Plain directories that share a file system would else multiply its room. */
static bool is_counted(struct health *health, dev_t device)
{
    for (unsigned i = 0; i < health->device_count; i++)
        if (health->devices[i] == device)
            return true;
    if (health->device_count < sizeof health->devices / sizeof health->devices[0])
        health->devices[health->device_count++] = device;
    return false;
}

/* The same for every volume on this machine that is on this file system, until the next boot: so
 * that a master counts its room once. */
static uint64_t device_mark(dev_t device)
{
    char text[64] = "";
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t len = fd >= 0 ? read(fd, text, 36) : 0;
    if (fd >= 0)
        (void)close(fd);
    return hash_bytes((uint64_t)device, text, len > 0 ? (size_t)len : 0);
}

/* As its .larder/owner has it; `none` without one. */
static bool add_owner(struct subvolumes *owners, unsigned subvolume, const char *none,
                      struct buf *line)
{
    struct owner owner;
    bool heard;
    owners_report(owners, subvolume, &owner, &heard);
    if (owner.store[0])
        owner_write(&owner, line);
    else
        buf_adds(line, none);
    return heard;
}

/* One subvolume, as a member of the object; those of which nothing was ever seen are left out. */
static void add_health(void *arg, struct subvolume *sub)
{
    struct health *health = arg;
    struct subvolume_report report;
    subvolume_report(sub, &report);
    if (!report.present)
        return;
    buf_adds(&health->text, health->count++ ? "," : "");
    json_add_string(&health->text, report.name, strlen(report.name));
    buf_addf(&health->text,
             ":{\"state\":\"%s\",\"free\":%" PRIu64 ",\"total\":%" PRIu64 ",\"errors\":%" PRIu64
             ",\"quarantined\":%" PRIu64 "%s",
             subvolume_state_text(report.state), report.free, report.total, report.errors,
             report.quarantined, report.no_attributes ? ",\"attributes\":false" : "");
    if (health->owners) {
        struct buf line = BUF_INIT;
        bool heard =
            add_owner(health->owners, path_subvolume(report.name, strlen(report.name)), "", &line);
        buf_addf(&health->text,
                 ",\"device\":\"%" PRIx64 "\",\"owner\":", device_mark(report.device));
        json_add_string(&health->text, buf_text(&line), line.len);
        buf_addf(&health->text, ",\"heard\":%s", heard ? "true" : "false");
        buf_free(&line);
    }
    buf_addc(&health->text, '}');
    /* The volume's own state is that of DIR: without it nothing can be identified or locked. */
    if (report.name[0] == '\0')
        health->state = report.state;
    if (report.state != SUBVOLUME_MISSING && !is_counted(health, report.device)) {
        health->free += report.free;
        health->total += report.total;
    }
}

/* What is known is read under the subvolumes' locks, none of which is held over a disk. */
void admin_health_start(struct service *service, struct http_request *req)
{
    struct health health = {.text = BUF_INIT,
                            .owners = http_request_has(req, "owners") ? service->all : NULL};
    const char *asker = http_request_field(req, "Larder-Master");
    char master[ACCESS_LIST_ADDRESS];
    char name[VOLUME_NAME_MAX + 1];
    struct buf *text = &health.text;
    if (asker)
        access_list_heard(service->masters, http_request_peer(req), asker);
    if (!access_list_living(service->masters, master))
        master[0] = '\0';
    store_name_get(service->called, name);
    buf_addf(text,
             "{\"server\":\"larder-volume\",\"id\":\"%s\",\"name\":", subvolumes_id(service->all));
    json_add_string(text, name, strlen(name));
    buf_adds(text, ",\"master\":");
    json_add_string(text, master, strlen(master));
    if (secret_is_set())
        buf_adds(text, ",\"secret\":true");
    buf_addf(text, ",\"version\":\"%s\",\"subvolumes\":{", LARDER_VERSION);
    subvolumes_each(service->all, add_health, &health);
    buf_addf(text, "},\"state\":\"%s\",\"free\":%" PRIu64 ",\"total\":%" PRIu64 ",\"scrub\":",
             subvolume_state_text(health.state), health.free, health.total);
    add_scrub(text, service->scrub);
    buf_addc(text, '}');
    reply(req, HTTP_TEXT_JSON, text);
}

/* --- /admin/name: a POST goes by way of the pool, since names of masters may be resolved, and
 * files written --- */

struct naming {
    struct flow flow;
    char name[VOLUME_NAME_MAX + 1];
};

static void reply_name(struct service *service, struct http_request *req)
{
    char name[VOLUME_NAME_MAX + 1];
    struct buf text = BUF_INIT;
    store_name_get(service->called, name);
    buf_adds(&text, "{\"name\":");
    json_add_string(&text, name, strlen(name));
    buf_addc(&text, '}');
    reply(req, HTTP_TEXT_JSON, &text);
}

/* Who tells the name is a master, or pretends to be one; access_list.c has what comes of either. */
static void name_kept(void *arg)
{
    struct naming *naming = arg;
    struct service *service = naming->flow.service;
    access_list_named(service->masters, http_request_peer(naming->flow.req));
    naming->flow.result = store_name_set(service->called, naming->name);
}

static void name_answered(void *arg)
{
    struct naming *naming = arg;
    enum status st = naming->flow.result;
    if (st && st != ST_BUSY)
        log_event(LOG_WARN, "called", "name=%s doing=\"write .larder/name\" error=\"%s\"",
                  naming->name, status_text(st));
    if (st)
        http_reply_status(naming->flow.req, st, NULL);
    else
        reply_name(naming->flow.service, naming->flow.req);
    flow_free(&naming->flow);
}

void admin_name_start(struct service *service, struct http_request *req)
{
    char text[VOLUME_NAME_MAX + 64], name[VOLUME_NAME_MAX + 1];
    size_t len;
    const char *query = http_request_query(req, &len);
    long size = key_query(query, len, "name", text, sizeof text);
    if (http_request_method(req) != HTTP_POST) {
        reply_name(service, req);
        return;
    }
    if (size < 1 || placement_volume_name(text, (size_t)size, name)) {
        http_reply_status(req, ST_BAD_REQUEST, "expected ?name=host:port[/path], percent-encoded");
        return;
    }
    struct naming *naming = flow_new(sizeof *naming, service, req, NULL);
    if (!naming)
        return;
    memcpy(naming->name, name, sizeof name);
    flow_run(&naming->flow, ST_OK, name_kept, name_answered);
}

/* --- /admin/owner: a master wants to own a disk, or, with `Larder-Owner: gone` or `none`, lets go
 * of all disks of the volume (larder-protocol(7), 'Owners') --- */

struct claiming {
    struct flow flow;
    struct owner_claim claim;
    bool ends; /* the owner lets go of all */
    char why[OWNERS_WHY];
};

static bool read_claim(const struct http_request *req, struct claiming *claiming)
{
    struct owner_claim *claim = &claiming->claim;
    const char *owner = http_request_field(req, "Larder-Owner");
    const char *saw = http_request_field(req, "Larder-Saw");
    const char *by = http_request_field(req, "Larder-Turn");
    bool gone = owner && strcmp(owner, "gone") == 0;
    claim->empty = http_request_field(req, "Larder-Empty") != NULL;
    claiming->ends = gone || (owner && strcmp(owner, "none") == 0);
    if (gone)
        claim->owner.store[0] = '-'; /* some store's still */
    return owner && (claiming->ends || owner_parse(&claim->owner, owner)) &&
           (!saw || owner_parse_turn(&claim->saw, saw)) && by && owner_parse_turn(&claim->by, by);
}

static void reply_owner(struct service *service, struct http_request *req, unsigned subvolume)
{
    struct buf text = BUF_INIT;
    (void)add_owner(service->all, subvolume, "none", &text);
    reply(req, "text/plain", &text);
}

static void owner_claimed(void *arg)
{
    struct claiming *claiming = arg;
    struct flow *flow = &claiming->flow;
    struct subvolumes *owners = flow->service->all;
    flow->result = claiming->ends
                       ? owners_end(owners, &claiming->claim, claiming->why)
                       : owners_claim(owners, flow->at.subvolume, &claiming->claim, claiming->why);
}

static void owner_answered(void *arg)
{
    struct claiming *claiming = arg;
    struct flow *flow = &claiming->flow;
    if (flow->result)
        http_reply_status(flow->req, flow->result, claiming->why[0] ? claiming->why : NULL);
    else
        reply_owner(flow->service, flow->req, flow->at.subvolume);
    flow_free(flow);
}

/* Without `disk`, or with an empty one, it is DIR itself. */
void admin_owner_start(struct service *service, struct http_request *req)
{
    char text[PATH_SUBVOLUME_NAME];
    size_t len;
    const char *query = http_request_query(req, &len);
    long size = key_query(query, len, "disk", text, sizeof text);
    unsigned subvolume = size > 0 ? path_subvolume(text, (size_t)size) : 0;
    if (size < -1 || (size > 0 && !subvolume)) {
        http_reply_status(req, ST_BAD_REQUEST, "expected ?disk=svXX");
        return;
    }
    if (http_request_method(req) != HTTP_POST) {
        reply_owner(service, req, subvolume);
        return;
    }
    struct claiming *claiming = flow_new(sizeof *claiming, service, req, NULL);
    if (!claiming)
        return;
    claiming->flow.at.subvolume = subvolume;
    flow_run(&claiming->flow, read_claim(req, claiming) ? ST_OK : ST_BAD_REQUEST, owner_claimed,
             owner_answered);
}
