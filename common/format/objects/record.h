/*
 * A record is what the index stores about one key. It consists of up to two entries
 * (larder-files(5), 'Records'). KEY stands for the key itself, such as "/a.jpg".
 *
 * - The entry KEY describes the current version of the object. It uses minikeyvalue's format (the
 *   first line below) if possible, and otherwise larder's own. L2 is for objects with fragments:
 *
 *     [DELETED][HASH<32 hex digits>]location,location,...
 *     L1 STATE GENERATION NAMING MD5 location,location,...
 *     L2 STATE GENERATION NAMING MD5 LABEL@location,... [MANIFEST]...
 *
 * - The entry "!w" KEY, such as "!w/a.jpg", describes the key's "work": garbage to remove, a
 *   tombstone, replicas to repair, or an MD5 to compute. It exists only while there is work, so the
 *   janitor can find all work by scanning the prefix "!w".
 *
 * A replica's "location" is a volume server and one of its disks. A "generation" is the
 * number of a version. A "tombstone" records that all generations up to a given one are deleted.
 * Until all replicas of those generations have been removed, some volumes keep a tombstone file, so
 * that a rebuild of the index does not bring the object back.
 *
 * struct record combines both entries and owns its strings. It is not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/erasure/form.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "common/format/placement/placement.h"

/* The most replicas and fragments of one version. A record with more is corrupt. */
enum { RECORD_REPLICAS_MAX = 64 };

/* The MD5 of an object that is smaller than this is never pending. */
enum { LATE_MD5_SIZE_MIN = 8 * 1024 * 1024 };

/* A key normally goes through these states in order, and then becomes absent again; record_move()
 * has all transitions. A PENDING key has no readable version, but files may exist. An UNLINKED key
 * is hidden, but its object is kept. A DELETED key still has files to be removed. An existing
 * key keeps its state while a new version is being written. */
enum key_state { KEY_ABSENT, KEY_PENDING, KEY_LIVE, KEY_UNLINKED, KEY_DELETED };

/*
 * The invariants of a record. "Current" refers to the version of a LIVE or UNLINKED record, and
 * "replicas" include fragments.
 *
 * 1. A LIVE or UNLINKED record has between 1 and RECORD_REPLICAS_MAX replicas. Otherwise its text
 *    could not be parsed again.
 * 2. A record in any other state has no replicas. Such a record has no entry KEY, so the index
 *    would forget the replicas and never remove their files.
 * 3. No file of a current replica is on the garbage list. Otherwise the janitor would remove that
 *    file. The list may have the current generation at another location, or under another file
 *    name.
 * 4. No tombstone covers the current generation. Otherwise a rebuild would treat the object as
 *    deleted. The tombstone of an object's own key covers only null versions (version.h).
 * 5. The manifest of a current fragment has the record's MD5, and one for each fragment. Otherwise
 *    readers would be sent another object.
 *
 * index_change_record() refuses a change that introduces a violation. A stored record can still
 * violate 3 or 4, because minikeyvalue replaces a key's version without updating its work. Such a
 * violation is tolerated (see `inherited`), so that the key can be overwritten and repaired.
 */
enum { RECORD_INVARIANTS = 5 };
/* The bit of record_violations() for invariant 4. */
enum { RECORD_ENTOMBS_CURRENT = 1U << 4 };

/* Identifies a file among those of one version. A location can hold a replica and fragments. */
struct object_file {
    const char *location;
    struct label label;
};

static inline struct object_file replica_at(const char *location)
{
    return (struct object_file){location, REPLICA_LABEL};
}

[[nodiscard]] bool object_file_equal(struct object_file a, struct object_file b);

/* Identifies a file of any version, which may or may not exist. */
struct garbage_entry {
    uint64_t generation;
    enum naming naming;
    struct label label;
    char *location; /* The location, as "host:port[/path][/svXX]". */
    /* The file must be kept until this time, in Unix milliseconds, because a client may still need
     * it. 0 means that it can be removed at once. */
    uint64_t due;
};

static inline struct object_file garbage_file(const struct garbage_entry *entry)
{
    return (struct object_file){entry->location, entry->label};
}

struct garbage_list {
    struct garbage_entry *list;
    size_t count;
};

/*
 * Replicas that are known to be bad. Bit N stands for the record's file N.
 *
 * A replica is marked when the janitor cannot replace it, or when `larder verify` reports it. Every
 * master can therefore tell when an object has no good replica left. A report from `larder verify`
 * starts no repair until an operator runs `larder repair`.
 */
struct bad_replicas {
    /* The file is absent. A file for which the volume reports a different MD5 is not this version,
     * and also counts as missing. */
    uint64_t missing;
    /* The file has the wrong size or content. Readers are sent to it only if no other replica is
     * available. */
    uint64_t corrupt;
};

struct record {
    enum key_state state;
    uint64_t generation;   /* The generation of the current version. */
    enum naming naming;    /* How the current version's files are named. */
    char md5[MD5_HEX + 1]; /* The object's MD5, or "" if unknown (--no-md5sum, old data). */
    char **locations;      /* The locations of the current files, best first. */
    size_t location_count;
    struct label labels[RECORD_REPLICAS_MAX]; /* The label of the file at each location. */
    struct manifest *manifests;               /* See record_manifest(). */
    size_t manifest_count;
    struct bad_replicas bad;
    struct garbage_list
        garbage;        /* Files to remove: old versions, and unfinished or failed writes. */
    uint64_t tombstone; /* If has_tombstone is set, the highest deleted generation. */
    bool has_tombstone;
    char **holders; /* The locations that have an up-to-date tombstone file. */
    size_t holder_count;
    /* The locations that may have a tombstone file, possibly an outdated one. Once all garbage is
     * gone, the master asks these locations and the holders to remove the file. */
    char **maybes;
    size_t maybe_count;
    bool under_replicated; /* The object is under-replicated and needs repair. */
    /* The number of replicas that an under-replicated key has left, as read from its work entry. It
     * lets the janitor rank keys without reading the entry KEY. Setting it has no effect, because
     * record_encode_work() writes the form_strength() of all files. */
    unsigned replicas_left;
    bool suspect; /* A replica may be missing or corrupt, so all must be checked. */
    /* An operator has acknowledged that the object is lost, so health, waits and drains leave the
     * key out. This is stored only while record_is_lost(), so it ends when the object returns. */
    bool loss_acknowledged;
    /* When the key became under-replicated or suspect, in Unix milliseconds, or 0 if unknown. */
    uint64_t since;
    /* If not 0, the time in Unix milliseconds at which the object was stored without its MD5. The
     * MD5 must still be computed or, if `md5` is set, be passed on to some replicas. */
    uint64_t md5_pending;
    /* In a master cluster, the term in which the record was read. A change to the record can be
     * committed only in that same term. Not stored. */
    uint64_t term;
    /* The record_violations() of the record when it was read from the index. Not stored. */
    unsigned inherited;
};

static inline struct object_file record_file(const struct record *rec, size_t i)
{
    return (struct object_file){rec->locations[i], rec->labels[i]};
}

static inline bool record_has_fragments(const struct record *rec)
{
    return form_has_fragments(rec->labels, rec->location_count);
}

/* Initializes an empty record in the state KEY_ABSENT. */
void record_init(struct record *rec);
/* Frees the record's lists and makes it empty again. Does not free the struct itself. */
void record_free(struct record *rec);
#define SCOPED_RECORD __attribute__((cleanup(record_free))) struct record

/*
 * Decodes a key's two entries into `rec`, which must be empty. `value` or `work` is NULL if that
 * entry does not exist. A key that has only a work entry is DELETED if the work includes a
 * tombstone, and PENDING otherwise. A key with neither entry is ABSENT.
 *
 * Returns ST_CORRUPT if the text is invalid, and leaves the record empty.
 */
[[nodiscard]] enum status record_decode(struct record *rec, const char *value, size_t value_len,
                                        const char *work, size_t work_len);

/* A read-only view of a key's current version, without its manifests. It needs no allocation. */
struct record_view {
    enum key_state state;
    uint64_t generation;
    enum naming naming;
    bool has_dirs;         /* Whether `dirs` has been computed. */
    unsigned char dirs[2]; /* The result of name_dirs() for the key. */
    char md5[MD5_HEX + 1];
    const char *locations[RECORD_REPLICAS_MAX]; /* Pointers into the decoded text. */
    struct label labels[RECORD_REPLICAS_MAX];
    size_t location_count;
};

/* Decodes the entry KEY in place, by writing NULs into `value`. The buffer must have space for len
 * + 1 bytes, and must outlive the view. Returns ST_CORRUPT if the text is invalid. */
[[nodiscard]] enum status record_view_decode(struct record_view *view, char *value, size_t len);

/* Appends the value of the entry KEY to `out`. Returns false, and appends nothing, unless the
 * record is LIVE or UNLINKED. `key` is needed to decide whether minikeyvalue's format can be used.
 */
[[nodiscard]] bool record_encode(const struct record *rec, const struct key *key, struct buf *out);

/* Appends the value of the entry "!w" KEY to `out`. Returns false if the key has no work, in which
 * case that entry must be removed. */
[[nodiscard]] bool record_encode_work(const struct record *rec, struct buf *out);

/* Returns the invariants that the record violates, with bit N set for invariant N, or 0 if they all
 * hold. Does not allocate. */
[[nodiscard]] unsigned record_violations(const struct record *rec, const struct key *key);

/* Returns true if the record may be stored, which means that it has no violations other than
 * inherited ones. Otherwise logs an error for each new violation and returns false. */
[[nodiscard]] bool record_check(const struct record *rec, const struct key *key);

/* Changes the record's state, and asserts that the transition is allowed. */
void record_move(struct record *rec, enum key_state to);

/* Marks the key as deleted. Its replicas become garbage that can be removed at once, and a
 * tombstone covers every generation so far. */
void record_mark_deleted(struct record *rec);

/* Makes the tombstone cover at least `generation`. */
void record_entomb(struct record *rec, uint64_t generation);

/* Returns true if the record's tombstone covers the generation. */
static inline bool record_entombs(const struct record *rec, uint64_t generation)
{
    return rec->has_tombstone && generation <= rec->tombstone;
}

/* Returns true if the record has garbage and a tombstone, but no volume stores that tombstone. A
 * rebuild of the index could then bring the deleted object back. */
static inline bool record_lacks_tombstone_file(const struct record *rec)
{
    return rec->garbage.count && rec->has_tombstone && !rec->holder_count;
}

/* Returns true if this garbage belongs to a write that was not completed, and that no later write
 * or deletion has superseded. */
[[nodiscard]] bool record_is_intent(const struct record *rec, const struct garbage_entry *file);

/* Returns the generation for a new version. That is 0 if the key is absent. Otherwise it is higher
 * than every generation in the record, and at least `now_ms`. The time is used because an index
 * that was rebuilt may not know all the generations that the lost index assigned, and those must
 * not be repeated. */
uint64_t record_next_generation(const struct record *rec, uint64_t now_ms);

/* Replaces the current files with copies of `files`, and clears `bad`. The manifests stay. Returns
 * ST_TOO_LARGE if `count` exceeds RECORD_REPLICAS_MAX. */
[[nodiscard]] enum status record_set_files(struct record *rec, const struct object_file *files,
                                           size_t count);
/* Does the same with replicas at `locations`, but also clears the manifests. */
[[nodiscard]] enum status record_set_replicas(struct record *rec, const char *const *locations,
                                              size_t count);
/* Removes the current files and the manifests, and clears `bad`. */
void record_clear_files(struct record *rec);
/* Replaces the current files and the manifests with those of another record, and clears `bad`. */
void record_copy_files(struct record *to, const struct record *from);
/* Also copies all else that describes the version, but not the garbage or the tombstone. */
void record_copy_version(struct record *to, const struct record *from);

/* Appends a copy of `file` to the current files, without checking for duplicates. Returns
 * ST_TOO_LARGE if the list is full. */
[[nodiscard]] enum status record_add_file(struct record *rec, struct object_file file);

/* Returns the manifest for a code, or NULL. Fragments lack one only if a rebuild found all of them
 * without their attributes. */
[[nodiscard]] const struct manifest *record_manifest(const struct record *rec, struct code code);
/* Sets the manifest for its code. It is stored only while a current file has that code. */
void record_set_manifest(struct record *rec, const struct manifest *manifest);
/* Returns the MD5 that the current version's file with this label must have, or "" if unknown. */
[[nodiscard]] const char *record_file_md5(const struct record *rec, struct label label);
/* Returns true if this is the name that the current version gives to a file with that label. */
[[nodiscard]] bool record_names_file(const struct record *rec, const struct key *key,
                                     uint64_t generation, enum naming naming, struct label label);

/* Adds a file to the garbage list, for immediate removal. Does nothing if the list already has this
 * file. One location can have generation 0 under two namings. */
void record_add_garbage(struct record *rec, uint64_t generation, enum naming naming,
                        struct object_file file);
/* Adds a file to the garbage list, to be kept until `due`. If the list already has this file, the
 * later of the two times applies. */
void record_add_late_garbage(struct record *rec, uint64_t generation, enum naming naming,
                             struct object_file file, uint64_t due);
/* Returns true if the file may be removed at `now`, in Unix milliseconds. No file has to be kept
 * for more than a day or so. A time that is further away was set by a clock that was ahead, and
 * counts as past. The exception is UINT64_MAX, which is never due. */
[[nodiscard]] bool garbage_is_due(const struct garbage_entry *file, uint64_t now);
/*
 * Returns true if the janitor has something to remove at `now`, in Unix milliseconds. Only the work
 * entry needs to have been decoded.
 *
 * - If the record has garbage, the result is true if any of the garbage is due.
 * - If it has no garbage and its only work is a repair or an MD5, the result is false.
 * - Otherwise the result is true. What remains to be removed is then a tombstone and its files, or
 *   an empty work entry.
 */
[[nodiscard]] bool record_has_due(const struct record *rec, uint64_t now);
/* Records that a location has an up-to-date tombstone file, and removes it from the maybes. */
void record_add_holder(struct record *rec, const char *location);

/* Removes a file from the garbage list, whatever its naming. */
void record_drop_garbage(struct record *rec, uint64_t generation, struct object_file file);
/* Removes one file from the garbage list, if it is listed. `file` may be an entry of that list. */
void record_drop_file(struct record *rec, const struct garbage_entry *file);
/* Removes a location from both the holders and the maybes. */
void record_drop_holder(struct record *rec, const char *location);
/* Records a location that is about to be sent a tombstone, unless it is already a holder or a
 * maybe. */
void record_add_maybe(struct record *rec, const char *location);

/* Returns the bit that stands for a current file in struct bad_replicas, or 0 for any other. */
uint64_t record_file_bit(const struct record *rec, struct object_file file);
/* Returns the bits of all replicas that are missing or corrupt. */
uint64_t record_bad_bits(const struct record *rec);
/* Returns true if the record has a version, which cannot be read without missing or corrupt
 * files. */
[[nodiscard]] bool record_is_lost(const struct record *rec);
/* Returns true if `loss_acknowledged` is set and still applies. It needs both entries. */
static inline bool record_is_acknowledged_loss(const struct record *rec)
{
    return rec->loss_acknowledged && record_is_lost(rec);
}
/* Returns when the key became suspect, in Unix milliseconds. Returns 0 if it is not suspect, and 1
 * if it is suspect but the time is unknown. */
uint64_t record_suspect_since(const struct record *rec);
bool bad_replicas_equal(struct bad_replicas a, struct bad_replicas b);
/* Computes a fingerprint of the current replicas: the MD5 of `md5` and of all `locations`, each
 * followed by a fragment's label and a newline. The bits in struct bad_replicas are positions in
 * `locations`, so they are valid only as long as the fingerprint stays the same. Returns ST_OK or
 * ST_INTERNAL. */
[[nodiscard]] enum status record_fingerprint(const struct record *rec, char hex[MD5_HEX + 1]);

/* Returns true if the object's MD5 is not known yet, but will be. */
static inline bool record_awaits_md5(const struct record *rec)
{
    return rec->md5_pending && rec->location_count && !rec->md5[0];
}

static inline bool record_has_file(const struct record *rec, struct object_file file)
{
    return record_file_bit(rec, file);
}

/* Returns the state's name as it appears in JSON, such as "pending" (larder-protocol(7)). */
const char *key_state_text(enum key_state state);
