/*
 * A volume server's health report, which is its response to ROUTE_HEALTH. A WebDAV volume, such as
 * nginx, has no report.
 *
 * Some members are sent only if the request has `?owners`. An owner is a line in the format of
 * common/format/owner.h. A text that was not sent is read as "".
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/placement/drives.h"
#include "common/format/placement/zoning.h"
#include "common/protocol/reports/scrub_report.h"
#include "common/protocol/wire.h"

#define VOLUME_SERVER_NAME "larder-volume"
/* A server that has a cluster secret responds to an unsigned request with only this. */
#define VOLUME_HEALTH_UNSIGNED "{\"server\":\"" VOLUME_SERVER_NAME "\",\"secret\":true}\n"

/* The state of a disk as its volume server sees it. A master derives its own states from this.
 * The states up to SUBVOLUME_MISSING are ordered from best to worst. */
enum subvolume_state {
    SUBVOLUME_UP,
    SUBVOLUME_FULL,      /* It accepts no new objects, but still serves reads and deletes. */
    SUBVOLUME_READ_ONLY, /* It is mounted read-only, or has had an I/O error since the start. */
    SUBVOLUME_MISSING,   /* It is unmounted, is the wrong disk, fails every read, or hangs. */
    SUBVOLUME_UNKNOWN    /* A newer release has reported a state that this one does not know. */
};

const char *subvolume_state_text(enum subvolume_state state);

struct disk_health {
    const char *name; /* A name such as "sv00", or "" for the volume's own directory. */
    enum subvolume_state state;
    uint64_t free, total; /* The bytes of the disk's file system. */
    uint64_t errors;      /* The number of errors since the server started. */
    uint64_t quarantined; /* The number of corrupt replicas in the quarantine. */
    bool no_attributes;   /* The file system has no extended attributes. */
    bool slow;            /* The disk's syncs complete, but take SLOW_SYNC_MS or longer. */
    uint64_t stalled_ms;  /* How long the disk's syncs have been stalled, or 0. */

    bool has_owners; /* The remaining members are sent, because the request had `?owners`. */
    struct {
        uint64_t found, first, last;
    } stamps;       /* See volume/disk/write_stamp.h. They are omitted if `first` is 0. */
    const char *id; /* The disk's identity, or "" if it has none yet. */
    /* This is equal for the disks on one file system of a machine, until the next boot. */
    uint64_t device;
    struct drives drives; /* Likewise, an ID is equal for the disks on one drive. */
    /* The bytes in use, and the free bytes without the reserve. If they were not sent, the reader
     * derives them from `free` and `total`. */
    uint64_t used, usable;
    /* The share of the inodes that is used, or 0 if it is unknown. */
    uint64_t inodes_percent;
    const char *owner; /* The owner in the shard that asks, or "". */
    const char *other; /* If `owner` is "", this is the owner in another shard, or "". */
    bool heard;        /* `owner` or `other` has sent a request within the last second. */
};

struct other_owner {
    const char *owner;
    bool heard; /* The owner has sent a request within the last second. */
};

struct volume_health {
    const char *id;
    const char *name;           /* The name that the store has given the volume, or "". */
    const char *master;         /* The address of a master that is running, or "". */
    bool has_secret;            /* The server accepts only signed requests. */
    bool encrypted;             /* The server runs with --encrypted-disks. */
    bool minio_auto_encryption; /* It runs with --minio-auto-encryption. */
    bool is_stopping;           /* It will close its port within a second. */
    bool takes_batches;
    /* With `takes_batches`, this is the part of the request's path that precedes ROUTE_HEALTH. It
     * reveals a proxy that rewrites paths, which would not rewrite the paths inside a batch. */
    const char *batch_base;
    unsigned features;    /* A combination of enum feature. */
    struct zoning zoning; /* The server's --zone and --weight. */
    const char *version;
    struct disk_health *disks; /* Disks that have never existed are omitted. */
    size_t disk_count;
    enum subvolume_state state; /* The state of the volume's own directory. */
    /* These cover the file systems of the svXX directories, or that of the volume's own directory
     * if it has none. */
    uint64_t free, total;
    struct scrub_report scrub;

    /* The remaining members are sent, because the request had `?owners`. */
    bool has_shards;
    const char *host; /* The machine's host name. */
    const char *dir;  /* The absolute path of --dir. */
    /* The result of tls_expiry_announced(). It is left out if it is 0. */
    uint64_t certificate_expires;
    /* Every disk that is not missing has completed a read test that began less than this long ago.
     * `?wake` makes the server test its sleeping disks too. */
    uint64_t read_age_ms;
    uint64_t shard;   /* The shard that the report is for. */
    uint64_t *shards; /* All shards that own a disk, in ascending order. */
    size_t shard_count;
    /* If the request had no HEADER_SHARD, this has each epoch of the shards other than 1. */
    struct other_owner *others;
    size_t other_count;
    bool resend_list;       /* The server asks its master to send the shard list again. */
    const char *shard_list; /* The shard list that the server has, or "". */

    struct wire_memory memory;
};

/* Appends the report. No text may be NULL, except those that are sent only with `?owners`, and only
 * in a report without them. */
void volume_health_write(struct buf *out, struct volume_health *health);
/* Reads a response, and takes over `json`, which may be NULL. Returns ST_NOT_FOUND if it is not
 * from a larder-volume. The report is zeroed after a failure. */
[[nodiscard]] enum status volume_health_read(struct volume_health *health, struct json *json);
/* Frees what the report owns, and zeroes it. */
void volume_health_free(struct volume_health *health);
#define SCOPED_VOLUME_HEALTH __attribute__((cleanup(volume_health_free))) struct volume_health

/* Returns the disk with this name, or NULL. */
const struct disk_health *volume_health_disk(const struct volume_health *health, const char *name);

/* A volume server that is about to stop sends this parameter to its masters' ROUTE_HEALTH. */
#define VOLUME_STOPPING "stopping"
