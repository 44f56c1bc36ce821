/*
 * Computes the record that a key should have, from its files and tombstones on the volumes. This
 * module does no I/O.
 *
 * "Placement order" is the order in which the master prefers the volumes for this key
 * (common/format/placement/placement.h). The "visible version" is the key's current version, even
 * if the key is unlinked. The rules are:
 *
 * 1. All generations up to that of the newest tombstone are deleted, and their files are garbage.
 * 2. Of the remaining generations, the highest with an intact replica is the visible version. Files
 *    of other generations are garbage. A replica is corrupt if its size differs from the size in
 *    its extended attribute, or if it is empty and has no such attribute. The exceptions are
 *    internal objects that may be empty, and objects that are empty according to an earlier index.
 * 3. If the version's replicas differ, the majority decides. Replicas without an MD5 get a vote
 *    only if no replica has an MD5. In a tie, the newer content wins, or failing that, the replica
 *    that is first in placement order. The losing replicas are corrupt and become garbage. The
 *    majority also decides whether the record uses larder's or minikeyvalue's file names (the
 *    naming scheme).
 * 4. The object is unlinked if any of its replicas is marked as unlinked.
 * 5. Replica locations are listed in placement order. The object is under-replicated if they are on
 *    fewer volumes than --replicas.
 * 6. The record keeps the tombstone and the locations that hold it. The master's janitor removes
 *    the tombstone later.
 *
 * resolve_forms.h has the rules for a version with fragments, and unverified.h those for a volume
 * that has missed a takeover.
 *
 * In a bucket with versioning, these rules apply to each version separately, under its home key
 * (history.h). A delete marker is intact if it is empty.
 *
 * If no version has an intact replica, the record keeps the newest version with its corrupt
 * replicas, so that nothing recoverable is removed.
 *
 * A version that is only in quarantine takes part like an intact one, if its files are known to be
 * needed (struct scan_file). If it wins, the record lists them as missing, so the object is lost
 * and can be salvaged. Other quarantined files show no version; uncertain.h reports them. Those
 * that the record has no use for become garbage, so that their volumes mark them as obsolete.
 *
 * A sidecar or a bucket's settings must not silently disappear, because they protect other objects.
 * If their newest version is in quarantine, the record lists its replicas as missing. The master
 * then refuses what they might have forbidden.
 *
 * A reconciliation also has the key's record from an earlier index, which is the restored backup.
 * That adds the following rules:
 *
 * - A version that the earlier index lists as overwritten or deleted cannot come back.
 * - The earlier index supplies the MD5 and the unlinked state of its version, if the files lack
 *   them. If the replicas differ, that MD5 outweighs the majority.
 * - A key that is in the earlier index but has no files was deleted, because a completed deletion
 *   leaves nothing behind. The key is kept, however, if its last replicas are in quarantine or a
 *   volume was excluded from the scan. Neither exception applies if a tombstone shows that the key
 *   was deleted. After a takeover, it does not matter whether volumes were excluded. The key is
 *   then kept unless a replica of which the earlier index was sure has gone from a scanned volume.
 * - The earlier garbage list is discarded and recomputed from the files. A file that was being
 *   written at the time of the backup is on that list, but may be the only replica by now.
 * - A key that was completely removed starts again at generation 0, and then continues with the
 *   time, which may be lower than before. A generation that the earlier record does not list is
 *   therefore kept, whatever its number. If its files seem older than the earlier index, it may be
 *   an orphan. It is then reported, or is obsolete if a volume was excluded or the earlier index's
 *   version is in quarantine.
 * - If the key has no tombstone on any volume, a generation 0 file that is newer than the earlier
 *   index is a new object too, and the earlier record does not apply to it. If the file
 *   seems older, a clock may be wrong. On a larder-volume, it is then kept, and reported.
 *
 * The last rule has a limitation. Moving a replica creates a new file. If all replicas of a
 * generation 0 object were moved after the backup, the object is mistaken for a new one, and its
 * unlinked state in the earlier index is ignored. Only the marks on its replicas then show that it
 * was unlinked. WebDAV volumes cannot store those marks, so an unlinked object on them becomes live
 * again.
 *
 * A file that loses only because of its time, or because its deletion is presumed, is "spared": it
 * becomes neither a replica nor garbage, and stays on its disk for the operator to judge.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/record.h"

struct inventory;
struct resolver;
struct scan_group;

struct resolve_options {
    const struct inventory *inventory; /* The inventory, which must outlive the resolver. */
    unsigned subvolumes;
    unsigned replicas; /* The number of replicas that each object should have. */
    /* The Unix time at which the earlier index was saved. It is 0 for an outdated index, whose time
     * is unknown. No file then counts as newer than that index. */
    uint64_t index_ms;
    bool is_takeover; /* Whether the earlier index is that of a cluster's survivor. */
};

/* How a key has changed since the earlier index. */
enum resolve_change {
    RESOLVE_SAME,
    RESOLVE_NEW,         /* The earlier index had no visible version. */
    RESOLVE_OVERWRITTEN, /* The key has a newer version. */
    RESOLVE_UNLINKED,    /* The key was unlinked. */
    RESOLVE_DELETED,
    RESOLVE_MOVED, /* The generation is the same, but the replicas have changed. */
    RESOLVE_WORK,  /* Only the janitor's pending work may differ. */
    /* The result is uncertain, because volumes were not scanned, or the last replicas are lost or
     * in quarantine. The record is the earlier one, without any files that were spared. */
    RESOLVE_KEPT,
    RESOLVE_CHANGES
};

struct resolution {
    struct record record;       /* The new record, which the caller must free. */
    enum resolve_change change; /* The change. It is set only if there is an earlier index. */
    unsigned corrupt;           /* The number of corrupt replicas of the chosen version. */
    bool conflict;              /* Whether replicas that appear intact differ in MD5 or size. */
    /* Whether the master must discard the key's stored headers and read them from a volume again,
     * because those in the earlier index may belong to a different object. */
    bool reread;
    bool fell_back; /* Whether a newer version was skipped because all its replicas are corrupt. */
    /* Whether the version may be one that the earlier index had overwritten or deleted. */
    bool may_be_old;
    bool none_intact;     /* Whether even the chosen version has no intact replica. */
    bool lacks_fragments; /* Whether the version has fragments, but no readable form was found. */
    unsigned unproven;    /* The number of its fragments that have lost their attributes. */
    /* Whether the key's newest version is in quarantine. Unless `is_remembered` is set, the key may
     * have been deleted since, but there is no evidence of that. */
    bool quarantined;
    bool is_remembered; /* Whether the record was made from the quarantined files. */
    /* Whether the key is a sidecar or a bucket's settings, and the record describes a version of
     * which no replica is left. */
    bool lost;
    /* Whether the earlier index's version is dropped although no tombstone covers it. */
    bool presumed_deleted;
    bool was_lost; /* Whether the version is kept because it had no replica in that index either. */
    /* Whether a file that may be the key's latest object is spared, or stays unlinked. */
    bool may_hide_newer;
    /* Whether the files of an unverified volume were left out, although they may be the object. */
    bool may_be_abandoned;
};

/* Creates a resolver for use by one thread. */
[[nodiscard]] struct resolver *resolver_new(const struct resolve_options *options);
void resolver_free(struct resolver *resolver);

/* Computes the record for `group`. Reorders its files, and may add or drop some. `known` is the
 * key's record in the earlier index. Pass an absent record if that index lacks the key, or NULL if
 * there is no earlier index. Fails with ST_INTERNAL if OpenSSL lacks MD5. The caller must call
 * record_free() on `resolution->record`, even after a failure. */
[[nodiscard]] enum status resolve(struct resolver *resolver, struct scan_group *group,
                                  const struct record *known, struct resolution *resolution);
