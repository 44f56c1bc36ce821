/*
 * This file reports the state of the volumes as JSON, as metrics and as counts. Each function holds
 * the volume table's read lock, so its result is consistent and it may run on any event loop.
 */
#include <inttypes.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/protocol/volume_list.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"

/* Removed volumes count as checked, so that callers do not wait for them. */
void volumes_count_states(struct volumes *volumes, size_t *writable, size_t *checked, size_t *full)
{
    *writable = *checked = *full = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        *checked += !volumes_is_settling(volume);
        *writable += volume_writable(volumes_state_of(volume, ""));

        bool any_full = volume->state == VOLUME_FULL;
        for (size_t j = 0; j < volume->subvolume_count; j++)
            any_full = any_full || volume->subvolumes[j].state == VOLUME_FULL;
        *full += any_full;
    }
}

void volumes_each_owner(struct volumes *volumes,
                        void (*fn)(void *arg, const char *volume, const struct epoch *owner,
                                   bool heard),
                        void *arg)
{
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        for (size_t j = 0; j < volume->subvolume_count && !volume->facts.removed; j++) {
            const struct subvolume_report *disk = &volume->subvolumes[j];
            /* A volume that is down cannot report that the owner has stopped. */
            bool is_active = disk->owner_active && volume->state != VOLUME_DOWN;
            if (disk->owner.id[0])
                fn(arg, volume->name, &disk->owner, is_active);
        }
    }
}

/* Returns the state shown to operators, which includes "draining" and "lost". A volume with a
 * stalled disk is shown as slow. */
static enum volume_state shown_state(const struct volume *volume)
{
    enum volume_state state = volumes_state_of(volume, NULL);
    for (size_t i = 0; state == VOLUME_UP && i < volume->subvolume_count; i++)
        if (volume->subvolumes[i].stalled_ms && volume_readable(volume->subvolumes[i].state))
            state = VOLUME_SLOW;
    return volume->lost ? VOLUME_LOST : state;
}

static struct listed_disk list_disk(const struct volume *volume, unsigned subvolumes,
                                    const struct subvolume_report *disk)
{
    /* A stall is out of date if the volume server no longer responds. */
    bool outdated = disk->stalled_ms && volume->state == VOLUME_DOWN;

    return (struct listed_disk){
        .name = disk->name,
        .now = {.state = outdated ? VOLUME_DOWN : disk->state,
                .free = disk->free,
                .total = disk->total,
                .used = disk->used,
                .usable = disk->usable,
                .errors = disk->errors,
                .has_downtime = disk->down_since_ms != 0,
                .down_seconds = (loop_now_ms() - disk->down_since_ms) / 1000},
        .inodes_percent = disk->inodes_percent,
        .unused = !layout_holds_objects(volume, subvolumes, disk->name),
        .stalled = disk->stalled_ms && !outdated,
        .given_up = disks_is_given_up(volume, disk->name)};
}

/* The result points into the table, and is valid only while the lock is held. */
static struct listed_volume list_volume(const struct volume *volume, unsigned subvolumes,
                                        struct wire_memory *memory)
{
    struct listed_disk *disks = wire_allocate(memory, volume->subvolume_count, sizeof *disks);
    for (size_t i = 0; i < volume->subvolume_count; i++)
        disks[i] = list_disk(volume, subvolumes, &volume->subvolumes[i]);

    return (struct listed_volume){
        .name = volume->name,
        .address = volume->facts.address,
        .now = {.state = shown_state(volume),
                .free = volume->free,
                .total = volume->total,
                .used = volume->used,
                .usable = volume->usable,
                .errors = volume->errors,
                .has_downtime = volume->down_since_ms != 0,
                .down_seconds = (loop_now_ms() - volume->down_since_ms) / 1000},
        .kind = volume->kind,
        .id = volume->facts.id,
        .disks = disks,
        .disk_count = volume->subvolume_count,
        .added_ms = volume->facts.added_ms,
        .zoning = volume->facts.zoning,
        .default_zone = volume->facts.zoning.zone[0] ? "" : volume->zoning.zone,
        .host = volume->host,
        .dir = volume->dir,
        .encrypted = volume->encrypted,
        .check_age_ms = volume->completed_ms ? loop_now_ms() - volume->completed_ms : NEVER_CHECKED,
        .read_age_ms =
            volume->read_age_ms ? volume->read_age_ms + (loop_now_ms() - volume->reported_ms) : 0,
        .stale = volume->stale,
        .displaced = volume->displaced,
        .unverified = volume->facts.local.unverified,
        .unswept = disks_await_sweep(volume),
        .frozen = volume->is_frozen,
        .why = volume->why};
}

void volumes_json(struct volumes *volumes, bool needs_encryption, struct buf *out)
{
    SCOPED_VOLUME_LIST list = {.needs_encryption = needs_encryption};
    SCOPED_READ_LOCK(&volumes->lock);
    list.items = wire_allocate(&list.memory, volumes->count, sizeof *list.items);
    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->list[i]->facts.removed)
            list.items[list.count++] =
                list_volume(volumes->list[i], volumes->subvolumes, &list.memory);
    volume_list_json(out, &list);
}

void volumes_metrics(struct volumes *volumes, struct buf *out)
{
    SCOPED_READ_LOCK(&volumes->lock);
    buf_adds(out, "# HELP larder_volume_up 1 if the volume passes its health check.\n"
                  "# TYPE larder_volume_up gauge\n");
    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->list[i]->facts.removed)
            buf_addf(out, "larder_volume_up{volume=\"%s\"} %d\n", volumes->list[i]->name,
                     volumes->list[i]->state == VOLUME_UP);

    buf_adds(out, "# HELP larder_volume_errors_total Requests and checks with no response.\n"
                  "# TYPE larder_volume_errors_total counter\n");
    for (size_t i = 0; i < volumes->count; i++)
        if (!volumes->list[i]->facts.removed)
            buf_addf(out, "larder_volume_errors_total{volume=\"%s\"} %" PRIu64 "\n",
                     volumes->list[i]->name, volumes->list[i]->errors);
}
