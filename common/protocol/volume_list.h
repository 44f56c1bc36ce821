/*
 * The response to GET /admin/volumes, which lists the store's volumes and their disks. After
 * volume_list_read(), no text is NULL. A missing member is 0, false or
 * "", unless its comment names a fallback.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/placement/zoning.h"
#include "common/protocol/volume_state.h"
#include "common/protocol/wire.h"

/* The members that volumes and disks have in common. */
struct volume_condition {
    enum volume_state state;
    /* The state as the master sent it. Show this text, because the state may be unrecognized. A
     * writer can leave it NULL. */
    const char *state_text;
    uint64_t free, total; /* In bytes. `total` is 0 if it is not known, as for a WebDAV volume. */
    /* The bytes in use, and the free bytes without the reserve. For a master up to commit d51e1cb,
     * they are derived from `free` and `total`. */
    uint64_t used, usable;
    uint64_t errors; /* The number of failures since startup. */
    bool has_downtime;
    uint64_t down_seconds; /* For how long this master has seen it down. */
};

struct listed_disk {
    const char *name;            /* A name such as "sv00", or "" for the volume's own directory. */
    struct volume_condition now; /* A disk is never shown as lost. */
    uint64_t inodes_percent;     /* The share of the inodes that is used, or 0 if it is unknown. */
    bool unused;                 /* The store places no objects on it. */
    bool stalled;                /* Its syncs have not completed for several seconds. */
    bool given_up;               /* An operator has run `remove-volume --lost VOLUME/svXX`. */
};

struct listed_volume {
    const char *name;    /* The address at which it was first added. Records use this name. */
    const char *address; /* Where it can be reached now. If that is missing, this is the name. */
    struct volume_condition now; /* A volume with a stalled disk is shown as slow. */
    enum volume_kind kind;       /* A kind that only a newer release knows is read as plain. */
    const char *kind_text;       /* Like `state_text`. */
    const char *id;              /* The identity that the master expects, or "". */
    struct listed_disk *disks;   /* These are out of date if the volume is offline. */
    size_t disk_count;
    uint64_t added_ms; /* The Unix time at which it was added. */
    struct zoning zoning;
    const char *default_zone; /* The zone that it has because of its host (host_zones.h), or "". */
    const char *host, *dir;   /* Both are "" until it has responded to this master. */
    bool encrypted;           /* It has declared --encrypted-disks. */
    uint64_t
        check_age_ms; /* Since the start of its last completed health check, or NEVER_CHECKED. */
    uint64_t read_age_ms; /* As in struct volume_health, or 0 if the volume does not report it. */
    bool stale;      /* It is foreign because it has changes from another history of the store. */
    bool displaced;  /* Another volume of the store responds at its address. */
    bool unverified; /* It missed a takeover, and the master has yet to check its files. */
    bool unswept;    /* A disk was replaced, and not all keys on that disk are flagged yet. */
    bool frozen;     /* Its server accepted the last check's connection, but did not respond. */
    const char *why; /* Its problem, for operators, or "". */
};

/* Returns the zone by which the volume's replicas are placed, or "" if it is a zone of its own. */
const char *listed_volume_zone(const struct listed_volume *volume);

#define NEVER_CHECKED UINT64_MAX

/* A zeroed struct is an empty list. Volumes that were removed from the store are not listed. */
struct volume_list {
    struct listed_volume *items;
    size_t count;
    struct wire_memory memory; /* `memory.json` is the whole response, with any unknown members. */
    bool needs_encryption;     /* The store refuses new volumes without --encrypted-disks. */
};

/* Appends the response. */
void volume_list_json(struct buf *out, struct volume_list *list);
/* Replaces the contents of `list`, which must be zeroed or hold an earlier result. It always takes
 * over `json`, which may be NULL. Returns false, with no items, if `json` has no list of volumes.
 */
bool volume_list_read(struct volume_list *list, struct json *json);
void volume_list_free(struct volume_list *list);
/* Declares a local list that is freed when its scope ends: `SCOPED_VOLUME_LIST list = {0}`. */
#define SCOPED_VOLUME_LIST __attribute__((cleanup(volume_list_free))) struct volume_list

/* These return a volume, or NULL. Another spelling of a name or address (address_same()) is tried
 * only if nothing matches exactly, as in the master. An empty identity matches nothing. If two
 * volumes have the same address, one that is neither foreign nor lost is preferred. */
const struct listed_volume *volume_list_by_name(const struct volume_list *list, const char *name);
const struct listed_volume *volume_list_by_id(const struct volume_list *list, const char *id);
const struct listed_volume *volume_list_by_address(const struct volume_list *list,
                                                   const char *address);
/* Returns the volume's disk with this name, or NULL. */
const struct listed_disk *volume_list_disk(const struct listed_volume *volume, const char *name);

/* Returns what to call a volume for people. That is its name, unless the name dates from a time
 * when the store listened only on loopback. Commands accept both the name and the address. */
const char *volume_shown_name(const char *name, const char *address);

/* Returns true if the volume is a larder-volume whose disks the store can read. The server at a
 * foreign volume's address would respond too, but its scrub says nothing about this store. */
bool volume_can_scrub(const struct listed_volume *volume);
