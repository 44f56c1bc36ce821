/*
 * Decides where the index keeps each version of an object (common/format/objects/version.h).
 *
 * The recovery commands examine one version at a time, under its "home key", which never changes.
 * The home key of the null version is the object's key, and that of any other version is its
 * version key. Sidecars and internal keys are their own home keys.
 *
 * In the index, a version's record may instead be under its "alternate key". The newest version
 * moves to the object's key unless it is a delete marker. The null version moves to its version key
 * if it is a delete marker or is not the newest version.
 */
#pragma once

#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"

struct resolution;
struct resolver;
struct scan_group;
struct shard_map;

/* The two records of an index that may describe a version. Either may be NULL. */
struct version_records {
    const struct record *home, *alternate;
};

/* Sets `alternate` to the alternate key of `home`. Returns false if there is none. */
[[nodiscard]] bool history_alternate_key(struct key *alternate, const struct key *home);

/* Returns the record that has the replicas of the version with this home key, or NULL. */
const struct record *history_find(const struct key *home, struct version_records records);

/* Appends the percent-encoded key by which users know a version, and writes its ID, or "" for the
 * null version. A sidecar has no ID, and is shown under its own key. */
void history_name(struct buf *out, const struct key *home, char id[VERSION_ID_TEXT]);
/* Appends both for a message, as "KEY" or "KEY, version ID". */
void history_full_name(struct buf *out, const struct key *home);

/* Returns whether the shard has any records of the object to which `home` belongs. While keys are
 * moving, it may have only some of them. `map` is NULL if the store has no shards. */
bool history_is_held(const struct shard_map *map, const struct key *home);

/* A record and the key under which the index must keep it. */
struct history_entry {
    const struct key *key;
    const struct record *record;
    bool reread; /* Whether metadata that the index has for the key may be outdated. */
    bool more;   /* Whether the next entry must be committed together with this one. */
    /* Whether the earlier index has this version, under either of its keys, so that its metadata
     * there still applies. */
    bool is_known;
};

/* A record that cannot be stored until the newest version is known. */
struct held_record {
    struct record record;
    bool changed, reread, is_known;
};

/* Turns the versions of a scan into the entries of an index, in constant memory. The caller zeroes
 * the struct and sets the first six members. */
struct recovery_history {
    struct resolver *resolver;
    const struct shard_map *map; /* Entries of other shards are dropped. It may be NULL. */
    /* Receives each entry that differs from the earlier index, or every entry if there is none. */
    enum status (*store)(void *arg, const struct history_entry *entry);
    /* Receives each key that is kept although it may be old. A rebuild has none. */
    void (*report_uncertain)(void *arg, const struct key *key);
    void *arg;
    bool has_exclusions; /* Whether the scan leaves out volumes, so that it may miss a version. */

    struct key object;            /* The current object's key, or an empty key. */
    struct held_record own, null; /* The entries for that key and for the null version's key. */
    bool had_null;                /* Whether the earlier index has the second entry. */
    bool found_newest;
    uint64_t first_written_ms; /* When the object's generation 0 was written, or 0. */
    /* The version key that must be removed because its record has moved, or an empty key. */
    struct key vacated;
    /* A sidecar that is lost or may be old, or an empty key. Whether it matters depends on its
     * version, which follows. */
    struct key sidecar_key;
    struct held_record sidecar;
    bool sidecar_is_lost;
    uint64_t lost_count;       /* The number of lost sidecars and settings that matter. */
    uint64_t unreadable_count; /* The number of versions that lack fragments. */
};

/* Resolves the version in `group`. Groups must arrive in the order of a scan. `earlier` holds the
 * records of the earlier index, and is NULL for a rebuild. `resolution` gets the result of
 * resolve(), but without the record. Prints the key if it `may_hide_newer`, or is among the first
 * that lack fragments. */
[[nodiscard]] enum status history_add(struct recovery_history *history, struct scan_group *group,
                                      const struct version_records *earlier,
                                      struct resolution *resolution);
/* Stores the remaining entries if `st` is ST_OK, and frees them. Returns the first error. */
[[nodiscard]] enum status history_finish(struct recovery_history *history, enum status st);
