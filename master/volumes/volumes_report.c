/*
 * This file reports the state of the volumes as JSON, as metrics and as counts. Each function holds
 * the volume table's read lock, so its result is consistent and it may run on any event loop.
 */
#include <inttypes.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"

/* Removed volumes count as checked, so that callers do not wait for them. */
void volumes_count_states(struct volumes *volumes, size_t *writable, size_t *checked, size_t *full)
{
    *writable = *checked = *full = 0;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        *checked += !volumes_is_settling(volume);
        *writable += volume_writable(volumes_state_of(volume, ""));
        bool any_full = volume->state == VOLUME_FULL;
        for (size_t j = 0; j < volume->subvolume_count; j++)
            any_full = any_full || volume->subvolumes[j].state == VOLUME_FULL;
        *full += any_full;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
}

void volumes_each_owner(struct volumes *volumes,
                        void (*fn)(void *arg, const char *volume, const struct epoch *owner,
                                   bool heard),
                        void *arg)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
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
    (void)pthread_rwlock_unlock(&volumes->lock);
}

/* Returns the state shown to operators, which includes "draining" and "lost". A volume with a
 * stalled disk is shown as slow. */
static const char *state_name(const struct volume *volume)
{
    enum volume_state state = volumes_state_of(volume, NULL);
    for (size_t i = 0; state == VOLUME_UP && i < volume->subvolume_count; i++)
        if (volume->subvolumes[i].stalled_ms && volume_readable(volume->subvolumes[i].state))
            state = VOLUME_SLOW;
    return volume->lost ? "lost" : volume_state_text(state);
}

/* Says for how long this master has seen a volume or disk down, if it is. */
static void downtime_json(uint64_t down_since_ms, struct buf *out)
{
    if (down_since_ms)
        json_put_uint(out, "down_seconds", (loop_now_ms() - down_since_ms) / 1000);
}

/* Appends a JSON member for each disk. */
static void subvolumes_json(const struct volume *volume, unsigned subvolumes, struct buf *out)
{
    for (size_t j = 0; j < volume->subvolume_count; j++) {
        const struct subvolume_report *sub = &volume->subvolumes[j];
        /* A stall is out of date if the volume server no longer responds. */
        bool outdated = sub->stalled_ms && volume->state == VOLUME_DOWN;
        json_open_object(out, sub->name);
        json_put_text(out, "state", volume_state_text(outdated ? VOLUME_DOWN : sub->state));
        json_put_uint(out, "free", sub->free);
        json_put_uint(out, "total", sub->total);
        json_put_uint(out, "errors", sub->errors);
        json_put_uint(out, "used", sub->used);
        json_put_uint(out, "usable", sub->usable);
        downtime_json(sub->down_since_ms, out);
        if (!layout_holds_objects(volume, subvolumes, sub->name))
            json_put_bool(out, "unused", true);
        if (sub->stalled_ms && !outdated)
            json_put_bool(out, "stalled", true);
        if (disks_is_given_up(volume, sub->name))
            json_put_bool(out, "given_up", true);
        json_close_object(out);
    }
}

/* Unlike zoning_describe(), this includes the defaults, and the weight as a decimal number. */
static void zoning_json(const struct zoning *zoning, struct buf *out)
{
    char weight[WEIGHT_TEXT];
    json_put_text(out, "zone", zoning->zone);
    json_put_raw(out, "weight", zoning_weight_text(zoning, weight));
    json_put_uint(out, "weight_millionths", zoning_weight(zoning));
}

static bool has_unswept_disk(const struct volume *volume)
{
    for (size_t i = 0; i < VOLUME_DISKS; i++)
        if (disks_is_unswept(volume, i))
            return true;
    return false;
}

static void volume_json(const struct volume *volume, unsigned subvolumes, struct buf *out)
{
    json_open_object(out, NULL);
    json_put_text(out, "name", volume->name);
    json_put_text(out, "address", volume->facts.address);
    json_put_text(out, "state", state_name(volume));
    json_put_text(out, "kind", volume->kind == VOLUME_LARDER ? "larder" : "plain");
    json_put_text(out, "id", volume->facts.id);
    json_put_uint(out, "free", volume->free);
    json_put_uint(out, "total", volume->total);
    json_put_uint(out, "errors", volume->errors);
    json_open_object(out, "subvolumes");
    subvolumes_json(volume, subvolumes, out);
    json_close_object(out);
    json_put_uint(out, "added", volume->facts.added_ms);
    zoning_json(&volume->facts.zoning, out);
    json_put_text(out, "host", volume->host);
    json_put_text(out, "dir", volume->dir);
    json_put_uint(out, "used", volume->used);
    json_put_uint(out, "usable", volume->usable);
    json_put_bool(out, "encrypted", volume->encrypted);
    downtime_json(volume->down_since_ms, out);
    if (volume->completed_ms)
        json_put_uint(out, "check_age_ms", loop_now_ms() - volume->completed_ms);
    else
        json_put_raw(out, "check_age_ms", "null");
    if (volume->stale)
        json_put_bool(out, "stale", true);
    if (volume->displaced)
        json_put_bool(out, "displaced", true);
    json_put_bool(out, "unswept", has_unswept_disk(volume));
    json_put_text(out, "why", volume->why);
    json_close_object(out);
}

void volumes_json(struct volumes *volumes, struct buf *out)
{
    json_begin(out);
    json_open_array(out, "volumes");
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        if (volumes->list[i]->facts.removed)
            continue;
        json_break(out);
        volume_json(volumes->list[i], volumes->subvolumes, out);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    json_close_array(out);
    json_close_object(out);
    json_break(out);
}

void volumes_metrics(struct volumes *volumes, struct buf *out)
{
    (void)pthread_rwlock_rdlock(&volumes->lock);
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
    (void)pthread_rwlock_unlock(&volumes->lock);
}
