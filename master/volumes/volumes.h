/*
 * The volume table lists the store's volumes and their health. All event loops share it, and its
 * functions do their own locking. Entries are added at run time but never deleted, so a volume's
 * position stays valid. A volume that is removed from the store is only flagged.
 *
 * A volume's "name" is the address at which it was first added, and never changes. Records and
 * placement use the name. Its "address" is where it can be reached now. A parameter called
 * `location` is a replica location: a volume's name, optionally followed by a disk such as "/sv00".
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/base/release.h"
#include "common/base/status.h"
#include "common/format/erasure/fragment.h"
#include "common/format/objects/key.h"
#include "common/format/owner.h"
#include "common/format/placement/drives.h"
#include "common/format/placement/placement.h"
#include "common/format/placement/zoning.h"
#include "common/format/wake_hours.h"
#include "common/protocol/features.h"
#include "common/protocol/volume_state.h"

struct volumes;
struct buf;
struct sharing;

/* A replica location in a key's placement order, with the state of its volume and disk. */
struct ranked {
    char location[VOLUME_NAME_MAX + 16];
    enum volume_state state;
    enum volume_kind kind;
    bool keeps; /* The result of volumes_keeps(). */
    /* The zone's number, which is the table position of the zone's first volume. The numbers change
     * if a volume changes its zone. */
    size_t zone;
    /* A number that is equal for volumes that share a drive. It is 0 for all volumes if placement
     * ignores the drives. */
    size_t drive_group;
};

/* A disk's write stamps; see volume/disk/write_stamp.h. All are 0 if the volume reports none. */
struct disk_stamps {
    uint64_t found, first, last;
};

struct subvolume_report {
    char name[16]; /* A name such as "sv00", or "" for the volume's own directory. */
    enum volume_state state;
    uint64_t free, total, errors;
    /* The bytes in use, and the free bytes without the reserve. */
    uint64_t used, usable;
    uint64_t inodes_percent;    /* The share of the inodes that is used, or 0 if it is unknown. */
    uint64_t quarantined;       /* The number of objects that were set aside as corrupt. */
    uint64_t stalled_ms;        /* How long the disk's syncs have been stalled, or 0. */
    bool slow;                  /* Its syncs complete, but take seconds. */
    char id[IDENTITY_SIZE + 1]; /* The disk's identity, or "" if none was reported. */
    struct disk_stamps stamps;
    /* Equal for disks that share a file system on one machine, even if they belong to different
     * volumes. It changes when the machine reboots, and is 0 if it was not reported. */
    uint64_t device;
    struct drives drives; /* Like `device`, the IDs are valid until the machine reboots. */
    /* The epoch that owns the disk, if it belongs to this store but is not this master's epoch.
     * Otherwise `owner.id` is "". */
    struct epoch owner;
    bool owner_active; /* `owner` has sent a request within the last second. */
    /* The file system has no extended attributes, so corruption is not detected. */
    bool no_xattrs;
    /* The table maintains these two members. A disk can be lost while its volume keeps working. */
    uint64_t down_since_ms; /* When the disk went down (loop_now_ms()), or 0. */
    bool lost;              /* The disk has been down for longer than --down-after. */
};

/* The owner of a disk, as reported by its volume. */
struct disk_owner {
    struct owner owner;
    bool active;      /* The owner has sent a request within the last second. */
    bool other_shard; /* This shard does not own the disk, so `owner` is that of another shard. */
};

enum { VOLUMES_WHY = 3 * VOLUME_NAME_MAX + 256, VOLUME_DIR_SIZE = 1024 };

/* The result of a health check. */
struct volume_report {
    const char *address; /* The address that was checked. The caller owns the string. */
    bool responded;
    bool is_port_closed;  /* There is no response because the connection was refused. */
    bool is_frozen;       /* The server accepted the connection, but did not respond in time. */
    enum release release; /* A server of a refused release counts as not having responded. */
    enum volume_kind kind;
    char id[IDENTITY_SIZE + 1];     /* The volume's identity, or "". */
    char name[VOLUME_NAME_MAX + 1]; /* The name that the volume has stored, or "". */
    uint64_t free, total;
    struct zoning zoning;                /* The volume's own --zone and --weight. */
    char host[ZONE_MAX + 1];             /* The machine's host name, or "". */
    char dir[VOLUME_DIR_SIZE];           /* The path of the volume's directory, or "". */
    uint64_t scrub_objects, scrub_bytes; /* What the current or last scrub has read. */
    bool scrub_is_behind;                /* See struct scrub_report. */
    uint64_t read_age_ms;                /* See struct volume_health. */
    struct wake_hours wake_hours;        /* The volume's --wake-hours, in UTC. */
    struct subvolume_report *subvolumes; /* The disks. volumes_checked() takes over this array. */
    size_t subvolume_count;
    /* One owner per disk, or NULL if none are reported. The caller frees it. */
    struct disk_owner *owners;
    struct sharing *sharing; /* The caller's struct to fill in, or NULL. */
    unsigned features;       /* A combination of enum feature. */
    bool takes_batches;      /* See larder-protocol(7), 'Batches'. */
    bool lacks_shards;       /* This WebDAV volume rejects the shards' files. */
    bool unknown_shards; /* The volume says that the store has shards, but this index has none. */
    /* The next three members describe the volume's own directory, and so also any disks that are
     * yet to be created in it. */
    bool foreign;    /* The directory does not belong to this store and index. */
    bool stale;      /* It is foreign because it has changes from another history of the store. */
    bool waits;      /* The directory must not be written to yet. */
    unsigned claims; /* The number of disks that are about to be claimed. */
    bool recent;     /* This WebDAV volume was just claimed, so garbage must not be removed yet. */
    bool has_secret; /* The volume accepts only signed requests. */
    bool encrypted;  /* The volume runs with --encrypted-disks. */
    char why[VOLUMES_WHY]; /* The problem, for operators, or "". */
    /* See struct volume_health. */
    uint64_t certificate_expires;
    bool minio_auto_encryption, is_stopping;
};

/* Creates an empty table. A volume that has been down for `down_after_ms` counts as lost. */
[[nodiscard]] struct volumes *volumes_new(unsigned subvolumes, uint64_t down_after_ms);
void volumes_free(struct volumes *volumes);
/* Sets the number of replicas for which the weights are corrected (shares.h). Until then, they are
 * used as they are, so it saves time to add the known volumes first. */
void volumes_set_replicas(struct volumes *volumes, unsigned replicas);
/* Sets the erasure code that the default zones must leave possible (host_zones.h). */
void volumes_set_code(struct volumes *volumes, struct code code);
/* Returns true if the volumes get no default zones because of that code. */
bool volumes_forgo_host_zones(struct volumes *volumes);

/* --- Facts: the persistent information that the index stores about a volume --- */

/* The volume's own directory and sv00 to svFF are tracked individually. After a disk has been
 * replaced, a scan of the index (a "sweep") flags the keys that had replicas on it. disks.h
 * describes that, and defines marks and stamps. */
enum { VOLUME_DISKS = 1 + 0x100 };

struct disk_facts {
    uint64_t replacements; /* The number of committed replacements of this disk. */
    uint64_t mark, stamp;  /* What the disk reported when its last replacement was detected. */
    uint64_t swept_ms;     /* The Unix time at which the sweep after its last replacement ended. */
    bool unswept;          /* The disk was replaced, and the sweep has not ended yet. */
};

/* The facts that each index keeps for itself. Shards share all the others. */
struct local_facts {
    /* The value of volume_facts.replaced_ms that this index has already acted on. If the two
     * differ, this index has not recorded the last `add-volume --replace` yet. */
    uint64_t replaced_ms;
    bool drained;     /* The volume was empty when this index removed it. */
    bool left_behind; /* This index has gone on without the volume (stale.h). */
    /* The volume was down during a takeover, and has not been checked since. It may have changes
     * that this index never received (repair/audit/returned.h). */
    bool unverified;
    struct disk_facts disks[VOLUME_DISKS];
};

struct volume_facts {
    char id[IDENTITY_SIZE + 1];        /* The volume's identity, or "" if it is not known yet. */
    char address[VOLUME_NAME_MAX + 1]; /* The current address, or "" if it equals the name. */
    uint64_t added_ms;                 /* The Unix time at which the volume was added. */
    bool draining, removed;
    /* This store has never claimed the volume. A WebDAV volume without an identity stays fresh even
     * after a claim. */
    bool fresh;
    /* If set, volumes_set() accepts an empty `id`, and the volume gets the identity of the next
     * server that responds. Otherwise an empty `id` leaves the table's identity unchanged. */
    bool forgets_id;
    /* How often draining has started or stopped since the master started. The table maintains this
     * count. */
    unsigned drain_changes;
    uint64_t replaced_ms;        /* The Unix time of the last `add-volume --replace`, or 0. */
    bool given_up[VOLUME_DISKS]; /* The disks given up with `remove-volume --lost VOLUME/svXX`. */
    struct zoning zoning;        /* The volume's zone and weight. */
    struct local_facts local;
};

/* Copies a volume's facts, in which `address` is never empty. If the volume is not in the table,
 * returns false and sets `facts` to those of a new volume. */
bool volumes_facts(struct volumes *volumes, const char *name, struct volume_facts *facts);
/* Replaces a volume's facts, and adds the volume if it is not in the table. After a change of
 * address, the volume is treated as up until it has been checked. */
void volumes_set(struct volumes *volumes, const char *name, const struct volume_facts *facts);
/* volumes_describe() appends the JSON that the index stores for a volume (larder-files(5),
 * 'Index'). volumes_read() parses that JSON, and leaves missing or invalid members zeroed. */
void volumes_describe(struct buf *out, const char *name, const struct volume_facts *facts);
void volumes_read(struct volume_facts *facts, const char *text);
/* Like volumes_describe(), but without the local facts. */
void volumes_describe_shared(struct buf *out, const char *name, const struct volume_facts *facts);

/* Finds a volume by its name or, failing that, by its address, and copies its name. Returns false
 * if there is no such volume or it was removed. */
bool volumes_find(struct volumes *volumes, const char *text, char name[VOLUME_NAME_MAX + 1]);
/* These work like volumes_find(), but search only by address or only by identity. If two volumes
 * have the same address, one that is not foreign is preferred. */
bool volumes_at(struct volumes *volumes, const char *address, char name[VOLUME_NAME_MAX + 1]);
bool volumes_with_id(struct volumes *volumes, const char *id, char name[VOLUME_NAME_MAX + 1]);
/* Returns true if a volume with this identity was removed from the store. */
bool volumes_removed_id(struct volumes *volumes, const char *id);

/* Appends a replica location with the volume's name replaced by its current address. A location on
 * an unknown volume is appended unchanged. */
void volumes_add_address(struct volumes *volumes, const char *location, struct buf *out);
/*
 * Like volumes_add_address(), but also writes "Larder-Identity: ID" to `header` and returns it. A
 * request with that header is rejected by any other volume that has taken over the address. Returns
 * NULL if the identity is not known. The address and the identity are read atomically.
 *
 * If the volume accepts batches, `*batch_base` is set to the length of `out` up to the end of the
 * volume's address. Otherwise it is set to 0.
 */
enum { VOLUMES_HEADER = 64 };
const char *volumes_reach(struct volumes *volumes, const char *location, struct buf *out,
                          char header[VOLUMES_HEADER], size_t *batch_base);

size_t volumes_count(struct volumes *volumes);
/* Returns the number of volumes that have not been removed. */
size_t volumes_members(struct volumes *volumes);
/* Returns how many of those are not down. */
size_t volumes_responding(struct volumes *volumes);
/* Returns the number of volumes other than the one at position `except` that have a slow disk. */
size_t volumes_with_slow_disks(struct volumes *volumes, size_t except);
/* Returns true if more than half of the hosts in the volumes' addresses have a volume whose
 * position passes `test`. */
bool volumes_on_most_hosts(struct volumes *volumes, bool (*test)(const void *arg, size_t i),
                           const void *arg);
/* Returns the name of the volume at position `i`. The string lives as long as the table. */
const char *volumes_name(struct volumes *volumes, size_t i);

/* Returns all replica locations for a key in placement order, omitting removed volumes. The caller
 * frees `*list` with free(). */
[[nodiscard]] enum status volumes_rank(struct volumes *volumes, const struct key *key,
                                       struct ranked **list, size_t *count);

/* Returns the locations where a key's replicas belong: the `wanted` that spread.h chooses among
 * those for which volumes_keeps() is true. The caller frees `*list`. */
[[nodiscard]] enum status volumes_wanted(struct volumes *volumes, const struct key *key,
                                         size_t wanted, struct ranked **list, size_t *count);

/* Returns true if the replicas at `locations` span fewer zones than they could: two of them share a
 * zone, they span fewer than `wanted` (--replicas) zones, and another zone has none. Only the
 * replicas and volumes that count (volumes_keeps()) are considered, even if they are down or
 * full. */
bool volumes_lack_zones(struct volumes *volumes, const char *const *locations, size_t count,
                        size_t wanted);
enum spreading {
    SPREADING_DONE,
    /* A volume in a zone with too few of the replicas accepts one now, or a volume on another drive
     * can take one of two replicas that share a drive. */
    SPREADING_POSSIBLE,
    /* One machine has all replicas, and the others accept none now. The key belongs in the repair
     * queue all the same, because the readiness probe searches there first. */
    SPREADING_BLOCKED
};
/* Says whether a repair should spread the key's replicas over the zones and drives more evenly. */
enum spreading volumes_spreading(struct volumes *volumes, const struct key *key,
                                 const char *const *locations, size_t count, size_t wanted);

/* Returns the state of a replica location, or VOLUME_UNKNOWN if its volume is not in the table. */
enum volume_state volumes_state(struct volumes *volumes, const char *location);
enum volume_kind volumes_kind(struct volumes *volumes, const char *location);
/* Returns true if the location's volume announced the feature in its last health report. */
bool volumes_support(struct volumes *volumes, const char *location, enum feature feature);
/* Returns true if the location's volume has answered a health check since this master started. */
bool volumes_has_responded(struct volumes *volumes, const char *location);
/* Returns the release of the location's volume server. One that is down counts as RELEASE_UNKNOWN,
 * unless it has run this release. A WebDAV volume has nothing to upgrade, and counts as current. */
enum release volumes_release(struct volumes *volumes, const char *location);
/* Returns true if the store has volumes, and all of them have declared --encrypted-disks. A volume
 * that is down or foreign keeps its last declaration. One that has never responded to this master
 * at its present address has none. This function takes no lock. */
bool volumes_all_encrypted(struct volumes *volumes);
/* Returns true if at least one of the store's volumes has declared that. */
bool volumes_any_encrypted(struct volumes *volumes);
/* Returns the --wake-hours, in UTC, of the first responding volume with any. This takes no lock. */
struct wake_hours volumes_wake_hours(struct volumes *volumes);
/* Returns the time to add to a timeout because the disk at `location` may be asleep, or 0. If
 * `location` is NULL, the timeout is for any of the store's disks. */
unsigned volumes_spin_up_ms(struct volumes *volumes, const char *location);

/* Returns true if a replica at this location counts towards --replicas. It does not count if its
 * volume is lost, draining, removed or foreign, or if its disk is lost or given up. A volume that
 * is only temporarily down still counts. */
bool volumes_keeps(struct volumes *volumes, const char *location);
/* Returns a number that changes whenever the set of locations to which readers can be sent
 * changes. */
uint64_t volumes_reach_fingerprint(struct volumes *volumes);
/* Returns true if the location's volume was removed from the store, or its disk was given up. Files
 * there no longer matter. */
bool volumes_is_removed(struct volumes *volumes, const char *location);
/* Returns the number of volumes whose replicas count; see volumes_keeps(). */
size_t volumes_keeping(struct volumes *volumes);
/*
 * Returns a counter that rises when the index must be swept for keys whose replicas no longer
 * count. It rises in these cases:
 *
 * - A volume or disk is lost or replaced, or a disk is given up.
 * - A volume is removed, or its drain starts or stops.
 * - A volume becomes foreign because it reports an identity that no volume of the store has.
 *   Becoming foreign for any other reason does not raise the counter.
 * - A zone begins to accept replicas, or a volume changes its zone, so that keys may span fewer
 *   zones than they could. This applies only if there are several zones, and one has several
 *   volumes.
 * - Some volumes share a drive, and a volume begins to accept replicas or changes its drives.
 *
 * This call also marks volumes and disks as lost once --down-after has passed.
 */
uint64_t volumes_loss_count(struct volumes *volumes);
enum { VOLUMES_FIRST_LOSS_COUNT = 1 }; /* The counter's value when the master starts. */
/* Returns true if a replica cannot be assumed to exist, because its disk was replaced (disks.h).
 * Until the sweep has ended, that is true for all replicas on the disk. After that, it is true only
 * if the replica's key is still flagged as suspect, and was flagged no later than the end of the
 * sweep. `suspect_ms` is the Unix time at which the key was flagged, or 0 if it is not flagged. */
bool volumes_in_doubt(struct volumes *volumes, const char *location, uint64_t suspect_ms);
/* Returns true if a disk was replaced, and the keys on it have not all been flagged yet. */
bool volumes_await_sweep(struct volumes *volumes);
/* Returns true if a disk was found to be an older copy of itself since the last call. */
bool volumes_take_rollback(struct volumes *volumes);
/* Reports that a sweep has flagged every key that needed it. `loss_count` is the value of
 * volumes_loss_count() when the sweep began. */
void volumes_swept(struct volumes *volumes, uint64_t loss_count);
/* Returns true if syncs on the location's disk have not completed for several seconds. */
bool volumes_stalled(struct volumes *volumes, const char *location);
/* Reports that a request to this location could not connect or timed out. The volume counts as down
 * until a health check succeeds, unless it has reported the location's disk as stalled. The stall
 * then explains the timeout, and the volume's other disks remain usable. */
void volumes_failed(struct volumes *volumes, const char *location);
/* Returns true if the location's disk has reported too little free space for a replica of this
 * size. Such a disk may still accept smaller objects, and then does not count as full. */
bool volumes_lack_space(struct volumes *volumes, const char *location, uint64_t size);
/* Records that a repair is waiting for that space, so that the health summary names the disk. */
void volumes_await_space(struct volumes *volumes, const char *location, uint64_t size);

/* Returns true if the volume has missed two health checks in a row. Requests in progress to it may
 * then be abandoned. */
bool volumes_unresponsive(struct volumes *volumes, const char *location);

/* Returns true if garbage can safely be removed from the volume. The volume must have been up
 * continuously for a few seconds, and must not be a WebDAV volume that was just claimed. Without
 * that wait, an upload that was in progress when the volume went down could still finish, and
 * recreate a file that was just deleted. */
bool volumes_settled(struct volumes *volumes, const char *location);

/* Returns true if the volume has been checked since it was added or moved, is not foreign, and has
 * no disks waiting to be claimed. Claims that have made no progress for ten seconds are ignored.
 * Also returns true for an unknown name. */
bool volumes_are_claimed(struct volumes *volumes, const char *name);

/* Returns true if the last health check found a server that this store must not use, such as a
 * master or a volume that another store owns. In that case, `why` is set to an explanation and
 * advice for the operator. Returns false if the server merely has the wrong identity. */
bool volumes_refused(struct volumes *volumes, const char *name, char why[VOLUMES_WHY]);

/* Returns true if some volume has not been checked since startup, or has disks that are being
 * claimed. A write could fail for that reason alone, and should wait briefly. A volume that is new
 * to the store is ignored if `enough` other volumes are writable. */
bool volumes_settling(struct volumes *volumes, unsigned enough);

/*
 * Makes all volumes read-only until their next health check has reported the owners. Call this when
 * the master is about to become the leader, or when a restored index has been repaired.
 *
 * Otherwise, the master could write an object to an unowned disk before it has an epoch. The disk
 * would then have objects but no owner, and no master could claim it.
 */
void volumes_will_be_claimed(struct volumes *volumes);

/* Records that a health check of volume `i` has started. volumes_checked() ends it. */
void volumes_check_started(struct volumes *volumes, size_t i);
/* Records that the check which started at `started_ms` (loop_now_ms()) has nothing left to save or
 * send. Does nothing while the volume's disks are being claimed. */
void volumes_check_completed(struct volumes *volumes, size_t i, uint64_t started_ms);

/* The status of one replica, as needed to serve a read. */
struct replica_status {
    size_t offset,
        len; /* The position of the replica's address in the `text` of volumes_lookup(). */
    enum volume_state state;
    bool unswept; /* The disk was replaced or rolled back, and the sweep has not ended (disks.h). */
    /* The volume's current health check is taking unusually long, or the volume is about to stop.
     * Readers should prefer another replica. */
    bool lagging;
    bool is_larder; /* The volume is a larder-volume, not a WebDAV server. */
};

/*
 * Looks up the `count` replicas of a record atomically, and fills in one element of `replicas` for
 * each. Appends their current addresses to `text`, separated by commas. Unless volumes share
 * drives, it allocates nothing else.
 *
 * Returns true if the replicas are where they belong, which means that `locations` equals the
 * result of volumes_wanted(), in the same order. There is one difference: volumes_wanted() skips a
 * disk that is lost or given up, but this function considers only whole volumes.
 *
 * The comparison costs one MD5 per volume, so its result is cached in `*memo`. Set `*memo` to 0 at
 * first. A later call with the same key, `locations` and `wanted` uses the cached result, unless
 * the set of volumes whose replicas count (volumes_keeps()), a zone or a weight has changed.
 */
bool volumes_lookup(struct volumes *volumes, const struct key *key, size_t wanted,
                    const char *const *locations, size_t count, struct buf *text,
                    struct replica_status *replicas, uint64_t *memo);

/* Returns replica_status.lagging for one location. */
bool volumes_lagging(struct volumes *volumes, const char *location);

/* Returns a bit for each location that is now on the host of `address`, and is readable, prompt and
 * not in doubt. Returns 0 if all locations are on that host, because none is then nearer. */
uint64_t volumes_nearest(struct volumes *volumes, const char *address, const char *const *locations,
                         size_t count);
/* Returns a bit for each of `locations` that can be read at full speed, and is on the same host as
 * `location`. */
uint64_t volumes_on_same_host(struct volumes *volumes, const char *location,
                              const char *const *locations, size_t count);

/* Returns only the memo that volumes_lookup() would compute, or 0 if the result cannot be
 * cached. */
uint64_t volumes_balance_memo(struct volumes *volumes, const struct key *key, size_t wanted,
                              const char *const *locations, size_t count);

/* Records the result of a health check of volume `i`, unless the volume's address has changed in
 * the meantime. The volume is marked as down if it refuses the connection, or misses two checks in
 * a row, or the first one after startup. Returns true if the volume's identity was seen for the
 * first time, and should be saved in the index. */
bool volumes_checked(struct volumes *volumes, size_t i, struct volume_report *report);

/* Calls `fn` for each disk whose last owner is another epoch of this store. `fn` must not block. */
void volumes_each_owner(struct volumes *volumes,
                        void (*fn)(void *arg, const char *volume, const struct epoch *owner,
                                   bool heard),
                        void *arg);

/* Returns true, and copies the volume's name, if some volume has reported that it cannot support
 * shards. */
bool volumes_lack_shards(struct volumes *volumes, char name[VOLUME_NAME_MAX + 1]);

/* Counts the volumes that can accept a new object, those that have been checked and have no claims
 * pending, and those that have a full disk. */
void volumes_count_states(struct volumes *volumes, size_t *writable, size_t *checked, size_t *full);
/* These append the JSON for GET /admin/volumes and the lines for /admin/metrics. */
void volumes_json(struct volumes *volumes, bool needs_encryption, struct buf *out);
void volumes_metrics(struct volumes *volumes, struct buf *out);
