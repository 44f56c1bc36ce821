/* Writes and reads a volume server's health report; see volume_health.h. */
#include "common/protocol/volume_health.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/protocol/features.h"

static const char *const state_texts[] = {[SUBVOLUME_UP] = "up",
                                          [SUBVOLUME_FULL] = "full",
                                          [SUBVOLUME_READ_ONLY] = "read-only",
                                          [SUBVOLUME_MISSING] = "missing",
                                          [SUBVOLUME_UNKNOWN] = "unknown"};

const char *subvolume_state_text(enum subvolume_state state)
{
    return state_texts[state];
}

/* A disk without a state is read as up. */
static void wire_state(struct wire *wire, enum subvolume_state *state)
{
    const char *text = state_texts[*state];
    wire_text(wire, "state", &text);
    *state = SUBVOLUME_UP;
    while (*text && *state < SUBVOLUME_UNKNOWN && strcmp(text, state_texts[*state]) != 0)
        ++*state;
}

/* Works like wire_uint(), but reads a missing number as `fallback`. */
static void wire_uint_or(struct wire *wire, const char *name, uint64_t *value, uint64_t fallback)
{
    bool is_sent = true;
    if (wire_optional(wire, name, &is_sent))
        wire_uint(wire, name, value);
    else
        *value = fallback;
}

/* The device is sent in hex, because a JSON number cannot hold 64 bits. */
static void wire_device(struct wire *wire, uint64_t *device)
{
    char hex[sizeof "ffffffffffffffff"];
    const char *text = hex;
    (void)snprintf(hex, sizeof hex, "%" PRIx64, *device);
    wire_text(wire, "device", &text);
    *device = strtoull(text, NULL, 16);
}

/* The reader ignores any drives beyond DRIVES_MAX. */
static void wire_drives(struct wire *wire, struct drives *drives)
{
    size_t count = drives->count;
    if (wire->out && !count)
        return;

    uint64_t *ids = wire_open_list(wire, "drives", drives->ids, &count, sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        wire_uint(wire, NULL, &ids[i]);
        drives_add(drives, ids[i]);
    }
    wire_close(wire);
}

static void wire_disk_owner(struct wire *wire, struct disk_health *disk)
{
    bool has_stamps = disk->stamps.first != 0;
    if (wire_optional(wire, "stamps", &has_stamps)) {
        size_t count = 0;

        /* The stamps are a list of three numbers with fixed meanings, so no array is needed. */
        (void)wire_open_list(wire, "stamps", NULL, &count, 1);
        wire_uint(wire, NULL, &disk->stamps.found);
        wire_uint(wire, NULL, &disk->stamps.first);
        wire_uint(wire, NULL, &disk->stamps.last);
        wire_close(wire);
    }

    wire_text(wire, "id", &disk->id);
    wire_device(wire, &disk->device);
    wire_drives(wire, &disk->drives);
    wire_uint_or(wire, "used", &disk->used,
                 disk->total > disk->free ? disk->total - disk->free : 0);
    wire_uint_or(wire, "usable", &disk->usable, disk->state == SUBVOLUME_FULL ? 0 : disk->free);
    wire_uint_if_any(wire, "inodes_percent", &disk->inodes_percent);

    wire_note_presence(wire, "owner", &disk->has_owners);
    wire_text(wire, "owner", &disk->owner);
    wire_text_if_any(wire, "other", &disk->other);
    wire_bool(wire, "heard", &disk->heard);
}

static void wire_disk(struct wire *wire, struct disk_health *disk)
{
    bool attributes = false, is_sent = disk->no_attributes;
    wire_open_entry(wire, &disk->name);
    wire_state(wire, &disk->state);
    wire_uint(wire, "free", &disk->free);
    wire_uint(wire, "total", &disk->total);
    wire_uint(wire, "errors", &disk->errors);
    wire_uint(wire, "quarantined", &disk->quarantined);

    /* The member "attributes" is sent only if it is false. */
    if (wire_optional(wire, "attributes", &is_sent)) {
        wire_bool(wire, "attributes", &attributes);
        disk->no_attributes = !attributes;
    }

    wire_flag(wire, "slow", &disk->slow);
    wire_uint_if_any(wire, "stalled_ms", &disk->stalled_ms);
    if (!wire->out || disk->has_owners)
        wire_disk_owner(wire, disk);
    wire_close(wire);
}

static void wire_shards(struct wire *wire, struct volume_health *health)
{
    wire_note_presence(wire, "shard", &health->has_shards);
    wire_uint(wire, "shard", &health->shard);
    health->shards = wire_open_list(wire, "shards", health->shards, &health->shard_count,
                                    sizeof *health->shards);
    for (size_t i = 0; i < health->shard_count; i++)
        wire_uint(wire, NULL, &health->shards[i]);
    wire_close(wire);

    if (!wire->out || health->other_count) {
        health->others = wire_open_list(wire, "others", health->others, &health->other_count,
                                        sizeof *health->others);
        for (size_t i = 0; i < health->other_count; i++) {
            wire_open(wire, NULL);
            wire_text(wire, "owner", &health->others[i].owner);
            wire_bool(wire, "heard", &health->others[i].heard);
            wire_close(wire);
        }
        wire_close(wire);
    }

    wire_flag(wire, "tell", &health->resend_list);
    wire_text_if_any(wire, "list", &health->shard_list);
}

/* Returns false if the message is from another kind of server. */
static bool wire_health(struct wire *wire, struct volume_health *health)
{
    const char *server = VOLUME_SERVER_NAME;
    wire_text(wire, "server", &server);
    if (strcmp(server, VOLUME_SERVER_NAME) != 0)
        return false;

    wire_text(wire, "id", &health->id);
    wire_text(wire, "name", &health->name);
    wire_text(wire, "master", &health->master);
    wire_flag(wire, "secret", &health->has_secret);
    wire_flag(wire, "encrypted", &health->encrypted);
    wire_flag(wire, "minio_auto_encryption", &health->minio_auto_encryption);
    wire_flag(wire, "stopping", &health->is_stopping);
    if (wire_optional(wire, "batch_base", &health->takes_batches) || !wire->out)
        wire_text(wire, "batch_base", &health->batch_base);

    if (wire->out) {
        features_describe(wire->out, health->features);
        zoning_describe(wire->out, &health->zoning);
    } else {
        health->features = features_read(health->memory.json);
        zoning_read(&health->zoning, health->memory.json);
    }

    if (!wire->out || health->has_shards) {
        wire_text(wire, "host", &health->host);
        wire_text(wire, "dir", &health->dir);
        wire_uint_if_any(wire, "certificate_expires", &health->certificate_expires);
        wire_uint_if_any(wire, "read_age_ms", &health->read_age_ms);
    }
    wire_text(wire, "version", &health->version);

    health->disks = wire_open_map(wire, "subvolumes", health->disks, &health->disk_count,
                                  sizeof *health->disks);
    for (size_t i = 0; i < health->disk_count; i++)
        wire_disk(wire, &health->disks[i]);
    wire_close(wire);

    wire_state(wire, &health->state);
    wire_uint(wire, "free", &health->free);
    wire_uint(wire, "total", &health->total);

    wire_open(wire, "scrub");
    wire_scrub_report(wire, &health->scrub);
    wire_close(wire);

    if (!wire->out || health->has_shards)
        wire_shards(wire, health);
    return true;
}

void volume_health_write(struct buf *out, struct volume_health *health)
{
    struct wire wire = wire_writer(out);
    (void)wire_health(&wire, health);
    wire_close(&wire);
}

enum status volume_health_read(struct volume_health *health, struct json *json)
{
    *health = (struct volume_health){.memory.json = json};
    struct wire wire = wire_reader(json, &health->memory);
    if (wire_health(&wire, health))
        return ST_OK;

    volume_health_free(health);
    return ST_NOT_FOUND;
}

void volume_health_free(struct volume_health *health)
{
    wire_memory_free(&health->memory);
    *health = (struct volume_health){};
}

const struct disk_health *volume_health_disk(const struct volume_health *health, const char *name)
{
    for (size_t i = 0; i < health->disk_count; i++)
        if (strcmp(health->disks[i].name, name) == 0)
            return &health->disks[i];
    return NULL;
}
