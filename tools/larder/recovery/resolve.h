/*
 * From all files and tombstones that were found of a key, and what an index of an earlier time says
 * of it, to the record that the index should have. Pure: no disk, no network.
 *
 *   1. The newest tombstone: versions up to its generation are deleted, their copies garbage.
 *   2. Of the rest, the highest generation of which any copy is sound is the version that readers
 *      see; copies of other generations are garbage. A copy is damaged where its size is not what
 *      its attribute says, or where it is empty and has no such attribute.
 *   3. Where its copies differ, what most of those say decides that have an MD5 (where none has
 *      one, of all); with equal numbers the newer, then the one that placement puts first. The
 *      others count as damaged: garbage. The same for its naming.
 *   4. It is unlinked where any copy of it says so.
 *   5. Its places stand in the order of placement. Fewer volumes than --replicas: few copies.
 *   6. A tombstone with its holders stays in the record; the janitor knows when it may go.
 *
 * Where no copy of any version is sound, the newest version stays in the record with its damaged
 * copies: the key is not forgotten, and nothing is removed.
 *
 * An index of an earlier time helps: no version older than the one that it shows can come back, nor
 * one that it has deleted; and it has the MD5 and the state of its version where the files cannot
 * tell. But generation 0 is given again to a key that is gone altogether: a file of generation 0
 * that was made after that index, of a key without a tombstone on any volume, is of another version
 * than the one that it knew, and nothing that it says counts for it. Copies that were moved since
 * look the same: an unlinked value of which no copy stayed can be seen again, where plain servers,
 * which keep no such state, have it.
 *
 * What neither files nor that index have is gone: a key of the index without any file was deleted
 * since, as a deletion that has reached all its volumes leaves nothing behind. But where a volume
 * was not looked at it may be there, and stays; so does one whose last copies are in quarantine:
 * nobody deleted it. What that index takes for garbage is forgotten, and found again from the
 * files: a copy that was being made then stands there as garbage, and may be the only one by now.
 */
#ifndef LARDER_TOOLS_RESOLVE_H
#define LARDER_TOOLS_RESOLVE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/record.h"

struct inventory;
struct resolver;
struct scan_group;

struct resolve_options {
    const struct inventory *inventory; /* must outlive the resolver */
    unsigned subvolumes;
    unsigned replicas; /* that each value should have */
    uint64_t made_ms; /* when the earlier index was: unix ms; 0: not known, no file came after it */
};

/* What has become of a key that the earlier index knows, or does not. */
enum resolve_end {
    RESOLVE_SAME,
    RESOLVE_NEW,     /* it was not there then */
    RESOLVE_VERSION, /* it has a newer version */
    RESOLVE_HIDDEN,  /* it was unlinked */
    RESOLVE_DELETED,
    RESOLVE_MOVED, /* its copies stand elsewhere, or there are fewer */
    RESOLVE_WORK,  /* the same for clients; the janitor's work is another */
    RESOLVE_KEPT,  /* it cannot be told, since volumes were left out, or its last copies are in
                      quarantine (laid_aside): as it was; the record is not to be used */
    RESOLVE_ENDS
};

struct resolution {
    struct record record; /* the caller's */
    enum resolve_end end; /* valid with an earlier index */
    unsigned damaged;     /* copies of the chosen version that are not as they should be */
    bool conflict;        /* its copies differ in MD5 or size, and none of them is merely damaged */
    bool reread;          /* the earlier index may have the metadata of another object */
    bool fell_back;       /* a newer version has damaged copies only */
    bool none_is_sound;   /* not even this one has a sound copy */
    bool laid_aside;      /* a newer one, or all that was left, is in quarantine; or it was deleted
                             after that, and nothing tells so */
};

/* One thread's. NULL: no memory. */
struct resolver *resolver_new(const struct resolve_options *options) MUST_CHECK;
void resolver_free(struct resolver *resolver);

/* Fills *resolution, whose record record_free() clears afterwards, whatever this returns. `known`
 * is the record of the earlier index, an absent one where that has none; NULL: there is no such
 * index. ST_NO_MEMORY or ST_INTERNAL. The group's files are put into another order. */
enum status resolve(struct resolver *resolver, struct scan_group *group, const struct record *known,
                    struct resolution *resolution) MUST_CHECK;

#endif
