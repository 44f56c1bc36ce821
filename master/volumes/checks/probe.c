/*
 * This file sends health checks and parses the responses. A larder-volume identifies itself in a
 * JSON body. Any other HTTP server that responds with a status below 500 counts as a WebDAV volume
 * that is up; nginx, for example, returns 404.
 *
 * Larder-Master has the form HOST:PORT, or only :PORT if the master does not know its host name.
 * The master reads at most 1 MiB plus 64 KiB of a response, which allows for 4,096 disks of 256
 * bytes each.
 */
#include "master/volumes/checks/probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_signing.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "master/config.h"
#include "master/context.h"
#include "master/shards/map/shards.h"
#include "master/volumes/owners/sharing.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

/* A stalled disk gets new objects only if no other volume can take them. After this long, it gets
 * none at all. */
enum { HUNG_MS = 15 * 1000 };

/* --- Parsing the response --- */

/* Returns the master's state for a disk. A disk in a state that only a newer release knows is not
 * used. */
static enum volume_state disk_state(const struct disk_health *disk)
{
    switch (disk->state) {
    case SUBVOLUME_UP:
        if (!disk->stalled_ms)
            return VOLUME_UP;
        return disk->stalled_ms < HUNG_MS ? VOLUME_SLOW : VOLUME_READ_ONLY;
    case SUBVOLUME_FULL:
        return VOLUME_FULL;
    case SUBVOLUME_READ_ONLY:
        return VOLUME_READ_ONLY;
    case SUBVOLUME_MISSING:
    case SUBVOLUME_UNKNOWN:
        break;
    }
    return VOLUME_DOWN;
}

static void copy_disk(struct subvolume_report *to, const struct disk_health *disk)
{
    *to = (struct subvolume_report){.state = disk_state(disk),
                                    .free = disk->free,
                                    .total = disk->total,
                                    .errors = disk->errors,
                                    .used = disk->used,
                                    .usable = disk->usable,
                                    .inodes_percent = disk->inodes_percent,
                                    .quarantined = disk->quarantined,
                                    .stalled_ms = disk->stalled_ms,
                                    .slow = disk->slow,
                                    .stamps = {.found = disk->stamps.found,
                                               .first = disk->stamps.first,
                                               .last = disk->stamps.last},
                                    .device = disk->device,
                                    .drives = disk->drives,
                                    .no_xattrs = disk->no_attributes};

    strncpy(to->name, disk->name, sizeof to->name - 1);
    if (strlen(disk->id) == IDENTITY_SIZE)
        memcpy(to->id, disk->id, sizeof to->id);
}

static void copy_owner(struct disk_owner *to, const struct disk_health *disk)
{
    to->active = disk->heard;
    to->other_shard = disk->other[0] != 0;
    /* `store` stays "" if there is no owner. */
    (void)owner_parse(&to->owner, to->other_shard ? disk->other : disk->owner);
}

/* A volume server reports owners either for all of its disks or for none. */
static void copy_disks(struct volume_report *report, const struct volume_health *health)
{
    size_t count = health->disk_count;
    if (!count)
        return;

    report->subvolumes = xcalloc(count, sizeof *report->subvolumes);
    report->subvolume_count = count;
    if (health->disks[0].has_owners)
        report->owners = xcalloc(count, sizeof *report->owners);

    for (size_t i = 0; i < count; i++) {
        copy_disk(&report->subvolumes[i], &health->disks[i]);
        if (report->owners)
            copy_owner(&report->owners[i], &health->disks[i]);
    }
}

static void copy_sharing(struct sharing *sharing, const struct volume_health *health)
{
    sharing->shard = (unsigned)health->shard;
    sharing->resend_list = health->resend_list;
    buf_adds(&sharing->list, health->shard_list);
    if (health->shard_count)
        sharing->highest = (unsigned)health->shards[health->shard_count - 1];
    for (size_t i = 0; i < health->other_count; i++)
        sharing_add_other(sharing, health->others[i].owner, health->others[i].heard);
}

/* A text that is too long is left out, because it could be cut in the middle of a character. */
static void copy_if_fits(char *out, size_t size, const char *text)
{
    if (strlen(text) < size)
        memcpy(out, text, strlen(text) + 1);
}

void probe_parse(struct volume_report *report, const char *text, size_t len)
{
    SCOPED_VOLUME_HEALTH health = {};
    enum status st = volume_health_read(&health, json_parse(text, len, NULL));

    report->release = st ? RELEASE_CURRENT : release_of_version(health.version);
    if (report->release == RELEASE_REFUSED) {
        (void)snprintf(report->why, sizeof report->why,
                       HTTP_REFUSED_FAULT "it " RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP);
        return;
    }

    report->responded = true;
    report->kind = st ? VOLUME_WEBDAV : VOLUME_LARDER;
    if (st)
        return;

    report->has_secret = health.has_secret;
    report->encrypted = health.encrypted;
    report->minio_auto_encryption = health.minio_auto_encryption;
    report->is_stopping = health.is_stopping;
    report->certificate_expires = health.certificate_expires;

    if (strlen(health.id) == IDENTITY_SIZE)
        memcpy(report->id, health.id, IDENTITY_SIZE + 1);
    if (placement_volume_name(health.name, strlen(health.name), report->name))
        report->name[0] = 0;

    report->free = health.free;
    report->total = health.total;
    report->zoning = health.zoning;
    copy_if_fits(report->host, sizeof report->host, health.host);
    copy_if_fits(report->dir, sizeof report->dir, health.dir);

    report->scrub_objects = health.scrub.objects;
    report->scrub_bytes = health.scrub.bytes;
    report->scrub_is_behind = health.scrub.behind;
    report->read_age_ms = health.read_age_ms;
    report->wake_hours = health.scrub.hours;

    copy_disks(report, &health);

    /* Batches are used only if the volume accepts them under the path in its address, which is
     * usually empty. */
    report->takes_batches = health.takes_batches && report->address &&
                            strcmp(health.batch_base, strchrnul(report->address, '/')) == 0;
    report->features = health.features;
    if (report->sharing)
        copy_sharing(report->sharing, &health);
}

/* A master must be recognized explicitly. It would otherwise pass for a WebDAV server, and store
 * the replicas as objects of its own. */
bool probe_is_master(const struct http_call *call)
{
    static const char name[] = "larder-master";
    const char *server = http_call_header(call, "Server");
    return server && strncmp(server, name, sizeof name - 1) == 0;
}

void probe_read(struct volume_report *report, struct http_call *call, enum status st)
{
    if (!st && probe_is_master(call)) {
        report->responded = report->foreign = true;
        (void)snprintf(report->why, sizeof report->why,
                       "the server is a master, not a volume: is the port right?");
        return;
    }

    report->is_port_closed = st && http_call_fault(call) == HTTP_FAULT_PORT_CLOSED;
    report->is_frozen =
        st == ST_PEER_TIMEOUT || (st && http_call_fault(call) == HTTP_FAULT_TIMEOUT);
    if (st == ST_UNAVAILABLE && http_fault_is_rejection(http_call_fault(call)))
        (void)snprintf(report->why, sizeof report->why, "%s", http_call_why(call));
    /* A 5xx response reveals neither the server's kind nor its identity. */
    if (st || http_call_status(call) >= 500)
        return;

    size_t len;
    const char *text = http_call_body(call, &len);
    probe_parse(report, text, len);
}

/* --- Sending the request --- */

enum { WAKE_MS = 2000 };
static _Atomic uint64_t wakes_until_ms;

void probe_wake_disks(void)
{
    wakes_until_ms = loop_now_ms() + WAKE_MS;
}

/* The epoch is sent only together with the identity of the intended volume, because the
 * address may now belong to a volume of another store. Larder-Master gives
 * the volume an address to which it can redirect readers. */
struct http_call *probe_start(struct worker *worker, const char *address, const char *id,
                              void (*done)(void *arg, struct http_call *call, enum status st),
                              void *arg)
{
    char identity[VOLUMES_HEADER];
    char master[VOLUME_NAME_MAX + 32];
    const struct config *config = worker->master->config;
    const char *headers[4] = {NULL};
    size_t count = 0;

    if (volumes_spin_up_ms(worker->master->volumes, NULL))
        headers[count++] = HEADER_SPIN_UP ": 1";

    /* `master` is filled in below. It is not sent by a master that has not joined the store, or has
     * left it. */
    if (shards_self(worker->master->shards))
        headers[count++] = master;
    if (config->advertise)
        (void)snprintf(master, sizeof master, HEADER_MASTER ": %s", config->advertise);
    else
        (void)snprintf(master, sizeof master, HEADER_MASTER ": :%u",
                       (unsigned)http_server_port(worker->master->workers[0].server));
    if (id) {
        (void)snprintf(identity, sizeof identity, HEADER_IDENTITY ": %s", id);
        headers[count] = identity;
    }

    const struct http_call_spec spec = {.method = "GET",
                                        .headers = headers,
                                        .done = done,
                                        .arg = arg,
                                        .awaits_lost_packets = true,
                                        .connect_timeout_ms = config->voltimeout_ms,
                                        .timeout_ms = config->voltimeout_ms};
    const char *path =
        loop_now_ms() < wakes_until_ms ? ROUTE_HEALTH "?owners&wake" : ROUTE_HEALTH "?owners";
    return volume_request_at(worker, address, path, id ? SEND_AS_OWNER : SEND_AS_SHARD, &spec);
}
