/*
 * An inventory describes the volumes that a command works on: their names, addresses and
 * identities, and the locations that can hold replicas. A location is either a disk,
 * "VOLUME/svXX", or a volume's top directory.
 *
 * Create an inventory with inventory_new() or inventory_fetch(), and call inventory_probe() before
 * scanning it. Every volume must be reachable, unless the user has excluded it with --without.
 * After inventory_probe(), any thread may read it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/base/status.h"
#include "common/format/placement/placement.h"
#include "common/format/placement/zoning.h"

struct buf;
struct client;
struct inventory;
struct json;
struct listed_volume;
struct option_list;
struct owner_list;
struct volume_list;
struct epoch;

/* The buffer size for a location's address, including "/svXX" and the NUL. */
enum { INVENTORY_LOCATION = VOLUME_NAME_MAX + 64 };

/* One volume. The inventory owns everything that it points to. */
struct inventory_volume {
    char name[VOLUME_NAME_MAX + 1];    /* The name that records use. */
    char address[VOLUME_NAME_MAX + 1]; /* The address at which the volume can be reached. */
    bool name_confirmed;               /* Whether an index or a master supplied the name. */
    /* The identity that inventory_probe() found, or "" if there is none. */
    char identity[IDENTITY_SIZE + 1];
    /* Set by inventory_probe() if the server is a larder-volume, and not a plain WebDAV server. */
    bool is_larder;
    bool has_owner; /* Set by inventory_probe() if a master has used one of its disks. */
    /* The zone and weight, from the master, the old index or the member list. inventory_probe()
     * also applies the volume's own options. */
    struct zoning zoning;
    /* The volume in the master's list. If the inventory did not come from a master, this is an
     * empty entry with the state VOLUME_UNRECOGNIZED. */
    const struct listed_volume *listed;
    /* Whether a disk was replaced, and the records do not show yet which replicas it lacks. */
    bool unswept;
    /* If this is not 0, the member list calls the volume unverified (unverified.h), and the files
     * that it has created before this Unix time are doubtful. */
    uint64_t unverified_ms;
};

/* Returns whether the master lists the volume as down, and has never learned its identity. */
[[nodiscard]] bool inventory_may_be_mistyped(const struct inventory_volume *volume);
#define INVENTORY_IF_MISTYPED "If it was added by mistake, run 'larder remove-volume --lost %s'"

/* Creates an inventory from the values of --volumes and --without. Each volume's address starts out
 * equal to its name. `without` may name volumes or disks, even those that are not in `volumes`.
 * Prints an error and returns ST_BAD_REQUEST for an invalid or duplicate name. On failure,
 * `*created` is NULL. */
[[nodiscard]] enum status inventory_new(struct inventory **created,
                                        const struct option_list *volumes,
                                        const struct option_list *without);
/* Like inventory_new(), but gets the volumes from a running master. `without` may be NULL. Blocks,
 * and prints an error on failure. Returns the errors of client_request(), or ST_PEER if the
 * response is not a list of volumes. */
[[nodiscard]] enum status inventory_fetch(struct inventory **created, struct client *client,
                                          const struct option_list *without);
/* Fetches only the master's list into a zeroed struct, and fails like inventory_fetch(). */
[[nodiscard]] enum status inventory_fetch_list(struct volume_list *list, struct client *client);
void inventory_free(struct inventory *inventory);

/* Records that the store has a volume with this name and address. If the inventory lists the volume
 * by either of them, its entry is updated. If the inventory does not list the volume, its name is
 * remembered. A later inventory_probe() then fails, unless --without excludes the volume. */
void inventory_add_known(struct inventory *inventory, const char *name, const char *address);

/* Sets the zone and weight of the volume that has this name or address, if the inventory lists it,
 * from the JSON object that describes it in an index or a member list. */
void inventory_set_zoning(struct inventory *inventory, const char *name, const char *address,
                          const struct json *object);

/* Sets `unverified_ms` for the volume that has this name, if the inventory lists it. */
void inventory_set_unverified(struct inventory *inventory, const char *name, uint64_t until_ms);

/* Records that the store has given up a volume or a disk. */
void inventory_add_given_up(struct inventory *inventory, const char *location);
/* Returns whether that was recorded for this location or its volume. */
bool inventory_is_given_up(const struct inventory *inventory, const char *location);

/* Adds the volume's disks that were given up, if any, to its open JSON object for an index. */
void inventory_describe_given_up(const struct inventory *inventory, const char *volume,
                                 struct buf *out);

/* Prepares for the rebuild of one shard. inventory_probe() then ignores the masters of other
 * shards, which may keep running. */
void inventory_for_shard(struct inventory *inventory, unsigned shard);

/*
 * Contacts every volume that is not excluded, and finds its identity, its locations, and whether it
 * is a larder-volume. For a rebuild, it also checks that no master is using the volumes. (An
 * inventory is for a rebuild if it came from inventory_new(), or if inventory_for_shard() was
 * called.)
 *
 * Blocks, and prints an error on failure. Returns ST_BAD_REQUEST if --volumes or --without is
 * wrong, ST_CONFLICT if a volume belongs to another store, and ST_BUSY if a master is using a
 * volume.
 */
[[nodiscard]] enum status inventory_probe(struct inventory *inventory);
/* Checks that each of the master's volumes is in the inventory, and was probed with the identity
 * that the master expects. Prints an error for each mismatch, and returns ST_CONFLICT if there is
 * any. */
[[nodiscard]] enum status inventory_confirm(const struct inventory *inventory,
                                            struct client *client);

/* Asks the master again which volumes are `unswept`. No other thread may be using the inventory.
 * Fails like inventory_fetch(). */
[[nodiscard]] enum status inventory_update_unswept(struct inventory *inventory,
                                                   struct client *client);

/* Returns the names of all volumes. Excluded volumes are included, because placement depends on
 * them. */
const char *const *inventory_volumes(const struct inventory *inventory);
size_t inventory_count(const struct inventory *inventory); /* Counts those volumes. */
/* Returns a volume by its position in inventory_volumes(). */
const struct inventory_volume *inventory_volume(const struct inventory *inventory, size_t volume);

/* Returns the locations that inventory_probe() found. A scan identifies a location by its position
 * in this array. */
const struct location *inventory_locations(const struct inventory *inventory, size_t *count);
/* Returns the disk of a location on this volume: "svXX", or "" for the top directory. */
const char *inventory_disk(const struct inventory *inventory, size_t volume, const char *location);

/* Returns the ID of the store that owns the volumes, or "" if none was found. Also returns the
 * epochs in which that store wrote to them. A rebuilt index must record these epochs to take over
 * the volumes; see larder-protocol(7), 'Owners'. Valid only after inventory_probe() for a
 * rebuild. */
const char *inventory_store(const struct inventory *inventory, const struct epoch **epochs,
                            size_t *count);

/* Returns the newest shard list found on any volume, without addresses. It is empty if no volume
 * has one. */
const struct owner_list *inventory_shards(const struct inventory *inventory);

/* Converts the name of a location or volume to its address. An unknown name is copied unchanged,
 * and is truncated if it does not fit. */
void inventory_address(const struct inventory *inventory, const char *location,
                       char resolved[INVENTORY_LOCATION]);

/* Returns the volume that has this location, or NULL if the inventory lacks it. */
const struct inventory_volume *inventory_find(const struct inventory *inventory,
                                              const char *location);

/* Returns whether --without excludes this location or its volume. */
bool inventory_excludes(const struct inventory *inventory, const char *location);
/* Returns whether --without excludes anything. */
bool inventory_has_exclusions(const struct inventory *inventory);

/* Returns whether `name` is "sv" followed by two to eight uppercase hex digits. */
bool inventory_is_disk_name(const char *name);
