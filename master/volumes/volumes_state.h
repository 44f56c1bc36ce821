/*
 * This header defines the internals of the volume table, for the files that implement it or report
 * on it. Other code uses volumes.h. The caller of every function declared here must hold the
 * table's lock.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "common/format/placement/host_zones.h"
#include "master/volumes/volumes.h"

struct layout_warning {
    char text[VOLUME_NAME_MAX + 200]; /* The warning, or "" if there is none. */
    const char *advice;
};

enum { LAYOUT_WARNINGS = 2, VOLUME_SLOTS = 1024 };

/* What this master has seen of a disk; see disks.h. */
struct disk_memory {
    /* The disk's replacement count when this was remembered. If the count in the facts has changed
     * since then, the other members are obsolete. */
    uint64_t replacements;
    uint64_t mark;  /* The value that identifies the disk. */
    uint64_t stamp; /* The highest stamp that the disk has reported. */
};

/* What a master remembers of a volume's --encrypted-disks, also across its own restarts. */
enum declaration { DECLARATION_UNKNOWN, DECLARATION_ABSENT, DECLARATION_MADE };

struct volume {
    char name[VOLUME_NAME_MAX + 1];
    size_t name_len;
    struct volume *next_in_slot; /* The next volume in the same slot of `by_name`. */
    bool in_digest;              /* The volume is part of `keeping_digest`. */
    struct volume_facts facts;   /* `facts.address` is never "" here. */
    struct zoning zoning;        /* `facts.zoning`, with the default zone applied (host_zones.h). */
    size_t zone;                 /* The number of the volume's zone; see struct ranked. */
    uint64_t effective_weight;   /* See shares.h. It is not valid if the volume was removed. */
    /* In the first volume of a zone: how widely the zone accepted replicas at the last call of
     * volumes_zone_opened(). */
    size_t zone_openness;
    struct drives drives;      /* The drives that had its objects when a disk last worked. */
    size_t drive_group;        /* The position of the first volume in its drive group. */
    char host[ZONE_MAX + 1];   /* The host name in the last report, or "" before the first one. */
    char dir[VOLUME_DIR_SIZE]; /* Likewise, the directory. */
    enum volume_state state;
    enum volume_kind kind;
    enum declaration declaration;
    unsigned features;         /* A combination of enum feature. */
    uint64_t down_since_ms;    /* When the volume went down (loop_now_ms()), or 0. */
    uint64_t up_since_ms;      /* When the volume came up (loop_now_ms()), or 0 if it is not up. */
    uint64_t check_started_ms; /* When the check in progress started (loop_now_ms()), or 0. */
    uint64_t completed_ms;     /* The start of the last completed check, or 0. */
    uint64_t read_age_ms;      /* From the last report; see struct volume_health. */
    uint64_t reported_ms;      /* The start of the check that got that report. */
    uint64_t errors;           /* The number of failed requests and checks since startup. */
    uint64_t free, total;      /* The free and total space in bytes. */
    uint64_t used, usable;     /* As in struct subvolume_report. */
    uint64_t scrub_objects, scrub_bytes;
    bool scrub_is_behind;
    struct wake_hours wake_hours; /* From the last report, in UTC. */
    /* See struct volume_health. */
    uint64_t certificate_expires;
    bool minio_auto_encryption, is_stopping;
    unsigned missed_checks;   /* The number of consecutive checks without a response. */
    unsigned claims;          /* The number of disks that are about to be claimed. */
    uint64_t claims_since_ms; /* When `claims` last changed (loop_now_ms()). */
    bool lost;                /* The volume has been down for longer than --down-after. */
    bool is_frozen;           /* From the last check; see struct volume_report. */
    bool waits;               /* The volume must not be written to yet. */
    bool recent;    /* This WebDAV volume was just claimed, so garbage must not be removed yet. */
    bool refused;   /* This store must not use the server, regardless of its identity. */
    bool stale;     /* See struct volume_report. */
    bool displaced; /* Another volume of the store responds at this one's address. */
    char why[VOLUMES_WHY]; /* The problem with the volume, for operators, or "". */
    struct subvolume_report *subvolumes;
    size_t subvolume_count;
    uint64_t marks[VOLUME_DISKS];            /* The disks' last reported marks; see disks.h. */
    struct disk_stamps stamps[VOLUME_DISKS]; /* The disks' last reported stamps. */
    struct disk_memory memory[VOLUME_DISKS];
    struct layout_warning warnings[LAYOUT_WARNINGS];
    /* The last call of volumes_await_space(). `size` is 0 if there was none. */
    struct {
        char disk[16];
        uint64_t size, at_ms;
    } awaited;
    enum release release; /* See volumes_release(). */
    bool lacks_shards;    /* See struct volume_report. */
    bool takes_batches;
    bool hides_drives; /* It has responded, but has not said which drives it uses. */
    bool encrypted;    /* See volumes_all_encrypted(). */
    bool responded;    /* The volume has answered a health check since startup. */
    bool checked;      /* The volume has been checked at least once since startup. */
};

struct volumes {
    pthread_rwlock_t lock; /* Protects the members below and all volumes. */
    unsigned subvolumes;   /* The value of --subvolumes. */
    unsigned replicas;     /* The value of --replicas. */
    struct code code;      /* The value of --erasure. */
    uint64_t down_after_ms;
    uint64_t loss_count;       /* See volumes_loss_count(). */
    uint64_t swept_loss_count; /* See volumes_swept(). */
    struct volume **list;      /* The list never shrinks, and a volume never moves in memory. */
    size_t count;
    struct volume *by_name[VOLUME_SLOTS]; /* A hash table of the volumes in `list`. */
    bool has_paths;                       /* The name of some volume contains a '/'. */
    /* The XOR of the hashed names of the volumes that keep replicas. */
    uint64_t keeping_digest;
    struct share *shares;         /* Working memory for shares_compute(), with `count` entries. */
    struct zoned_volume *zonings; /* The same for host_zones_assign(). */
    enum host_zones host_zones;
    bool has_drive_groups; /* Placement heeds the drives, because only some volumes share one. */
    bool zoned;    /* There are several zones, and at least one of them has several volumes. */
    bool weighted; /* The effective weights are not all equal. */
    uint64_t zoning_changes;               /* It rises if zones, weights or drive groups change. */
    atomic_bool rolled_back;               /* See volumes_take_rollback(). It needs no lock. */
    atomic_bool all_encrypted;             /* It may be read without the lock. */
    _Atomic(struct wake_hours) wake_hours; /* See volumes_wake_hours(). */
};

/* Returns the volume with this name, or NULL. */
struct volume *volumes_by_name(const struct volumes *volumes, const char *name);
/* Returns the first volume other than `except` that has this identity and whose `removed` flag is
 * as given, or NULL. */
const struct volume *volumes_by_id(const struct volumes *volumes, const char *id, bool removed,
                                   const struct volume *except);
/* Returns the volume of a replica location, or NULL, and sets `*rest` to the disk's name ("" or
 * "svXX"). If one volume's name is a path below another's, the longer match wins. */
struct volume *volumes_by_location(const struct volumes *volumes, const char *location,
                                   const char **rest);
/* Lets the two functions above find a new volume. This requires the write lock. */
void volumes_add_name(struct volumes *volumes, struct volume *volume);
/* Updates `keeping_digest`. Call this before releasing the write lock if volumes_keeps_replicas()
 * may have changed for the volume as a whole. */
void volumes_update_digest(struct volumes *volumes, struct volume *volume);
/* Updates `all_encrypted`. Call this before releasing the write lock if a volume was added or
 * removed, or its declaration has changed. */
void volumes_update_encrypted(struct volumes *volumes);
/* Sets the volume's state, and logs it if it changed. This requires the write lock. */
void volumes_set_state(struct volume *volume, enum volume_state state, const char *why);

/* Returns true if it is not known yet whether the volume accepts objects, because it has not been
 * checked since startup or its disks are being claimed. */
bool volumes_is_settling(const struct volume *volume);

/* Returns the report of a disk, or that of the volume's own directory if the disk does not exist
 * yet. Returns NULL if there is neither. */
const struct subvolume_report *volumes_disk_report(const struct volume *volume,
                                                   const char *subvolume);

/* Returns the worse of the volume's state and the disk's. If `subvolume` is NULL, returns the
 * volume's state. A disk that was not reported does not exist yet. The first PUT creates it in the
 * volume's own directory, so the state of that directory applies. */
enum volume_state volumes_state_of(const struct volume *volume, const char *subvolume);

/* Implements volumes_keeps(). If `subvolume` is NULL, only the volume as a whole is considered. */
bool volumes_keeps_replicas(const struct volume *volume, const char *subvolume);

/* Returns true if a repair has recently waited for space that `awaited.disk` still lacks. */
bool volumes_holds_up_repair(const struct volume *volume);

/* Implements volumes_wanted(). */
[[nodiscard]] enum status volumes_choose(const struct volumes *volumes, const struct key *key,
                                         size_t wanted, struct ranked **list, size_t *count);

/* Implements volumes_add_address(). `volume` is the location's volume, or NULL. */
void volumes_write_address(const struct volume *volume, const char *location, struct buf *out);

/* The remaining functions require the write lock. Call volumes_apply_zoning() after a volume was
 * added or removed, has changed its zoning or address, or has gained or lost its identity. */
void volumes_apply_zoning(struct volumes *volumes);
/* Call this after a volume has reported its disks. */
void volumes_note_drives(struct volumes *volumes, struct volume *volume);
/* Sets `has_drive_groups`, and each volume's `drive_group`. */
void volumes_group_drives(struct volumes *volumes);
/* Makes the next volumes_zone_opened() treat every zone as newly opened. */
void volumes_reopen_zones(struct volumes *volumes);
/* Returns true if, since the last call, a zone has begun to accept replicas of more keys, or a
 * volume has changed its zone. volumes_spreading() may then have changed for any key. */
bool volumes_zone_opened(struct volumes *volumes);
